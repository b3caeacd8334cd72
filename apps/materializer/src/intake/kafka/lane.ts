import type { PartitionEnd, TailChunk } from '#command-log';
import {
  AHEAD_MS_MAX,
  NEIGHBOURS,
  NO_TIME,
  PartitionTime,
  keyHashAt,
  timeOfRecord,
  timeStateAt,
  type DeclaredTopic,
} from '#views';
import { RecordCursor, batchLastOffset, batchLength, batchTerm, forEachBatch, type LogRecord } from '#wire';
import type { IntakeTarget } from '../intake-target.js';
import type { LaneProgress } from './followed-state.js';

/** A record that a round has taken from its lane. */
export interface Taken {
  readonly lane: Lane;
  record: LogRecord;
  readonly sendTime: number;
  /** Whether a stream can work out the send time from the timestamps. Otherwise it is appended before the record. */
  readonly isEstimable: boolean;
}

/** One partition of Kafka in one run: its fetched records, and its writer in each partition of the topic. */
export class Lane {
  /** The offset after the last one that was taken or passed, and that one's term. */
  next: number;
  term: number;
  /** The offset after the last fetched one. */
  fetched: number;
  readonly time: PartitionTime;
  end: PartitionEnd | null = null;
  /** The highest offset that earlier runs have appended. */
  readonly replayedTo: number;
  /** The next record's place in the merge. A timestamp of a wrong clock must not hold its partition back. */
  headTime = 0;
  headTerm = 0;
  private first: Taken | null = null;
  /** The timestamps of the fetched records, or the results of `at`, and their keys. Those before `met` have been given their send time. */
  private readonly timestamps: number[] = [];
  private readonly keys: (number | null)[] = [];
  private met = 0;
  private readonly chunks: TailChunk[] = [];
  private readonly cursor = new RecordCursor();
  /** Where the cursor's batch begins in the first chunk; −1 before its first batch. */
  private at = -1;

  constructor(
    readonly partition: number,
    readonly progress: LaneProgress,
    readonly target: IntakeTarget,
    readonly declared: DeclaredTopic | undefined,
  ) {
    const offsets = target.sequences.map((_, own) => target.rankOf(own) - progress.base);
    // Kafka may still have what a partition has lost by a restore.
    const lost = offsets.filter((_, own) => target.lacks(own, progress.sequences[own]));
    const next = Math.max(
      progress.first,
      Math.min(...offsets) + 1,
      Math.min(progress.next, ...lost.map((offset) => offset + 1)),
    );
    this.term = next === progress.next ? progress.term : next > progress.next ? progress.termMax : 0;
    const stored = progress.timeState?.watermark === progress.time ? progress.timeState : timeStateAt(progress.time);
    this.time = new PartitionTime(declared?.delayMs ?? 0, next < progress.next ? timeStateAt(0) : stored);
    this.next = this.fetched = next;
    this.replayedTo = Math.max(...offsets);
    this.settle();
  }

  /** @throws TidelineError as `timeOfRecord` does */
  receive(chunk: TailChunk): void {
    this.timestamps.splice(0, this.met);
    this.keys.splice(0, this.met);
    this.met = 0;
    const cursor = new RecordCursor();
    forEachBatch(chunk.batches, (at) => {
      for (cursor.reset(chunk.batches, at); cursor.next();) {
        this.timestamps.push(timeOfRecord(this.declared, cursor) ?? NO_TIME);
        this.keys.push(keyHashAt(cursor));
      }
    });
    this.fetched = chunk.nextOffset;
    this.chunks.push(chunk);
  }

  /** The term is stored together with the outage that it has shown, so a later run knows of both or of neither. */
  noteLeader(term: number): void {
    const { progress, time } = this;
    progress.leaderTerm = term;
    progress.timeState = { ...progress.timeState!, outages: time.state.outages };
  }

  /** Returns the next record, or null if it is not fetched yet. It passes the offsets that have no record. */
  head(nowMs: number): LogRecord | null {
    const { cursor, chunks } = this;
    while (this.first === null && chunks.length > 0) {
      const [{ batches }] = chunks;
      if (this.at >= 0 && cursor.next()) {
        this.first = this.timed(cursor.toRecord(), nowMs);
        // The offsets before the record may be of any term up to its own.
        if (cursor.offset > this.next) this.pass(cursor.offset - 1);
        break;
      }
      if (this.at >= 0) this.pass(batchLastOffset(batches, this.at));
      this.at = this.at < 0 ? 0 : this.at + batchLength(batches, this.at);
      if (this.at < batches.length) {
        cursor.reset(batches, this.at);
        this.headTerm = batchTerm(batches, this.at);
      } else {
        this.at = -1;
        chunks.shift()!.release();
      }
    }
    return this.first?.record ?? null;
  }

  /** Takes the record that `head` has returned. */
  take(): Taken {
    const taken = this.first!;
    this.first = null;
    this.pass(taken.record.offset);
    return taken;
  }

  /** Notes that all taken records are appended. */
  settle(): void {
    const { next, term, time, target } = this;
    Object.assign(this.progress, {
      next,
      term,
      time: time.watermark,
      // A later run learns the keys from the records that it fetches.
      timeState: { ...time.state, run: undefined },
      sequences: [...target.sequences],
    });
  }

  /**
   * A record without a timestamp, which has 0 here, takes the time of its append. The results of `at` go into the log as send times, so the
   * records that were appended before `at` was declared keep the order of their timestamps.
   */
  private timed(given: LogRecord, nowMs: number): Taken {
    const { time, timestamps, keys, declared } = this;
    const at = this.met++;
    const record = given.timestamp > 0 ? given : { ...given, timestamp: nowMs };
    const hasAt = declared?.at !== undefined;
    if (!hasAt) timestamps[at] = record.timestamp;
    const circumstances = { appendedBy: nowMs, keepsOrder: declared?.kind !== 'events', keys };
    const sendTime = timestamps[at] === NO_TIME ? time.watermark : time.meetEvent(timestamps, at, circumstances);
    const { present, latest } = time.state;
    const isAheadOf = (time: number): boolean => given.timestamp > time + AHEAD_MS_MAX;
    // The present also lags in a new partition and after a long pause, so a later record must confirm that the clock was ahead.
    const isWrong = isAheadOf(nowMs) || (!hasAt && isAheadOf(present) && this.laterTimestamps.some(isAheadOf));
    this.headTime = isWrong ? 0 : given.timestamp;
    const isEstimable =
      sendTime === time.watermark && sendTime === latest && sendTime >= Math.min(record.timestamp, nowMs);
    return { lane: this, record, sendTime, isEstimable: isEstimable && !hasAt && declared?.delayMs === undefined };
  }

  /** The timestamps of the next few records and of the last fetched one, which may lie beyond a series from a wrong clock. */
  private get laterTimestamps(): number[] {
    const { timestamps, met } = this;
    return [...timestamps.slice(met, met + NEIGHBOURS), timestamps.at(-1)!].filter((timestamp) => timestamp > 0);
  }

  private pass(offset: number): void {
    this.next = offset + 1;
    this.term = this.headTerm;
  }
}
