import { TidelineError } from '#kernel';
import { ITEM_BYTES_MAX } from './field-index.js';
import type { FieldTest } from './field-test.js';
import { INDEX_FIELDS_MAX, NULL_FORM, type FieldLists } from './fields.js';
import { RANGES_MAX, indexPlansOf } from './index-plan.js';
import type { QueryMatcher } from './query-matcher.js';
import { SEARCH_LIMITS } from './query-plan.js';
import type { RowFilter } from './row-filter.js';
import type { RowIndex } from './row-index.js';
import { KEY_FIELD } from './where.js';

/** The most indexes that one piece of advice names. An `or` may need one for each alternative. */
const ADVISED_MAX = 4;

/** An index that would serve a query. */
interface Candidate {
  readonly fields: readonly string[];
  /** The number of leading fields that have listed values. Their order does not matter. */
  readonly listed: number;
  /** The number of fields behind those whose order matters. */
  readonly ordered: number;
}

/** Whether an index is as good as a candidate. Further fields do no harm if the candidate's items have to be checked one by one anyway. */
const isLike = ({ fields }: RowIndex, { fields: wanted, listed, ordered }: Candidate): boolean =>
  (fields.length === wanted.length || wanted.length > listed + ordered) &&
  wanted.every((field, i) =>
    i < listed
      ? fields.slice(0, listed).includes(field)
      : i < listed + ordered
        ? fields[i] === field
        : fields.includes(field),
  );

/**
 * Returns the indexes that would serve a query without `or`, the best first. Fields with listed values lead, then come the sort keys, and
 * then the other conditions. If such an index still leaves too many items, a field with bounds may go before the sort keys.
 */
const candidatesOf = ({ order }: QueryMatcher, filter: RowFilter): Candidate[] => {
  const tests = filter.tests.filter(({ field }) => field !== KEY_FIELD);
  const fieldsOf = (has: (test: FieldTest) => boolean): string[] => tests.filter(has).map(({ field }) => field);
  const sorted = order.keys.map(({ field }) => field);
  const withValues = [
    ...fieldsOf(({ anyOf, allOf }) => (anyOf === null ? allOf.length > 0 : anyOf.size <= 1)),
    ...fieldsOf(({ anyOf }) => anyOf !== null),
  ];
  const listed = [...new Set(withValues)].filter((field) => !sorted.includes(field));
  const bounded = fieldsOf(({ hasBounds, field }) => hasBounds && !listed.includes(field));
  const sought = [...bounded, ...fieldsOf(({ onlyExcludes, field }) => onlyExcludes && !listed.includes(field))];
  const leading = [sorted.length > 0 ? sorted : sought.slice(0, 1), ...bounded.slice(0, 1).map((field) => [field])];
  return leading.map((first) => ({
    fields: [...new Set([...listed, ...first, ...sorted, ...bounded, ...fieldsOf(() => true)])].slice(
      0,
      INDEX_FIELDS_MAX,
    ),
    listed: listed.length,
    ordered: first.length,
  }));
};

/** Whether a filter lists values for all fields of a `unique`, so that each combination has at most one row. Null is exempt. */
const namesRows = ({ tests }: RowFilter, unique: readonly string[]): boolean =>
  unique.every((name) => tests.some(({ field, anyOf }) => field === name && anyOf?.has(NULL_FORM) === false));

/** Tells which indexes one partition lacks for a query. */
export class IndexAdvice {
  /** Whether each branch of the query has an index that answers it without rows, or reads only the few rows that a `unique` leaves. */
  readonly isServed: boolean;
  /** The indexes to add. It is empty if none would help. */
  readonly by: FieldLists;
  /** An index that the query could have no better than it is. */
  private readonly fitting: RowIndex | undefined;

  constructor(
    private readonly matcher: QueryMatcher,
    indexes: readonly RowIndex[],
    unique: FieldLists,
  ) {
    const filters = matcher.filter.branches.filter(({ keys }) => keys === null);
    const branches = filters.map((filter) => {
      const plans = indexes.flatMap((index) =>
        indexPlansOf(index, { matcher, filter, rangesMax: RANGES_MAX / filters.length }),
      );
      const isServed = plans.some(({ needsRows }) => !needsRows) || unique.some((fields) => namesRows(filter, fields));
      const candidates = candidatesOf(matcher, filter).filter(({ fields }) => fields.length > 0);
      return { isServed: isServed || candidates.length === 0, candidates };
    });
    this.isServed = branches.every(({ isServed }) => isServed);
    const lacking = branches
      .filter(({ isServed }) => isServed === this.isServed)
      .flatMap(({ candidates }) => candidates.find((each) => !indexes.some((index) => isLike(index, each))) ?? []);
    this.by = [...new Map(lacking.map(({ fields }) => [JSON.stringify(fields), fields])).values()].slice(
      0,
      ADVISED_MAX,
    );
    this.fitting = indexes.find((index) => branches.some(({ candidates: [best] }) => best && isLike(index, best)));
  }

  /** Returns the refusal of a query that is beyond the limits. */
  refusalFor(view: string): TidelineError {
    const { rows, rowBytes, items } = SEARCH_LIMITS;
    const limit = `${rows} rows, ${rowBytes / 2 ** 20} MiB of rows or ${items} items of an index`;
    return new TidelineError('no-index', `the query would read more than ${limit} of ${view}: ${this.remedy}`, {
      details: { view, limit: rows, ...(this.by.length > 0 && { by: this.by }) },
    });
  }

  /** A sentence to append to the advice if it would put a searched text into an index; otherwise empty. */
  get caveat(): string {
    const fields = this.by.flat();
    const hasText = this.matcher.filter.allTests.some(
      ({ searchesText, field }) => searchesText && fields.includes(field),
    );
    return !hasText
      ? ''
      : `. An index takes at most ${ITEM_BYTES_MAX} bytes of a row. If a searched text can be longer, leave it out, and let the other conditions select fewer rows`;
  }

  private get remedy(): string {
    const { by, fitting } = this;
    const { filter, order, prefix } = this.matcher;
    const textOf = (fields: readonly string[]): string => `[${fields.map((field) => `'${field}'`).join(', ')}]`;
    if (filter.keys !== null) return 'ask for fewer keys';
    if (by.length > 0) {
      const advice = `add ${by.map(textOf).join(' and ')} to its option by, as in by: [${by.map(textOf).join(', ')}]`;
      return advice + this.caveat;
    }
    if (prefix !== '') return 'give total: false, or select by a field and leave the prefix out';
    if (fitting !== undefined && fitting.unlisted.size > 0)
      return `${fitting.unlisted.size} rows have values that are too large for the index ${textOf(fitting.fields)}`;
    const withLists = order.keys.find(({ field }) => fitting && fitting.listRows[fitting.fields.indexOf(field)] > 0);
    if (withLists !== undefined) return `some rows have a list in ${withLists.field}, which gives no order`;
    if (filter.alternatives === null && filter.tests.every(({ onlyValues }) => onlyValues !== null))
      return 'a row with several of the listed values counts once, so give total: false, or fewer values';
    return 'no index can seek these conditions, so add a condition that one can seek, or give total: false';
  }
}
