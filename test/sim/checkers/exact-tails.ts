import type { TailChunk } from '#command-log';
import type { Offset } from '#kernel';
import {
  BATCH_HEADER_BYTES,
  batchFirstOffset,
  batchIsContinued,
  batchIsControl,
  batchLastOffset,
  batchSessionHigh,
  forEachBatch,
  isConditional,
  isIdempotencyKey,
} from '#wire';
import type { GroupRecord } from '../observer.js';
import { chainOf } from '../shadow-log.js';
import { must } from '../violation.js';

/** 23: a tail delivers every record once and in order, also when it resumes. Each reader has its own checker. */
export class ExactTailChecker {
  batches = 0;
  /** The last offset read. */
  offset = 0;
  private chain = 0;
  /** The index of the committed batch that was read last. */
  private index = 0;

  constructor(
    readonly record: GroupRecord,
    readonly name: string,
  ) {}

  get next(): Offset {
    return (this.offset + 1) as Offset;
  }

  /** Skips the trimmed part of the log. */
  skipTo(offset: number): void {
    const chain = this.record.committedChainAt(offset);
    must(chain !== null, 23, `${this.name} is sent to ${offset}, which is not a committed batch's end`);
    this.offset = offset;
    this.chain = chain;
  }

  /** A reader passes over trimmed control batches without an error, since it misses no record. */
  private hasOnlyControlBefore(offset: number): boolean {
    const { record } = this;
    return record.committed
      .slice(record.indexOf(this.next), record.indexOf(offset))
      .every(({ bytes }) => batchIsControl(bytes!));
  }

  /** Whether the offset is in a batch with conditions, whose records invariant 44 checks. */
  private isRewritten(offset: number): boolean {
    const { committed } = this.record;
    while (committed[this.index]?.lastOffset < offset) this.index++;
    const [before, entry] = [committed[this.index - 1], committed[this.index]];
    const follows = before !== undefined && batchIsContinued(before.bytes!);
    return entry !== undefined && isConditional(Buffer.from(entry.bytes!), 0, follows);
  }

  /** At the start of a trimmed log, a batch with an idempotency key may end a long transaction. It gets a new header, but the same records. */
  private hasSameRecords(batch: Buffer): boolean {
    const bytes = this.record.committed[this.index]?.bytes;
    if (!bytes) return false;
    const committed = Buffer.from(bytes);
    return (
      isIdempotencyKey(batchSessionHigh(committed)) &&
      batch.subarray(BATCH_HEADER_BYTES).equals(committed.subarray(BATCH_HEADER_BYTES))
    );
  }

  chunk(chunk: TailChunk): void {
    const { record, name } = this;
    forEachBatch(chunk.batches, (at, length) => {
      const first = batchFirstOffset(chunk.batches, at);
      if (first > this.offset + 1 && this.hasOnlyControlBefore(first)) this.skipTo(first - 1);
      must(first === this.offset + 1, 23, () => `${name} gets offset ${first} after ${this.offset}`);
      this.offset = batchLastOffset(chunk.batches, at);
      const batch = chunk.batches.subarray(at, at + length);
      if (this.isRewritten(first)) this.chain = record.committedChainAt(this.offset) ?? 0;
      else this.chain = chainOf(this.chain, this.hasSameRecords(batch) ? record.committed[this.index].bytes! : batch);
      this.batches++;
    });
    must(
      this.offset > record.commitMax || this.chain === record.committedChainAt(this.offset),
      23,
      () => `${name} sees another log up to ${this.offset}`,
    );
    must(chunk.nextOffset === this.offset + 1, 23, () => `${name} is told to go on at ${chunk.nextOffset}`);
  }
}
