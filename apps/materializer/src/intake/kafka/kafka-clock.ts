import type { PartitionEnd } from '#command-log';
import type { Clock } from '#kernel';
import { OLD_MS } from '#views';
import type { Followed } from './followed-state.js';
import type { Lane } from './lane.js';

/** Producers get this long to repeat their records after a leader has changed, or has been slow to answer. */
const RETRIES_MS = 2_000;
const SLOW_ANSWER_MS = 1_000;
/** The batches of an import reach Kafka's partitions within this time of each other. */
const IMPORT_SPREAD_MS = 1_000;

/** Kafka's ends, with the wall time before the question. */
export interface Ends {
  readonly ends: readonly PartitionEnd[];
  readonly askedAt: number;
}

/**
 * The time of a followed topic: all records with an earlier send time are appended. It is the least time of Kafka's partitions.
 *
 * A partition's time is its greatest timestamp. At its end it is the present, once the topic's history is over. Until then, a partition at
 * its end holds nothing back. One with an open transaction is not at its end.
 */
export class TopicTime {
  before = 0;
  private retriesUntil = 0;
  /** The oldest and the newest answer whose end each lane has not reached. */
  private readonly pending = new Map<Lane, Ends[]>();
  /** The time up to which a history counts as complete, and the times that will count after IMPORT_SPREAD_MS. */
  private settled = 0;
  private readonly settling: { readonly time: number; readonly atMs: number }[] = [];

  constructor(
    private readonly run: { readonly lanes: readonly Lane[]; readonly state: Followed },
    private readonly clock: Clock,
  ) {}

  get awaitsRetries(): boolean {
    return this.clock.wallMs() < this.retriesUntil;
  }

  meet(answer: Ends, tookMs: number): void {
    const { lanes } = this.run;
    const hasNewLeader = lanes.some(({ end, partition }) => end !== null && end.term !== answer.ends[partition].term);
    if (hasNewLeader || tookMs > SLOW_ANSWER_MS) this.retriesUntil = this.clock.wallMs() + RETRIES_MS;
    for (const lane of lanes) {
      lane.end = answer.ends[lane.partition];
      if (!this.awaitsRetries) this.pending.set(lane, [...(this.pending.get(lane)?.slice(0, 1) ?? []), answer]);
    }
  }

  /** Called when all taken records are appended. `latest` is the greatest send time of the last round. */
  advance(latest: number): void {
    const { lanes, state } = this.run;
    for (const [lane, answers] of this.pending)
      while (answers.length > 0 && answers[0].ends[lane.partition].written < lane.next) {
        const { askedAt } = answers.shift()!;
        if (state.isLive) lane.time = Math.max(lane.time, askedAt);
      }
    const least = Math.min(...lanes.map(({ time }) => time));
    this.before = Math.max(this.before, least, state.isLive ? 0 : this.historyBefore(latest));
  }

  private historyBefore(latest: number): number {
    const { settling } = this;
    const nowMs = this.clock.wallMs();
    if (latest > 0) settling.push({ time: latest + 1, atMs: nowMs + (nowMs - latest > OLD_MS ? IMPORT_SPREAD_MS : 0) });
    while (settling.length > 0 && settling[0].atMs <= nowMs)
      this.settled = Math.max(this.settled, settling.shift()!.time);
    const behind = this.run.lanes.filter(({ next, end }) => this.awaitsRetries || next <= (end?.written ?? Infinity));
    return Math.min(this.settled, ...behind.map(({ time }) => time));
  }
}
