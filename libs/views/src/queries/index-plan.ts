import type { SortedBytes } from '#maps';
import { ALL_FORMS, commonSpanOf, type FieldTest, type FormSpan } from './field-test.js';
import { textAbove } from './fields.js';
import type { QueryMatcher } from './query-matcher.js';
import type { RowFilter } from './row-filter.js';
import type { RowIndex } from './row-index.js';
import { KEY_FIELD } from './where.js';
import { ITEM_BYTES_MAX, cutForItems } from './field-index.js';

/** The most combinations of listed values that each get a range of their own. */
export const RANGES_MAX = 10_000;
/** Counting the items of each value of `all` is worth its cost only for a few values. */
const COMPARED_VALUES_MAX = 8;

/** A search may check this many conditions on each item, or on each byte of its rows. With more, it may read fewer of those. */
const FREE_CHECKS = 8;
const CHECKS_PER_LOOKUP = 3;

export const weightOf = (checks: number): number => Math.max(1, checks / FREE_CHECKS);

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
  /** Whether a condition gives the ranges values or bounds, so that they do not grow with the whole view. */
  readonly isNarrowed: boolean;
  /** The number of items in the ranges, or for the order of the keys an upper bound. */
  readonly size: number;
  /** The number of the query's leading sort keys that follow the fixed fields. */
  readonly sorted: number;
  /** Whether each range can be walked in the query's order, at least by its first sort key. */
  readonly isOrdered: boolean;
  /** Whether items that are equal in those sort keys come in another order than the query's. */
  readonly hasTail: boolean;
  /** The conditions that the ranges leave open, and that an item decides without its row; null if there are none. */
  readonly itemFilter: RowFilter | null;
  /** How many times each item counts against the limit. It is 1 unless `itemFilter` has many conditions, which would keep the node busy. */
  readonly itemWeight: number;
  /** Whether a row must be parsed to tell if it matches, and where it belongs. */
  readonly needsRows: boolean;
  /** Whether a row may have several items in the ranges. */
  readonly hasRepeats: boolean;
  /** Whether the ranges may have keys without the query's prefix. */
  readonly hasOtherKeys: boolean;
  /** Whether the items of the ranges are exactly the matches, so that their ranks count them. */
  readonly isExact: boolean;
  readonly ranges: readonly ItemRange[];
  /** About how often the index was searched to make this plan. */
  readonly seeks: number;
}

/** A range that joins its prefix and its span only when asked. A plan keeps thousands of ranges, which then share one copy of a long bound. */
class PrefixedSpan implements ItemRange {
  constructor(
    private readonly items: SortedBytes,
    readonly prefix: string,
    private readonly span: FormSpan,
  ) {}

  get low(): string {
    return this.prefix + this.span.low;
  }

  get high(): string {
    const { items, prefix, span } = this;
    return span.high === null ? (textAbove(prefix) ?? `${items.last ?? ''}\0`) : prefix + span.high;
  }
}

export const rangeIn = (items: SortedBytes, prefix: string, span: FormSpan): ItemRange =>
  new PrefixedSpan(items, prefix, span);

const cutSpan = ({ low, high }: FormSpan): FormSpan => ({ low: cutForItems(low), high: high && cutForItems(high) });

export const hasItemWith = (items: SortedBytes, prefix: string): boolean => {
  let isFound = false;
  items.walk(prefix, (item) => ((isFound = item.startsWith(prefix)), false));
  return isFound;
};

/** Joins each prefix with each form, and returns the results with which an item begins. So a plan takes no more memory than its items do. */
const longerPrefixesIn = (items: SortedBytes, prefixes: readonly string[], forms: Iterable<string>): string[] => {
  const found: string[] = [];
  for (const prefix of prefixes)
    for (const form of forms) {
      if (prefix.length + form.length > ITEM_BYTES_MAX) continue;
      const longer = prefix + form;
      if (hasItemWith(items, longer)) found.push(longer);
    }
  return found;
};

export const within = ({ prefix, low, high }: ItemRange, least: string, above: string): ItemRange => ({
  prefix,
  low: least > low ? least : low,
  high: above < high ? above : high,
});

