import { ALL_FORMS, type FormSpan } from './field-test.js';
import { fieldIn, formOf, textAbove } from './fields.js';
import type { Query } from './query.js';
import { RowFilter, bytesOf } from './row-filter.js';
import { SortOrder } from './sort-order.js';
import { KEY_FIELD } from './where.js';

const matchers = new WeakMap<Query, QueryMatcher>();

/** Decides which rows a query has, and gives each its place in the order (sort-order.ts). Keys and places have one character for each byte. */
export class QueryMatcher {
  readonly filter: RowFilter;
  readonly order: SortOrder;
  readonly prefix: string;
  /** The fields of a row that the query reads. */
  readonly fields: readonly string[];
  /** The places that `from` and `to` leave. One bound also leaves out the values of other types. */
  readonly bounds: FormSpan = ALL_FORMS;
  private readonly ofKey: RowFilter | null;

  /** Returns the one matcher of a query that is asked again and again, such as in each partition or for each page. */
  static of(query: Query): QueryMatcher {
    const matcher = matchers.get(query) ?? new QueryMatcher(query);
    matchers.set(query, matcher);
    return matcher;
  }

  constructor(readonly query: Query) {
    const { where, prefix, from, to } = query;
    this.filter = RowFilter.of(where);
    this.order = new SortOrder(query);
    this.prefix = bytesOf(prefix);
    const named = [...this.filter.allTests, ...this.order.keys].map(({ field }) => field);
    this.fields = [...new Set(named)].filter((field) => field !== KEY_FIELD);
    const keyTests = this.filter.tests.filter(({ field }) => field === KEY_FIELD);
    this.ofKey = keyTests.length === 0 ? null : this.filter.only(keyTests, false);
    if ((from ?? to) === null) return;
    const isOfKeys = this.order.keys.length === 0;
    const placeOf = (bound: string | number): string => (isOfKeys ? bytesOf(bound as string) : formOf(bound));
    const kind = isOfKeys ? '' : formOf(from ?? to)[0];
    this.bounds = { low: from === null ? kind : placeOf(from), high: to === null ? textAbove(kind) : placeOf(to) };
  }

  /** Returns the row's place, or null if the query does not have the row. */
  placeOf(key: string, row: unknown): string | null {
    if (!this.hasKey(key) || !this.filter.matches(key, row)) return null;
    const place = this.order.placeOf((field) => formOf(fieldIn(row, field)), key);
    return this.isInBounds(place) ? place : null;
  }

  /** Returns false if the query's prefix or its condition on `$key` leaves this key out, whatever its row is. */
  hasKey(key: string): boolean {
    const { prefix, filter, ofKey } = this;
    return key.startsWith(prefix) && (filter.keys?.has(key) ?? ofKey?.matches(key, undefined) ?? true);
  }

  isInBounds(place: string): boolean {
    const { low, high } = this.bounds;
    return place >= low && (high === null || place < high);
  }
}
