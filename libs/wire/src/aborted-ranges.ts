import { NO_OFFSET, asOffset, type ByteReader, type ByteWriter, type Offset } from '#kernel';
import { batchFirstOffset, forEachBatch } from './record-batch-v1.js';
import { abortedBatchFor, batchIsTransactional, batchProducerId } from './transaction-batches.js';

const RANGE_BYTES = 24;

/**
 * The offsets between which a producer's batches in one log are aborted. Serialised:
 *
 *     u64 knownFrom · u32 ranges, each producer's in log order:  u64 producer id · u64 first offset · u64 last offset
 */
export class AbortedRanges {
  /** The offset after the last range that was dropped. Aborted batches below it are not recognised, so no reader may get them. */
  knownFrom = NO_OFFSET;
  /** First and last offsets in turn, ascending, by producer id. */
  private readonly byProducer = new Map<number, number[]>();
  private count = 0;

  get bytes(): number {
    return this.count * RANGE_BYTES;
  }

  get isEmpty(): boolean {
    return this.count === 0 && this.knownFrom === NO_OFFSET;
  }

  add(producerId: number, firstOffset: number, lastOffset: number): void {
    const bounds = this.byProducer.get(producerId);
    if (bounds === undefined) this.byProducer.set(producerId, [firstOffset, lastOffset]);
    else bounds.push(firstOffset, lastOffset);
    this.count++;
  }

  has(producerId: number, offset: number): boolean {
    const bounds = this.byProducer.get(producerId);
    if (bounds === undefined) return false;
    const at = firstEndingFrom(bounds, offset);
    return at < bounds.length && bounds[at] <= offset;
  }

  /** Forgets the ranges that end below the offset, at which the log now starts. */
  dropBefore(offset: Offset): void {
    for (const [producerId, bounds] of this.byProducer) {
      const dropped = bounds.splice(0, firstEndingFrom(bounds, offset));
      if (dropped.length > 0) this.knownFrom = asOffset(Math.max(this.knownFrom, dropped.at(-1)! + 1));
      if (bounds.length === 0) this.byProducer.delete(producerId);
      this.count -= dropped.length / 2;
    }
  }

  /** Returns a run of stored batches with a control batch in place of each aborted one. */
  hiddenIn(batches: Buffer): Buffer {
    if (this.count === 0) return batches;
    const shown: Buffer[] = [];
    let start = 0;
    forEachBatch(batches, (at, length) => {
      if (!batchIsTransactional(batches, at) || !this.has(batchProducerId(batches, at), batchFirstOffset(batches, at)))
        return;
      shown.push(batches.subarray(start, at), abortedBatchFor(batches, at));
      start = at + length;
    });
    return start === 0 ? batches : Buffer.concat([...shown, batches.subarray(start)]);
  }

  write(to: ByteWriter): void {
    to.u64(this.knownFrom).u32(this.count);
    for (const [producerId, bounds] of this.byProducer) {
      for (let at = 0; at < bounds.length; at += 2)
        to.u64(producerId)
          .u64(bounds[at])
          .u64(bounds[at + 1]);
    }
  }

  read(from: ByteReader): void {
    this.knownFrom = from.offset();
    for (let left = from.u32(); left > 0; left--) this.add(from.u64(), from.u64(), from.u64());
  }
}

/** Returns the index of the first offset of the first range that ends at or after `offset`. */
const firstEndingFrom = (bounds: readonly number[], offset: number): number => {
  let [low, high] = [0, bounds.length / 2];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (bounds[2 * middle + 1] < offset) low = middle + 1;
    else high = middle;
  }
  return 2 * low;
};