export const sizeOf = (items: SortedBytes, ranges: readonly ItemRange[]): number =>
  ranges.reduce((sum, { low, high }) => sum + items.count(low, high), 0);

/** The values of one field that a plan seeks, and the test that gives them. */
interface FixedField {
  readonly test: FieldTest;
  readonly forms: ReadonlySet<string>;
}

/** Returns the fewest values of which each match has one in this field, or null if no test lists any. */
const valuesOf = (tests: readonly FieldTest[], itemsWith: (form: string) => number): FixedField | null => {
  const choices = tests.flatMap((test): FixedField[] => {
    if (test.anyOf !== null) return [{ test, forms: test.anyOf }];
    const counted = test.allOf.slice(0, COMPARED_VALUES_MAX).map((form) => ({ form, items: itemsWith(form) }));
    return counted.length === 0 ? [] : [{ test, forms: new Set([counted.sort((a, b) => a.items - b.items)[0].form]) }];
  });
  return choices.sort((a, b) => a.forms.size - b.forms.size)[0] ?? null;
};

/** Divides the conditions that no range has settled into those that an item decides, and those that need the row. */
const residueOf = (
  filter: RowFilter,
  settled: readonly FieldTest[],
  isOfItems: (test: FieldTest) => boolean,
  hasLists: (field: string) => boolean = () => false,
): Pick<QueryPlan, 'itemFilter' | 'itemWeight' | 'needsRows'> => {
  const open = filter.tests.filter((test) => !settled.includes(test));
  const tests = open.filter(isOfItems);
  const keepsAlternatives = filter.alternatives?.every(({ allTests }) => allTests.every(isOfItems));
  const left = filter.only(tests, keepsAlternatives === true);
  const checks = left.allTests.map(({ field, lookups }) => 1 + (hasLists(field) ? CHECKS_PER_LOOKUP * lookups : 0));
  return {
    itemFilter: checks.length > 0 ? left : null,
    itemWeight: weightOf(checks.reduce((sum, each) => sum + each, 0)),
    needsRows: tests.length < open.length || keepsAlternatives === false,
  };
};

/** A query, or one branch of its `or`, for which a plan is made. */
export interface Planned {
  readonly matcher: QueryMatcher;
  readonly filter: RowFilter;
  readonly rangesMax: number;
}

