import type { PartitionEnd } from '#command-log';
import { logTimeNow, type Clock } from '#kernel';
import { PUNCTUAL_MS } from '#views';
import type { Followed } from './followed-state.js';
import type { Lane } from './lane.js';

/** These defaults of Kafka's clients decide when a producer makes its next attempt. */
const PRODUCERS = {
  /** `retry.backoff.max.ms`, after a broker has said that it no longer leads. */
  retryMs: 1_000,
  /** librdkafka's `reconnect.backoff.max.ms`. */
  reconnectMs: 10_000,
  /** `request.timeout.ms` at a silent broker, and the longest pause of KafkaJS. */
  requestMs: 30_000,
  /** `delivery.timeout.ms`, after which a producer gives its record up. */
  deliveryMs: 120_000,
};
/** A run asks for the ends every second. After a longer pause, it may have missed an outage. */
const WATCHED_MS = 3_000;
/** In a history, quiet partitions hold back at most this much of the others, because the streams keep it in memory. */
const HELD_BYTES_MAX = 32 * 1024 * 1024;

/** Kafka's ends, with the log time before the question. */
export interface Ends {
  readonly ends: readonly PartitionEnd[];
  readonly askedAt: number;
}

/**
 * Tells the time of each of Kafka's partitions (PartitionTime) what our own log would say by itself: how far the clock has got, and when
 * there was an outage. Kafka does not say when a record was appended, so both follow from its answers about the partitions' ends.
 *
 * After an outage, the time waits for the producers to come back. How long they need follows from the defaults of Kafka's clients:
 *
 *     a partition has a new leader, and the brokers kept answering                  one second
 *     the brokers took more than a second to answer                                 twice that time, up to 30 seconds
 *     the brokers did not answer, or a leader changed while no node was watching    twice the outage, from 10 up to 30 seconds
 */
export class KafkaClock {
  /** All records with an earlier send time are appended. */
  before = 0;
  private answeredAt: number;
  /** About how long Kafka's last answers have taken. */
  private usualMs = 0;
  /** The oldest and the newest answer whose end each partition has not reached. */
  private readonly pending = new Map<Lane, Ends[]>();
  /** The present of the partitions that are at their ends, while the topic is a history. */
  private quietPresent = 0;
  /** Some recent points of a history: the time that the merge had reached, and the bytes of all records up to there. */
  private readonly points: { readonly time: number; readonly bytes: number }[] = [];
  private bytes = 0;

  constructor(
    private readonly run: { readonly lanes: readonly Lane[]; readonly state: Followed },
    private readonly clock: Clock,
  ) {
    this.answeredAt = Math.max(run.state.heardAt, logTimeNow(clock) - PRODUCERS.deliveryMs);
  }

  /** The log time until which producers may still repeat their records. It may be in the past. */
  get heldUntil(): number {
    return Math.max(0, ...this.run.lanes.map(({ time }) => time.heldUntil));
  }

  /** The log time since which the topic lacks records that Kafka has, also those of an open transaction. Otherwise Infinity. */
  get lacksSince(): number {
    return Math.min(...[...this.pending.values()].map((answers) => answers[0]?.askedAt ?? Infinity));
  }

  /** Takes Kafka's answer. Returns whether it shows something that a later run must know. */
  meet(answer: Ends, { tookMs, hasFailed }: { readonly tookMs: number; readonly hasFailed: boolean }): boolean {
    const [from, backAt] = [this.answeredAt, logTimeNow(this.clock)];
    // A Kafka that is always slow, as under a quota, has no outage.
    const isSlow = tookMs > PUNCTUAL_MS + this.usualMs;
    if (!hasFailed) this.usualMs = (this.usualMs + tookMs) / 2;
    let hasNews = false;
    for (const lane of this.run.lanes) {
      const { term } = (lane.end = answer.ends[lane.partition]);
      const hasBroken = hasFailed || term !== (lane.progress.leaderTerm ?? term);
      const wasDown = hasBroken && (isSlow || backAt - from > WATCHED_MS);
      // Producers double their pauses, so they stay away for longer the longer Kafka did.
      const retryMs = Math.min(
        Math.max(2 * tookMs, wasDown ? PRODUCERS.reconnectMs : PRODUCERS.retryMs),
        PRODUCERS.requestMs,
      );
      if (hasBroken || isSlow) lane.time.meetOutage({ from, backAt, until: backAt + Math.ceil(retryMs) });
      hasNews ||= hasBroken || isSlow;
      lane.noteLeader(term);
      this.pending.set(lane, [...(this.pending.get(lane)?.slice(0, 1) ?? []), answer]);
    }
    this.answeredAt = answer.askedAt;
    return hasNews;
  }

  /** Takes a result of `presentOfQuiet`. It counts from the next answer on. */
  meetPresent(present: number | 'live'): void {
    if (present === 'live') this.run.state.isLive = true;
    else this.quietPresent = Math.max(this.quietPresent, present);
  }

  /** Notes a record of this many bytes, with which its partition has reached this time. */
  meetRecord(time: number, bytes: number): void {
    const { points } = this;
    if (this.run.state.isLive) return;
    this.bytes += bytes;
    if (this.bytes - (points.at(-1)?.bytes ?? 0) >= HELD_BYTES_MAX / 64) points.push({ time, bytes: this.bytes });
    while (points.length > 0 && this.bytes - points[0].bytes > HELD_BYTES_MAX) this.meetPresent(points.shift()!.time);
  }

  /** Called when all taken records are appended. A partition with an open transaction is not at its end, so its time stands still. */
  advance(): void {
    const { lanes, state } = this.run;
    for (const [{ time, partition, next }, answers] of this.pending) {
      while (answers.length > 0 && answers[0].ends[partition].written < next) {
        const { askedAt } = answers.shift()!;
        if (state.isLive) time.passPresent(askedAt);
        else time.passClock(askedAt);
      }
      if (answers.length === 0) time.passPresent(this.quietPresent);
    }
    this.before = Math.max(this.before, 1 + Math.min(...lanes.map(({ time }) => time.watermark)));
  }
}
