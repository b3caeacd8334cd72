import { TidelineError } from '#kernel';
import type { SortedBytes } from '#maps';
import { textAbove } from './fields.js';
import type { QueryMatcher } from './query-matcher.js';
import type { RowIndex } from './row-index.js';

/**
 * The work that one query may take in all partitions together. Parsing a row costs about as much as passing twenty items of an index.
 * `otherItems` have keys without the query's prefix. They count apart, so that other users' rows hardly decide whether a query is refused.
 */
export const SEARCH_LIMITS = {
  rows: 10_000,
  rowBytes: 64 * 1024 * 1024,
  items: 200_000,
  otherItems: 2_000_000,
} as const;
export type SearchLimits = Readonly<Record<keyof typeof SEARCH_LIMITS, number>>;
export const ITEMS_PER_ROW = SEARCH_LIMITS.items / SEARCH_LIMITS.rows;
/** The most combinations of listed values that each get a range of their own. */
const RANGES_MAX = 10_000;

/** The items from `low` to before `high`. They all begin with `prefix`, the forms of the fields that the range fixes. */
export interface ItemRange {
  readonly prefix: string;
  readonly low: string;
  readonly high: string;
}

/** A way to find the rows of a query in one partition. */
export interface QueryPlan {
  /** Null for the order of the keys, whose items are the keys. */
  readonly index: RowIndex | null;
  /** The number of leading fields that the ranges fix. */
  readonly fixed: number;
  /** The number of items in the ranges, or for the order of the keys an upper bound. */
  readonly size: number;
  /** Whether each range is in the query's order. Without `hasTail`, an item then is the range's prefix and its row's place. */
  readonly isOrdered: boolean;
  /** Whether further fields follow that of the order, so that rows with equal values are not in the order of their keys. */
  readonly hasTail: boolean;
  /** Whether a row must be parsed to tell if it matches, and where it belongs. */
  readonly needsRows: boolean;
  /** Whether a row may have several items in the ranges. */
  readonly hasRepeats: boolean;
  /** Whether the ranges may have keys without the query's prefix. */
  readonly hasOtherKeys: boolean;
  /** Whether the items of the ranges are exactly the matches, so that their ranks count them. */
  readonly isExact: boolean;
  readonly ranges: readonly ItemRange[];
}

export const rangeIn = (items: SortedBytes, prefix: string, low: string, high: string | null): ItemRange => ({
  prefix,
  low: prefix + low,
  high: high === null ? (textAbove(prefix) ?? `${items.last ?? ''}\0`) : prefix + high,
});

export const indexPlanOf = (
  index: RowIndex,
  { conditions, orderBy, low, high, prefix: keyPrefix }: QueryMatcher,
): QueryPlan => {
  const { fields, items, listRows } = index;
  let prefixes = [''];
  let fixed = 0;
  for (; fixed < fields.length; fixed++) {
    const forms = conditions.get(fields[fixed]);
    if (forms === undefined || prefixes.length * forms.size > RANGES_MAX) break;
    prefixes = prefixes.flatMap((prefix) => Array.from(forms, (form) => prefix + form));
  }
  // An item has one element of a list, which does not tell the row's place.
  const hasPlaces = orderBy === null || listRows[fields.indexOf(orderBy)] === 0;
  const isBounded = hasPlaces && (fields[fixed] ?? null) === orderBy;
  const ranges = prefixes.map((prefix) => rangeIn(items, prefix, isBounded ? low : '', isBounded ? high : null));
  const isWhole = fixed === 0 && (!isBounded || (low === '' && high === null));
  const isPinned = (i: number): boolean => i < fixed && conditions.get(fields[i])!.size <= 1;
  const hasRepeats = listRows.some((rows, i) => rows > 0 && !isPinned(i));
  return {
    index,
    fixed,
    size: isWhole ? items.size : ranges.reduce((sum, range) => sum + items.count(range.low, range.high), 0),
    isOrdered: isBounded,
    hasTail: fields.length > fixed + 1,
    needsRows: !hasPlaces || [...conditions.keys()].some((field) => !fields.includes(field)),
    hasRepeats,
    hasOtherKeys: keyPrefix !== '',
    isExact:
      keyPrefix === '' && conditions.size === fixed && !hasRepeats && (isBounded || (low === '' && high === null)),
    ranges,
  };
};

