import { META_GROUP, NO_OFFSET, type Rng } from '#kernel';
import { PARKED_EVENTS_MAX, type StreamProjection } from '#views';
import { checkDrainedReads } from '../checkers/drained-reads.js';
import { checkEventTimes } from '../checkers/event-times.js';
import { FreshLookupsChecker } from '../checkers/fresh-lookups.js';
import { checkStreamRecords } from '../checkers/stream-records.js';
import { topicOf } from '../scenarios/split-steps.js';
import type { World } from '../world.js';
import { closeClockGap } from './clock-gap.js';
import { counted, priced, rekeyed, type Made } from './naive-streams.js';
import { COUNT, IS_BAD, ITEMS, MIRROR, ORDERS, PIPELINE, PRICE, PRICED, PRICES, REKEY, VISITS } from './pipeline.js';
import type { Item, Order, Priced, Visit } from './pipeline.js';
import { timedRecordsOf } from './send-times.js';
import { PATIENCE_MS, StreamClient } from './stream-client.js';
import { ARRIVAL_MS, StreamHosts } from './stream-hosts.js';
import { StreamOperator } from './stream-operator.js';
import { drawSizes, sizesAfterFaults } from './stream-sizes.js';
import { recordsOf } from './topic-records.js';

/** More frequent orders would overload streams that send tiny batches over a slow network. */
const POLLS_PER_PROBE = 6;

/** The streams of a run (pipeline.ts), with their client, their operator and their checks. */
export class Streams {
  readonly lookups = new FreshLookupsChecker();
  readonly client: StreamClient;
  readonly operator: StreamOperator;
  private readonly hosts: StreamHosts;
  private records = 0;
  private deadLetters = 0;

  constructor(
    private readonly world: World,
    rng: Rng,
  ) {
    drawSizes(rng);
    this.operator = new StreamOperator(world, rng, PIPELINE);
    this.operator.release({ keepsOld: false });
    this.hosts = new StreamHosts(world, this.operator);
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
    const { client, hosts } = this;
    hosts.settle();
    const before = client.reads.length;
    let polls = 0;
    hosts.within(ARRIVAL_MS, 74, () => {
      if (client.reads.length > before) return '';
      closeClockGap(this.world, ORDERS, PATIENCE_MS);
      if (polls++ % POLLS_PER_PROBE === 0) client.order(MIRROR);
      return `no read succeeds: ${client.problem}`;
    });
  }

  /** The faults must be over. */
  stop(): void {
    this.client.isWriting = false;
    sizesAfterFaults(this.world.swarm);
    this.settle();
  }

  /** Waits for all records, timers and dead letters, and checks them. The writes must have stopped. */
  check(): void {
    this.hosts.within(ARRIVAL_MS, 72, () => this.missing());
    checkDrainedReads(this.client.reads, recordsOf(this.world, PRICED));
  }

  /** Checks what has arrived, and says what has not. */
  private missing(): string {
    const { world } = this;
    if (world.leader(META_GROUP) === null) return 'the metadata have no leader';
    const [items, visits] = [recordsOf<Item>(world, ITEMS), recordsOf<Visit>(world, VISITS)];
    const isSkipped = ({ order, parts }: Order): boolean => IS_BAD.part({ order, part: Math.min(1, parts - 1) });
    const [orders, results] = [timedRecordsOf<Order>(world, REKEY, isSkipped), recordsOf<Priced>(world, PRICED)];
    const all = [
      [REKEY, rekeyed(orders), items],
      [COUNT, counted(items, topicOf(world, ITEMS)!.partitions.length, visits), visits],
      [PRICE, priced(visits), results],
    ] as const;
    this.records = items.length + visits.length + results.length;
    this.deadLetters = 0;
    const problems = all.flatMap(([stream, causes, arrived]) => {
      const lists = this.hosts.of(stream)?.map((hosts) => hosts.map(listedBy));
      const listed = lists?.flatMap(([first]) => first) ?? [];
      const missing = checkStreamRecords(stream.name, causes, arrived, listed);
      this.deadLetters += listed.length;
      if (lists === undefined) return `stream ${stream.name} is not served`;
      if (lists.some((hosts) => new Set(hosts.map(String)).size > 1))
        return `the hosts of stream ${stream.name} list other dead letters`;
      return missing.length === 0 ? [] : `stream ${stream.name} neither sends nor lists ${missing.slice(0, 10).join()}`;
    });
    checkEventTimes(orders, items, visits);
    this.lookups.check(visits, recordsOf<number>(world, PRICES), results);
    return problems.join('; ');
  }
}

/** Returns the ids of a partition's dead letters. */
const listedBy = (stream: StreamProjection): string[] =>
  stream
    .parkedEvents({ after: NO_OFFSET, limit: PARKED_EVENTS_MAX })
    .events.map(({ value }) => (JSON.parse(String(value)) as Made).id);
