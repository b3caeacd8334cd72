import { SortedBytes } from '#maps';
import { RememberedItems } from './remembered-items.js';

/** The share of one row in an index. */
export interface RowItems {
  /** The items without the key. Null if they are beyond the limits of an index. */
  readonly prefixes: readonly string[] | null;
  /** A bit for each field that holds a list. */
  readonly lists: number;
}

const NO_PREFIXES: readonly string[] = [];

const without = (texts: readonly string[], others: readonly string[]): readonly string[] => {
  if (others.length <= 1) return others.length === 0 ? texts : texts.filter((text) => text !== others[0]);
  const unwanted = new Set(others);
  return texts.filter((text) => !unwanted.has(text));
};

/**
 * One index in one partition: the keys of the rows, sorted by what precedes them.
 *
 *     item of `by`                     the form of each field (fields.ts) · the key
 *     item of `indexes` or `sorted`    the function's value (index-items.ts in libs/maps) · the key
 */
export class RowIndex {
  readonly items = new SortedBytes();
  /** The keys of the rows whose items are beyond the limits. Every query reads these rows. */
  readonly unlisted = new SortedBytes();
  /** For each field, the number of rows in which it holds a list. */
  readonly listRows: number[];
  /** `lists` has the number of a field and the key of a row, for each list that `listRows` counts. */
  private remembered: { readonly items: RememberedItems; readonly lists: SortedBytes } | null = null;

  /** `fields` is empty for the index of a function. */
  constructor(readonly fields: readonly string[]) {
    this.listRows = fields.map(() => 0);
  }

  /** The parts that take memory. */
  get parts(): Pick<SortedBytes, 'bytes' | 'heapBytes'>[] {
    const { items, unlisted, remembered } = this;
    return remembered === null ? [items, unlisted] : [items, unlisted, remembered.items, remembered.lists];
  }

  get remembers(): boolean {
    return this.remembered !== null;
  }

  /** Makes the index independent of the former items that `change` is given. An index of `by` must still be empty. */
  remember(): void {
    this.remembered ??= { items: new RememberedItems(this.items), lists: new SortedBytes() };
  }

  /** Whether a reader must skip this item. An index of `by` has no such items. */
  isOutdated(item: string): boolean {
    return this.remembered?.items.isOutdated(item) === true;
  }

  /** Replaces the items of a key, which has one character per byte. Null stands for no row. */
  change(key: string, former: RowItems | null, next: RowItems | null): void {
    const { items, unlisted, listRows, remembered } = this;
    const [added, after] = [next?.prefixes ?? NO_PREFIXES, next?.lists ?? 0];
    if (next?.prefixes === null) unlisted.add(key);
    else unlisted.remove(key);
    if (remembered !== null) {
      remembered.items.set(key, added);
      for (let i = 0; i < listRows.length; i++)
        listRows[i] += (after >>> i) & 1 ? Number(remembered.lists.add(i + key)) : -remembered.lists.remove(i + key);
      return;
    }
    const [removed, before] = [former?.prefixes ?? NO_PREFIXES, former?.lists ?? 0];
    for (const prefix of without(removed, added)) items.remove(prefix + key);
    for (const prefix of without(added, removed)) items.add(prefix + key);
    if (before !== after)
      for (let i = 0; i < listRows.length; i++) listRows[i] += ((after >>> i) & 1) - ((before >>> i) & 1);
  }
}