/** `ranges` is empty until the keys are in order. */
export const keyPlanOf = (matcher: QueryMatcher, size: number, ranges: readonly ItemRange[] = []): QueryPlan => ({
  index: null,
  fixed: 0,
  size,
  isOrdered: matcher.orderBy === null,
  hasTail: false,
  needsRows: matcher.conditions.size > 0 || matcher.orderBy !== null,
  hasRepeats: false,
  hasOtherKeys: false,
  isExact: matcher.conditions.size === 0 && (matcher.orderBy === null || (matcher.low === '' && matcher.high === null)),
  ranges,
});

export interface PlanNeeds {
  /** The number of places up to the page's end. */
  readonly wanted: number;
  readonly counts: boolean;
  readonly limits: SearchLimits;
}

/** Returns the items that a plan passes at worst, or as many as cost the same as the rows that it parses. */
export const costOf = (plan: QueryPlan, { wanted, counts }: PlanNeeds): number => {
  const isDense = plan.isExact || (!counts && !plan.needsRows && !plan.hasOtherKeys);
  const endsEarly = wanted === 0 ? plan.isExact : plan.isOrdered && isDense;
  if (endsEarly) return Math.min(plan.size, plan.ranges.length + (plan.hasTail ? 2 * wanted : wanted));
  return plan.size * (plan.needsRows ? ITEMS_PER_ROW : 1);
};

/** Whether a plan stays within the limits, whatever the rows are. */
export const isSure = (plan: QueryPlan, needs: PlanNeeds): boolean => {
  const { limits, wanted } = needs;
  return (
    costOf(plan, needs) <=
    (plan.needsRows ? limits.rows * ITEMS_PER_ROW : Math.max(limits.items, plan.ranges.length + wanted))
  );
};

/**
 * Returns the cheapest plan that is sure. Otherwise it returns an index in the query's order if nothing is counted, since that may reach the
 * page's end in time, or else null.
 */
export const bestPlanOf = (plans: readonly QueryPlan[], needs: PlanNeeds): QueryPlan | null => {
  const sure = plans.filter((plan) => isSure(plan, needs));
  const usable =
    sure.length > 0 || needs.counts ? sure : plans.filter(({ index, isOrdered }) => index !== null && isOrdered);
  return usable.length === 0 ? null : cheapestOf(usable, needs);
};

/** Returns the plan with the least work at worst, whatever the limits. */
export const cheapestOf = (plans: readonly QueryPlan[], needs: PlanNeeds): QueryPlan =>
  plans.reduce((best, plan) => (costOf(plan, needs) < costOf(best, needs) ? plan : best));

/** Returns the fields of the index that would serve a query best. Those with one value come first. */
export const idealFieldsOf = ({ conditions, orderBy }: QueryMatcher): string[] => {
  const listed = [...conditions]
    .sort(([, a], [, b]) => Number(a.size > 1) - Number(b.size > 1))
    .map(([field]) => field);
  return orderBy === null ? listed : [...listed.filter((field) => field !== orderBy), orderBy];
};

const remedyOf = (matcher: QueryMatcher, indexes: readonly RowIndex[]): { text: string; by: string[] | null } => {
  const by = idealFieldsOf(matcher);
  const text = `[${by.map((field) => `'${field}'`).join(', ')}]`;
  if (matcher.keys !== null) return { text: 'ask for fewer keys', by: null };
  const fitting = indexes.find(
    ({ fields }) =>
      fields.length === by.length &&
      by.every((field) => fields.includes(field)) &&
      (matcher.orderBy ?? fields.at(-1)) === fields.at(-1),
  );
  if (fitting === undefined) return { text: `add ${text} to its option by, as in by: [${text}]`, by };
  if (matcher.prefix !== '')
    return { text: 'give total: false, or select by a field and leave the prefix out', by: null };
  if (fitting.unlisted.size > 0)
    return { text: `${fitting.unlisted.size} rows have values that are too large for the index ${text}`, by: null };
  if (fitting.listRows[fitting.fields.indexOf(matcher.orderBy ?? '')] > 0)
    return { text: `some rows have a list in ${matcher.orderBy}, which gives no order`, by: null };
  return {
    text: 'a row with several of the listed values counts once, so give total: false, or fewer values',
    by: null,
  };
};

/** Returns the refusal of a query that is beyond the limits. */
export const noIndexFor = (view: string, matcher: QueryMatcher, indexes: readonly RowIndex[]): TidelineError => {
  const { text, by } = remedyOf(matcher, indexes);
  const { rows, rowBytes, items } = SEARCH_LIMITS;
  const limit = `${rows} rows, ${rowBytes / 2 ** 20} MiB of rows or ${items} items of an index`;
  return new TidelineError('no-index', `the query would read more than ${limit} of ${view}: ${text}`, {
    details: { view, limit: rows, ...(by && { by: [by] }) },
  });
};
