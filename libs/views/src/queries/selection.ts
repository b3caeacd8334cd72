import type { Query } from './query.js';

/** A part of a sorted index. A bound is text: among numbers it stands for its number. */
export interface SortedRange {
  /** The least value, inclusive; null for none. */
  readonly from: string | null;
  /** The greatest value, exclusive; null for none. */
  readonly to: string | null;
  readonly descending: boolean;
}

/** The matches of a query, in its order. `after` is a place (sort-order.ts), and a page's `limit` may be 0. */
export interface FindSelection {
  readonly kind: 'find';
  readonly query: Query;
  /** Whether the page has a `total`. */
  readonly counts: boolean;
  /** The number of matches that are skipped. */
  readonly offset: number;
  /** The number of partitions that share the query's limits on work. */
  readonly partitions: number;
  /** Whether the query is a person's or the cluster's own. No application needs its index, so hosts do not report that it is missing. */
  readonly isAdHoc?: boolean;
}

/** The entries that a page is taken from. Each kind has the name and the fields of the message that carries it between nodes. */
export type Selection = ListedSelection | FindSelection;

/** A selection that names its order itself, and needs no plan. */
export type ListedSelection =
  /** The keys with a prefix, ascending. */
  | { readonly kind: 'scan'; readonly prefix: Buffer }
  /** The keys that an index has under a value, ascending. */
  | { readonly kind: 'lookup'; readonly index: string; readonly value: string }
  /** A part of a sorted index, in its order. */
  | ({ readonly kind: 'range'; readonly index: string } & SortedRange);