const planOf = (index: RowIndex, { matcher, filter, rangesMax }: Planned, fixedMax: number): QueryPlan => {
  const { fields, items, listRows } = index;
  const { order, bounds } = matcher;
  const testsOf = (field: string): FieldTest[] => filter.tests.filter((test) => test.field === field);
  const hasLists = (field: string): boolean => listRows[fields.indexOf(field)] > 0;
  const rangesOf = (starts: readonly string[], spans: readonly FormSpan[]): ItemRange[] =>
    starts.flatMap((start) => spans.map((span) => rangeIn(items, start, span))).filter(({ low, high }) => low < high);

  let prefixes = [''];
  // This also counts the combinations that have no items, so that all partitions choose the same kind of plan.
  let combinations = 1;
  let seeks = 0;
  const itemsWith = (form: string): number =>
    sizeOf(items, rangesOf(longerPrefixesIn(items, prefixes, [form]), [ALL_FORMS]));
  const pinned: FixedField[] = [];
  while (pinned.length < fixedMax) {
    const values = valuesOf(testsOf(fields[pinned.length]), itemsWith);
    if (values === null || combinations * values.forms.size > rangesMax) break;
    combinations *= values.forms.size;
    seeks += prefixes.length * values.forms.size;
    prefixes = longerPrefixesIn(items, prefixes, values.forms);
    pinned.push(values);
  }
  const fixed = pinned.length;
  const settled = pinned.map(({ test }) => test).filter(({ onlyValues }) => onlyValues !== null);

  // The field behind the fixed ones may have bounds. Of several tests on it, one gives them and the others are checked.
  const isSought = (test: FieldTest): boolean => test.hasBounds || test.anyOf !== null;
  const next = testsOf(fields[fixed]).sort((a, b) => Number(isSought(b)) - Number(isSought(a)))[0];
  const ofNext = next?.spansOf(hasLists(next.field));
  const hasSpans = ofNext !== undefined && combinations * ofNext.spans.length <= rangesMax;
  if (hasSpans && ofNext.areExact) settled.push(next);

  // An item has one element of a list, which does not tell the row's place.
  const unsorted = order.keys.findIndex(({ field }, i) => fields[fixed + i] !== field || hasLists(field));
  const sorted = unsorted < 0 ? order.keys.length : unsorted;
  const hasPlaces = order.keys.every(({ field }) => fields.includes(field) && !hasLists(field));
  const hasTail = sorted < order.keys.length || fields.length > fixed + sorted;
  const isOrdered = sorted > 0 || !hasTail;
  const outer = isOrdered ? cutSpan(bounds) : ALL_FORMS;
  const spans = (hasSpans ? ofNext.spans : [ALL_FORMS]).map((span) => commonSpanOf(cutSpan(span), outer));
  const ranges = rangesOf(prefixes, spans);

  // Two tests that each ask for an element of one list may be met by different elements, which are in different items.
  const asking = filter.allTests.filter(({ asksForElement }) => asksForElement);
  const seesElement = (test: FieldTest): boolean =>
    asking.every((other) => other === test || other.field !== test.field) &&
    !pinned.some(({ test: { field, anyOf } }) => field === test.field && anyOf === null);
  const isOfItems = (test: FieldTest): boolean => {
    if (!fields.includes(test.field)) return test.field === KEY_FIELD;
    return !hasLists(test.field) || (test.suitsItemsOfLists && (!test.asksForElement || seesElement(test)));
  };
  const { itemFilter, itemWeight, needsRows } = residueOf(filter, settled, isOfItems, hasLists);
  const hasRepeats = listRows.some((rows, i) => rows > 0 && !(pinned[i]?.forms.size <= 1));
  const isWhole = fixed === 0 && spans.length === 1 && spans[0].low === '' && spans[0].high === null;
  const hasOtherKeys = matcher.prefix !== '';
  return {
    index,
    fixed,
    isNarrowed: fixed > 0 || (hasSpans && isSought(next)) || (isOrdered && bounds !== ALL_FORMS),
    size: isWhole ? items.size : sizeOf(items, ranges),
    sorted,
    isOrdered,
    hasTail,
    itemFilter,
    itemWeight,
    needsRows: needsRows || !hasPlaces,
    hasRepeats,
    hasOtherKeys,
    isExact: !hasOtherKeys && itemFilter === null && !needsRows && !hasRepeats && (isOrdered || bounds === ALL_FORMS),
    ranges,
    seeks: seeks + prefixes.length * spans.length,
  };
};

/** Returns the ways to use an index. If `where` lists values of the first sort key, a second plan walks that field in order. */
export const indexPlansOf = (index: RowIndex, planned: Planned): QueryPlan[] => {
  const plan = planOf(index, planned, index.fields.length);
  const firstSorted = index.fields.indexOf(planned.matcher.order.keys[0]?.field);
  return firstSorted >= 0 && firstSorted < plan.fixed ? [plan, planOf(index, planned, firstSorted)] : [plan];
};

/** `ranges` is empty until the keys are in order. */
export const keyPlanOf = (matcher: QueryMatcher, size: number, ranges: readonly ItemRange[] = []): QueryPlan => {
  const isOrdered = matcher.order.keys.length === 0;
  const { itemFilter, itemWeight, needsRows } = residueOf(matcher.filter, [], ({ field }) => field === KEY_FIELD);
  return {
    index: null,
    fixed: 0,
    isNarrowed: matcher.prefix !== '' || (isOrdered && matcher.bounds !== ALL_FORMS),
    size,
    sorted: 0,
    isOrdered,
    hasTail: false,
    itemFilter,
    itemWeight,
    needsRows: needsRows || !isOrdered,
    hasRepeats: false,
    hasOtherKeys: false,
    isExact: itemFilter === null && !needsRows && (isOrdered || matcher.bounds === ALL_FORMS),
    ranges,
    seeks: 0,
  };
};
