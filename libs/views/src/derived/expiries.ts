import {
  SORTABLE_NUMBER_CHARS,
  SortedBytes,
  numberOfSortable,
  sortableNumber,
  sortedBytesOf,
  textOfSortedBytes,
  type Loading,
} from '#maps';

/** Keys in the order in which they expire. */
export class Expiries {
  readonly items = new SortedBytes();
  /** The earliest time; null if it must be read from the items. */
  private earliest: number | null = Infinity;

  /** The earliest time; Infinity if there are no keys. */
  get next(): number {
    return (this.earliest ??= this.items.size === 0 ? Infinity : numberOfSortable(this.items.first!));
  }

  /** The key that expires next. There must be one. */
  get nextKey(): string {
    return textOfSortedBytes(this.items.first!.slice(SORTABLE_NUMBER_CHARS));
  }

  /** Whether the key is among the items with this time. */
  has(key: string, time: number): boolean {
    return time >= this.next && this.items.has(sortableNumber(time) + sortedBytesOf(key));
  }

  /** Reads the frames of `items`. */
  *restore(): Loading {
    yield* this.items.restore();
    this.earliest = null;
  }

  /** Moves a key from the time with which it was added to another. Infinity stands for a key that is not among the items. */
  move(key: string, from: number, to: number): void {
    if (from === to) return;
    const bytes = sortedBytesOf(key);
    if (from < Infinity) this.items.remove(sortableNumber(from) + bytes);
    if (to < Infinity) this.items.add(sortableNumber(to) + bytes);
    if (this.earliest !== null) this.earliest = from === this.earliest ? null : Math.min(this.earliest, to);
  }
}
