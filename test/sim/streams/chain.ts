import { META_GROUP, TidelineError, randomChance, type Rng } from '#kernel';
import { groupsOf } from '#cluster';
import { ControlKind, batchControlKind, batchIsControl } from '#wire';
import { SYSTEM_USER } from '../../../apps/gateway/src/access/user.js';
import { ask } from '../ask.js';
import { KeptHistoryChecker } from '../checkers/kept-history.js';
import { differenceOf } from '../checkers/whole-chains.js';
import { topicOf } from '../scenarios/split-steps.js';
import type { ShadowEntry } from '../shadow-log.js';
import { between, oneOf } from '../swarm.js';
import { must } from '../violation.js';
import type { World } from '../world.js';
import { ChainProducer, askerIn } from './chain-producer.js';
import {
  BY_USER,
  PAID,
  PAYS,
  SETTLED,
  TAKINGS,
  TALLIED,
  TALLIES,
  TALLY,
  TAPS,
  TAPS_BY_USER,
  chainTo,
} from './chain-streams.js';
import type { LastState, Tap } from './chain-streams.js';
import { closeClockGap } from './clock-gap.js';
import { settled, summedUp, tallied } from './naive-chain.js';
import { OLD_MS, PUNCTUAL_MS, timedRecordsOf } from './send-times.js';
import { PATIENCE_MS } from './stream-client.js';
import { ARRIVAL_MS, StreamHosts } from './stream-hosts.js';
import { StreamOperator } from './stream-operator.js';
import { drawSizes, sizesAfterFaults } from './stream-sizes.js';
import { recordsOf } from './topic-records.js';

/** Behind a long history, few live events meet a fault. */
const HISTORIES_MS = [1000, 4000, 15_000];
/** The most steps between two old taps, and between two old payments. */
const STEPS_MAX = { taps: 3, pays: 8 };
/** A chain whose history is followed by nothing needs ten seconds more to become live. */
const CHAIN_ARRIVAL_MS = 2 * ARRIVAL_MS;
/** The last timers, which give no records, have run after this time. */
const LAST_TIMERS_MS = 4000;
const IDLE_MS = 5000;
const RAFT_KINDS: number[] = [ControlKind.Noop, ControlKind.Configuration];
/** A log that is trimmed gets a few batches of these kinds after its last record. */
const TRIMMING_KINDS: number[] = [ControlKind.TimeRecord, ControlKind.Start];

/** The chain of a run (chain-streams.ts), with its producers, its operator and its checks. */
export class Chain {
  readonly history: KeptHistoryChecker;
  readonly operator: StreamOperator;
  readonly hosts: StreamHosts;
  private readonly last: LastState;
  private readonly isTrimmed: boolean;
  private readonly taps: ChainProducer;
  private readonly pays: ChainProducer;
  private isWriting = true;
  private loading = 0;
  private reads = 0;
  /** Why the last read has failed. */
  private problem = '';
  private counts = { chainEvents: 0, chainOldEvents: 0, chainResults: 0 };

  constructor(
    private readonly world: World,
    private readonly rng: Rng,
  ) {
    drawSizes(rng);
    this.last = oneOf(rng, ['windows', 'sessions'] as const);
    this.isTrimmed = randomChance(rng, 0.5);
    this.history = new KeptHistoryChecker(world.queue);
    this.operator = new StreamOperator(world, rng, chainTo(this.last));
    if (world.swarm.chain === 'before') this.operator.release({ keepsOld: false });
    this.hosts = new StreamHosts(world, this.operator);
    this.taps = new ChainProducer(world, rng, TAPS);
    this.pays = new ChainProducer(world, rng, PAYS);
  }

  get seen(): Record<string, number> {
    return { ...this.counts, chainReads: this.reads };
  }

  /** Plans the history, the chain's first release, and mostly live events behind the history. */
  actAtRandom(): void {
    const { rng, operator } = this;
    const { queue, swarm } = this.world;
    const add = (): void => operator.release({ keepsOld: false });
    if (swarm.chain === 'during') queue.after(between(rng, 0, swarm.safetyMs / 3), 0, add);
    this.load(oneOf(rng, HISTORIES_MS), () => {
      if (swarm.chain === 'after') add();
      if (randomChance(rng, 0.8)) this.goLive();
    });
    operator.actAtRandom();
  }

  /** Writes old events that span this much time. Each topic is written at its own pace. */
  load(spanMs: number, done?: () => void): void {
    const ended = (): void => void (--this.loading === 0 && done?.());
    const from = Math.max(this.taps.lastTimestamp, this.pays.lastTimestamp);
    this.loading += 2;
    this.taps.writeHistory([from, from + spanMs], STEPS_MAX.taps, ended);
    this.pays.writeHistory([from, from + spanMs], STEPS_MAX.pays, ended);
  }

  /** Writes events of the present until the faults are over. Default reads go on meanwhile, and must change no result. */
  goLive(): void {
    this.pays.writeLive(() => this.isWriting);
    this.taps.writeLive(() => {
      // A first version reads only the retained log, so every partition of every stream must have begun.
      this.operator.trims ||= this.isTrimmed && this.hosts.areServed;
      if (this.hosts.areServed && randomChance(this.rng, 0.1)) this.read();
      return this.isWriting;
    });
  }

  untilWritten(): void {
    const problem = (): string => `the events are not written: ${this.taps.problem || this.pays.problem}`;
    this.hosts.within(ARRIVAL_MS, 27, () =>
      this.loading > 0 || this.taps.isBusy || this.pays.isBusy ? problem() : '',
    );
  }

