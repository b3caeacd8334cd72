import { META_GROUP, NO_OFFSET, viewOfStream, type Rng } from '#kernel';
import { PARKED_EVENTS_MAX, STREAM_SIZES, type StreamProjection } from '#views';
import { checkDrainedReads } from '../checkers/drained-reads.js';
import { FreshLookupsChecker } from '../checkers/fresh-lookups.js';
import { checkStreamRecords } from '../checkers/stream-records.js';
import { topicOf } from '../scenarios/split-steps.js';
import { oneOf } from '../swarm.js';
import { must } from '../violation.js';
import type { World } from '../world.js';
import { counted, priced, rekeyed, type Made } from './naive-streams.js';
import { COUNT, ITEMS, MIRROR, ORDERS, PRICE, PRICED, PRICES, REKEY, STREAMS, VISITS } from './pipeline.js';
import type { Item, Order, Priced, StreamRoute, Visit } from './pipeline.js';
import { StreamClient } from './stream-client.js';
import { StreamOperator } from './stream-operator.js';
import { recordsOf } from './topic-records.js';

const POLL_MS = 500;
/** More frequent orders would overload streams that send tiny batches over a slow network. */
const POLLS_PER_PROBE = 6;
const SETTLE_MS = 60_000;
const ARRIVAL_MS = 30_000;
/** With these sizes a few orders fill an outbox, and the records of one order exceed a batch. */
export const SMALL_SIZES = { outboxBytesMax: 4096, batchRecords: 1, lookupRecords: 2 };
const SIZES = [{ ...STREAM_SIZES }, SMALL_SIZES];

/** The streams of a run (pipeline.ts), with their client, their operator and their checks. */
export class Streams {
  readonly lookups = new FreshLookupsChecker();
  readonly client: StreamClient;
  readonly operator: StreamOperator;
  private records = 0;
  private deadLetters = 0;

  constructor(
    private readonly world: World,
    rng: Rng,
  ) {
    Object.assign(STREAM_SIZES, oneOf(rng, SIZES));
    this.operator = new StreamOperator(world, rng);
    // A default read succeeds only when every partition of every stream has begun.
    this.client = new StreamClient(world, rng, () => (this.operator.trims = true));
  }

  get seen(): Record<string, number> {
    return {
      streamRecords: this.records,
      streamDeadLetters: this.deadLetters,
      drainedReads: this.client.reads.length,
      streamReleases: this.operator.version - 1,
    };
  }

  /** Waits until the last version serves everywhere, and then until a write is read behind all streams. */
  settle(): void {
    const { client, operator } = this;
    const isServed = (): boolean => STREAMS.every((stream) => this.hostsOf(stream) !== null);
    this.within(SETTLE_MS, 72, () => (operator.isAtRest && isServed() ? '' : 'a release or a split does not end'));
    const before = client.reads.length;
    let polls = 0;
    this.within(ARRIVAL_MS, 74, () => {
      if (client.reads.length > before) return '';
      if (polls++ % POLLS_PER_PROBE === 0) client.order(MIRROR);
      return `no read succeeds: ${client.problem}`;
    });
  }

  /** The faults must be over. */
  stop(): void {
    this.client.isWriting = false;
    // With two records for each round trip between regions, a healthy stream is too slow for the backlog of the faults.
    if (this.world.swarm.regions > 1) Object.assign(STREAM_SIZES, SIZES[0]);
    this.settle();
  }

  /** Waits for all records, timers and dead letters, and checks them. The writes must have stopped. */
  check(): void {
    this.within(ARRIVAL_MS, 72, () => this.missing());
    checkDrainedReads(this.client.reads, recordsOf(this.world, PRICED));
  }

  /** Lets time pass until there is no problem. */
  private within(ms: number, invariant: number, problemNow: () => string): void {
    const { world } = this;
    const untilMs = world.queue.now + ms;
    for (let problem = problemNow(); problem !== ''; problem = problemNow()) {
      must(world.queue.now < untilMs, invariant, () => `${problem}\n${this.described()}`);
      world.run(POLL_MS);
    }
  }

  /** Checks what has arrived, and says what has not. */
  private missing(): string {
    const { world } = this;
    if (world.leader(META_GROUP) === null) return 'the metadata have no leader';
    const [items, visits] = [recordsOf<Item>(world, ITEMS), recordsOf<Visit>(world, VISITS)];
    const results = recordsOf<Priced>(world, PRICED);
    const all = [
      [REKEY, rekeyed(recordsOf<Order>(world, ORDERS)), items],
      [COUNT, counted(items, topicOf(world, ITEMS)!.partitions.length), visits],
      [PRICE, priced(visits), results],
    ] as const;
    this.records = items.length + visits.length + results.length;
    this.deadLetters = 0;
    const problems = all.flatMap(([stream, causes, arrived]) => {
      const lists = this.hostsOf(stream)?.map((hosts) => hosts.map(listedBy));
      const listed = lists?.flatMap(([first]) => first) ?? [];
      const missing = checkStreamRecords(stream.name, causes, arrived, listed);
      this.deadLetters += listed.length;
      if (lists === undefined) return `stream ${stream.name} is not served`;
      if (lists.some((hosts) => new Set(hosts.map(String)).size > 1))
        return `the hosts of stream ${stream.name} list other dead letters`;
      return missing.length === 0 ? [] : `stream ${stream.name} neither sends nor lists ${missing.slice(0, 10).join()}`;
    });
    this.lookups.check(visits, recordsOf<number>(world, PRICES), results);
    return problems.join('; ');
  }

  /** Returns the hosts of each partition, or null unless all of them serve the last version. */
  private hostsOf({ name, source }: StreamRoute): StreamProjection[][] | null {
    const { world, operator } = this;
    const usable = world.machines.filter(({ unusable }) => unusable === null);
    const partitions = topicOf(world, source)?.partitions.map((group, partition) =>
      usable
        .filter(({ id }) => world.topicFolders.hosts(group).includes(id))
        .map(({ views }) => views?.hosted.find(viewOfStream(name))?.partitions[partition]?.stream),
    );
    const isLive = (stream?: StreamProjection | null): boolean =>
      stream?.definition.version === operator.version && stream.halt === null;
    const isServed = partitions?.every((hosts) => hosts.length > 0 && hosts.every(isLive)) === true;
    return isServed ? (partitions as StreamProjection[][]) : null;
  }

  private described(): string {
    const lines = this.world.up.flatMap(({ id, views }) => [
      ...(views?.hosted.problems ?? []).map(({ detail }) => `  node ${id}: ${detail}`),
      ...[...(views?.hosted.values() ?? [])].flatMap(({ name, partitions }) =>
        partitions.flatMap((hosted) =>
          hosted?.stream
            ? `  node ${id}: ${name}, partition ${hosted.partition} has applied ${hosted.view.offset}, and sent ${hosted.stream.sentOffset}`
            : [],
        ),
      ),
    ]);
    return lines.join('\n');
  }
}

/** Returns the ids of a partition's dead letters. */
const listedBy = (stream: StreamProjection): string[] =>
  stream
    .parkedEvents({ after: NO_OFFSET, limit: PARKED_EVENTS_MAX })
    .events.map(({ value }) => (JSON.parse(String(value)) as Made).id);
