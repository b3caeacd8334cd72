import { fieldIn, formEndIn, formOf, formsOf, textAbove } from './fields.js';
import { KEY_FIELD, type Query } from './query.js';

const bytesOf = (text: string): string => Buffer.from(text).toString('latin1');

/**
 * Decides which rows a query has, and in which order. Keys and places have one character for each byte.
 *
 *     place   the form of the field `orderBy` (fields.ts), unless the order is that of the keys · the key
 *
 * Places compare as their rows do in ascending order, in any partition and whichever index has found them. They serve as cursors.
 */
export class QueryMatcher {
  /** The forms that each field of `where` may have. */
  readonly conditions = new Map<string, ReadonlySet<string>>();
  /** Null unless the query has `$key`. */
  readonly keys: ReadonlySet<string> | null = null;
  readonly prefix: string;
  /** Null for the order of the keys. */
  readonly orderBy: string | null;
  /** The least place. */
  readonly low: string;
  /** A text above all places; null without bounds. One bound also leaves out the values of other types. */
  readonly high: string | null;

  constructor(readonly query: Query) {
    const { where, prefix, orderBy, from, to } = query;
    for (const [field, values] of Object.entries(where)) {
      if (field === KEY_FIELD) this.keys = new Set((values as string[]).map(bytesOf));
      else this.conditions.set(field, new Set(values.map(formOf)));
    }
    this.prefix = bytesOf(prefix);
    this.orderBy = orderBy === KEY_FIELD ? null : orderBy;
    const isOfKeys = this.orderBy === null;
    const placeOf = (bound: string | number): string => (isOfKeys ? bytesOf(bound as string) : formOf(bound));
    const kind = isOfKeys || (from ?? to) === null ? '' : formOf(from ?? to)[0];
    this.low = from === null ? kind : placeOf(from);
    this.high = to === null ? textAbove(kind) : placeOf(to);
  }

  /** Returns the row's place, or null if the query does not have the row. */
  placeOf(key: string, row: unknown): string | null {
    if (!this.hasKey(key)) return null;
    for (const [field, forms] of this.conditions)
      if (!formsOf(fieldIn(row, field)).some((form) => forms.has(form))) return null;
    const place = this.orderBy === null ? key : formOf(fieldIn(row, this.orderBy)) + key;
    return this.isInBounds(place) ? place : null;
  }

  hasKey(key: string): boolean {
    return key.startsWith(this.prefix) && this.keys?.has(key) !== false;
  }

  isInBounds(place: string): boolean {
    return place >= this.low && (this.high === null || place < this.high);
  }

  keyOf(place: string): string {
    return this.orderBy === null ? place : place.slice(formEndIn(place, 0));
  }
}