  /** Waits until the last version serves everywhere, and then until the last tap is read behind the first state. */
  settle(): void {
    this.hosts.settle();
    const before = this.reads;
    this.hosts.within(ARRIVAL_MS, 74, () => {
      if (this.reads > before) return '';
      closeClockGap(this.world, TAPS, PATIENCE_MS);
      this.read();
      return `no read succeeds: ${this.problem}`;
    });
  }

  /** The faults must be over. */
  stop(): void {
    this.isWriting = false;
    sizesAfterFaults(this.world.swarm);
    this.untilWritten();
    this.settle();
  }

  /** Waits for all records, and checks them. The writes must have stopped. */
  check(): void {
    const { hosts, world } = this;
    hosts.within(CHAIN_ARRIVAL_MS, 83, () => this.difference());
    world.run(LAST_TIMERS_MS);
    const before = new Set(this.batches().map(({ entry }) => entry));
    world.run(IDLE_MS);
    const appended = this.batches().filter(({ entry }) => !before.has(entry));
    const listed = (): string => appended.map(({ topic, kind }) => `kind ${kind} to ${topic}`).join(', ');
    must(appended.length === 0, 85, () => `an idle chain appends batches: ${listed()}`);
    hosts.within(0, 83, () => this.difference());
    hosts.settle();
    for (const route of this.operator.deployment.routes) {
      for (const [partition, streams] of hosts.of(route)!.entries()) {
        const late = route === TALLY ? this.overtakenTaps(partition) : 0;
        for (const { note, waitingEvents } of streams) {
          must(note.lateEvents === late, 83, `stream ${route.name} counts ${note.lateEvents} late events, not ${late}`);
          must(waitingEvents === 0, 83, `${waitingEvents} events still wait in stream ${route.name}`);
        }
      }
    }
  }

  /**
   * Counts the live taps whose timestamps the log's clock has overtaken, which takes a jump of the clocks by minutes. The fold must report
   * exactly those as late: such a tap either arrived behind its timestamp, or it was rekeyed as an old event that is ahead of its neighbours.
   */
  private overtakenTaps(partition: number): number {
    const { world } = this;
    const times = new Map(timedRecordsOf<Tap>(world, BY_USER).map(({ value, time }) => [value.id, time]));
    return recordsOf<Tap>(world, TAPS_BY_USER).filter(({ partition: own, value, timestamp, logTime }) => {
      const aheadMs = timestamp - times.get(value.id)!;
      return own === partition && (aheadMs < -PUNCTUAL_MS || (aheadMs > PUNCTUAL_MS && logTime - timestamp >= OLD_MS));
    }).length;
  }

  private read(): void {
    const { world, rng } = this;
    const id = this.taps.acknowledged;
    ask(
      askerIn(world, rng),
      ({ gateway }) => gateway && gateway.reads.get(SYSTEM_USER, TALLIED, Buffer.from(String(id)), { kind: 'default' }),
      (answer) => {
        if (answer instanceof TidelineError) return void (this.problem = answer.message);
        must(answer.entry !== null, 74, `a read of ${TALLIED} lacks tap ${id}`);
        this.reads++;
      },
    );
  }

  private difference(): string {
    const { world } = this;
    if (world.leader(META_GROUP) === null) return 'the metadata have no leader';
    const [taps, pays] = [timedRecordsOf<Tap>(world, BY_USER), timedRecordsOf<Tap>(world, PAID)];
    // An old event that was rightly stored again comes after later ones, so it cannot count at its own timestamp.
    const firstCopies = [...taps, ...pays].filter(({ batch }) => !world.forgottenKeys.isRepeat(batch));
    const chainOldEvents = this.history.check(firstCopies);
    // Live events may share a millisecond. Their order is then not defined, so that of their arrival is taken.
    const arrival = new Map(recordsOf<Tap>(world, TAPS_BY_USER).map(({ value, offset }) => [value.id, offset]));
    const rankOf = ({ id }: Tap): number => arrival.get(id) ?? 0;
    const tallies = tallied(taps.toSorted((a, b) => a.time - b.time || rankOf(a.value) - rankOf(b.value)));
    const deals = settled(tallies, pays);
    const takings = summedUp(deals, this.last);
    this.counts = { chainEvents: taps.length + pays.length, chainOldEvents, chainResults: takings.length };
    return (
      differenceOf(TALLIES, tallies, recordsOf(world, TALLIES)) ||
      differenceOf(SETTLED, deals, recordsOf(world, SETTLED)) ||
      differenceOf(TAKINGS, takings, recordsOf(world, TAKINGS))
    );
  }

  /** Returns the batches of the chain's topics, without those of Raft and of trimming. Records have the kind 0. */
  private batches(): { readonly topic: string; readonly entry: ShadowEntry; readonly kind: number }[] {
    const { world } = this;
    const batchesOf = (topic: string) =>
      groupsOf(topicOf(world, topic)!)
        .flatMap((group) => world.record(group).committed)
        .map((entry) => ({ topic, entry, kind: batchIsControl(entry.bytes!) ? batchControlKind(entry.bytes!) : 0 }));
    const all = Object.keys(this.operator.deployment.partitions).flatMap(batchesOf);
    const others = this.operator.trims ? [...RAFT_KINDS, ...TRIMMING_KINDS] : RAFT_KINDS;
    return all.filter(({ kind }) => !others.includes(kind));
  }
}
