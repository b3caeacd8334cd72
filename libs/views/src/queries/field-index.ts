import { SortedBytes } from '#maps';
import { fieldIn, formsOf } from './fields.js';

/** The most items of one row in one index, and the most bytes of their forms. */
export const ROW_ITEMS_MAX = 1000;
export const ITEM_BYTES_MAX = 2048;

/** The share of one row in an index. */
export interface RowItems {
  /** The items without the key. It is empty if they are beyond the limits. */
  readonly prefixes: readonly string[];
  /** A bit for each field that holds a list. */
  readonly lists: number;
}

const BEYOND_LIMITS: RowItems = { prefixes: [], lists: 0 };

export const itemsOfRow = (fields: readonly string[], row: unknown): RowItems => {
  let prefixes = [''];
  let lists = 0;
  for (let i = 0; i < fields.length; i++) {
    const value = fieldIn(row, fields[i]);
    const forms = formsOf(value);
    if (Array.isArray(value)) lists |= 1 << i;
    if (prefixes.length * forms.length > ROW_ITEMS_MAX) return BEYOND_LIMITS;
    if (forms.length > 1) prefixes = prefixes.flatMap((prefix) => forms.map((form) => prefix + form));
    else for (let at = 0; at < prefixes.length; at++) prefixes[at] += forms[0];
  }
  return prefixes.some(({ length }) => length > ITEM_BYTES_MAX) ? BEYOND_LIMITS : { prefixes, lists };
};

const without = (texts: readonly string[], others: readonly string[]): readonly string[] => {
  if (others.length <= 1) return others.length === 0 ? texts : texts.filter((text) => text !== others[0]);
  const unwanted = new Set(others);
  return texts.filter((text) => !unwanted.has(text));
};

/**
 * One index of `by` in one partition. It has every row of the partition.
 *
 *     item   the form of each field (fields.ts) · the key
 */
export class FieldIndex {
  readonly items = new SortedBytes();
  /** The keys of the rows whose items are beyond the limits. Every query reads these rows. */
  readonly unlisted = new SortedBytes();
  /** For each field, the number of rows in which it holds a list. */
  readonly listRows: number[];

  constructor(readonly fields: readonly string[]) {
    this.listRows = fields.map(() => 0);
  }

  /** Replaces the items of a key, which has one character per byte. Null stands for no row. */
  change(key: string, former: RowItems | null, next: RowItems | null): void {
    const { items, unlisted, listRows } = this;
    const [removed, added] = [former?.prefixes ?? [], next?.prefixes ?? []];
    for (const prefix of without(removed, added)) items.remove(prefix + key);
    for (const prefix of without(added, removed)) items.add(prefix + key);
    if (former?.prefixes.length === 0) unlisted.remove(key);
    if (next?.prefixes.length === 0) unlisted.add(key);
    const [before, after] = [former?.lists ?? 0, next?.lists ?? 0];
    if (before !== after)
      for (let i = 0; i < listRows.length; i++) listRows[i] += ((after >>> i) & 1) - ((before >>> i) & 1);
  }
}
