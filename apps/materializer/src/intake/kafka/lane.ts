import type { PartitionEnd, TailChunk } from '#command-log';
import { AHEAD_MS_MAX } from '#views';
import { RecordCursor, batchLastOffset, batchLength, batchTerm, type LogRecord } from '#wire';
import type { IntakeTarget } from '../intake-target.js';
import type { LaneProgress } from './followed-state.js';

/** A record that a round has taken from its lane. */
export interface Taken {
  readonly lane: Lane;
  record: LogRecord;
  readonly sendTime: number;
}

/** One partition of Kafka in one run: its fetched records, and its writer in each partition of the topic. */
export class Lane {
  /** The offset after the last one that was taken or passed, and that one's term. */
  next: number;
  term: number;
  /** The offset after the last fetched one. */
  fetched: number;
  /** The least send time of the records that are not taken yet. */
  time: number;
  end: PartitionEnd | null = null;
  /** The highest offset that earlier runs have appended. */
  readonly replayedTo: number;
  /** The next record's place in the merge. A timestamp of a wrong clock must not hold its lane back, and counts as 0. */
  headTime = 0;
  headTerm = 0;
  private record: LogRecord | null = null;
  private readonly chunks: TailChunk[] = [];
  private readonly cursor = new RecordCursor();
  /** Where the cursor's batch begins in the first chunk; −1 before its first batch. */
  private at = -1;

  constructor(
    readonly partition: number,
    readonly progress: LaneProgress,
    readonly target: IntakeTarget,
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
    this.time = next < progress.next ? 0 : progress.time;
    this.next = this.fetched = next;
    this.replayedTo = Math.max(...offsets);
    this.settle();
  }

  receive(chunk: TailChunk): void {
    this.fetched = chunk.nextOffset;
    this.chunks.push(chunk);
  }

  /** Returns the next record, or null if it is not fetched yet. It passes the offsets that have no record. */
  head(nowMs: number): LogRecord | null {
    const { cursor, chunks } = this;
    while (this.record === null && chunks.length > 0) {
      const [{ batches }] = chunks;
      if (this.at >= 0 && cursor.next()) {
        this.record = cursor.toRecord();
        // The offsets before the record may be of any term up to its own.
        if (cursor.offset > this.next) this.pass(cursor.offset - 1);
        this.headTime = cursor.timestamp > nowMs + AHEAD_MS_MAX ? 0 : cursor.timestamp;
        this.time = Math.max(this.time, Math.min(this.headTime, nowMs));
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
    return this.record;
  }

  /** Takes the record that `head` has returned. */
  take(): Taken {
    const record = this.record!;
    this.record = null;
    this.pass(record.offset);
    return { lane: this, record, sendTime: this.time };
  }

  /** Notes that all taken records are appended. */
  settle(): void {
    const { next, term, time, target } = this;
    Object.assign(this.progress, { next, term, time, sequences: [...target.sequences] });
  }

  private pass(offset: number): void {
    this.next = offset + 1;
    this.term = this.headTerm;
  }
}
