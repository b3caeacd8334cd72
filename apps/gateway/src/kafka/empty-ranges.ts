import { asOffset, type Offset } from '#kernel';

/** The most partitions that are cached. */
const REMEMBERED_MAX = 10_000;

interface Range {
  readonly from: Offset;
  readonly next: Offset;
}

/**
 * Caches the ranges without records at the ends of logs. A log writes control entries even when idle, and a consumer that waits after the
 * last record would otherwise read them again with each fetch.
 */
export class EmptyRanges {
  private readonly known = new Map<string, Range>();

  /** Returns the first offset at or after `offset` that may hold a record. */
  skipFrom(partition: string, offset: Offset): Offset {
    const range = this.known.get(partition);
    return range !== undefined && offset >= range.from && offset < range.next ? range.next : offset;
  }

  /** Notes that there is no record from `from` up to `next`. */
  add(partition: string, { from, next }: Range): void {
    const before = this.known.get(partition);
    const continues = before !== undefined && from >= before.from && from <= before.next;
    if (this.known.size >= REMEMBERED_MAX) this.known.delete(this.known.keys().next().value!);
    this.known.set(partition, { from: asOffset(continues ? before.from : from), next });
  }
}
