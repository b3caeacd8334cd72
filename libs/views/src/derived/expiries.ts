import { SORTABLE_NUMBER_CHARS, SortedTexts, numberOfSortable, sortableNumber } from '../projection/sorted-texts.js';
import { textBytes } from './rows.js';

const ITEM_BYTES = 80;

/** Keys in the order in which they expire. */
export class Expiries {
  bytes = 0;
  private readonly items = new SortedTexts();

  /** The earliest time; Infinity if there are no keys. */
  get next(): number {
    const { first } = this.items;
    return first === undefined ? Infinity : numberOfSortable(first);
  }

  /** The key that expires next. There must be one. */
  get nextKey(): string {
    return this.items.first!.slice(SORTABLE_NUMBER_CHARS);
  }

  add(key: string, time: number): void {
    this.items.add(sortableNumber(time) + key);
    this.bytes += ITEM_BYTES + textBytes(key);
  }

  /** The key must have been added with this time. */
  remove(key: string, time: number): void {
    this.items.remove(sortableNumber(time) + key);
    this.bytes -= ITEM_BYTES + textBytes(key);
  }
}
