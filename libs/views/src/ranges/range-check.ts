import { TidelineError, type LogTime } from '#kernel';
import { latin1Of, type PagedEntry } from '#maps';
import { conditionOpAt, type RecordInput } from '#wire';
import { PartitionSearch, shareOfPartition, type SearchedRows } from '../queries/partition-search.js';
import { QueryMatcher } from '../queries/query-matcher.js';
import { SEARCH_LIMITS } from '../queries/query-plan.js';
import { digestOfEntries, type ReadRange } from './range-condition.js';

/** One check may take the work of this many queries that are at their limit. */
const QUERIES_MAX = 4;
/** Work is counted in items of an index, as in `SEARCH_LIMITS`. */
const WORK_MAX = QUERIES_MAX * SEARCH_LIMITS.items;
const WORK_OF = { entry: 10, row: 20, rowByte: 1 / 256, comparison: 8, seek: 1 / 4 };

/** The ranges and the records of one request in one partition. */
export interface RangePart {
  readonly ranges: readonly ReadRange[];
  readonly records: readonly RecordInput[];
}

/** One partition's share of a range. The total of a range that has none is 0. */
export interface RangeShare {
  readonly digest: Buffer;
  readonly total: number;
}

export interface CheckedPart {
  /** A share for each range, or none if the check's work was used up. */
  readonly shares: readonly RangeShare[];
  /** False if the records of an earlier part may change one of the ranges. */
  readonly isUntouched: boolean;
}

/** The rows that a key has before and after a record. Null stands for any row, since only the view knows what a command does. */
type Change = { readonly key: string | null; readonly rows: readonly unknown[] | null };

/**
 * Reads the ranges of a round's requests in one partition, in one turn. Each request would take effect behind the records of the earlier
 * ones, so their former and new rows are compared with its queries. The host does that, since only its reader says what a row is.
 */
export class RangeCheck {
  private work = 0;
  private readonly earlier: RecordInput[] = [];
  /** The changes of the first of `earlier`. */
  private readonly changes: Change[] = [];

  constructor(
    private readonly rows: SearchedRows,
    private readonly where: { readonly view: string; readonly partitions: number; readonly time: LogTime },
    /** Sorts some keys, and returns true once all are in order. */
    private readonly sortKeys: () => boolean,
  ) {}

  /** Returns null if a query needs the order of the keys, which is not complete yet. @throws TidelineError `no-index` · `not-ready` */
  run(parts: readonly RangePart[]): CheckedPart[] | null {
    const checked: CheckedPart[] = [];
    for (const { ranges, records } of parts) {
      const shares = this.work > WORK_MAX ? [] : this.sharesOf(ranges);
      if (shares === null) return null;
      checked.push({ shares, isUntouched: shares.length === ranges.length && !this.mayBeTouched(ranges) });
      for (const record of records) this.earlier.push(record);
    }
    return checked;
  }

  private sharesOf(ranges: readonly ReadRange[]): RangeShare[] | null {
    const { view, partitions, time } = this.where;
    const workMax = this.work + WORK_MAX;
    const shares: RangeShare[] = [];
    for (const { query, after: start, through, limit, total: counted } of ranges) {
      const isWithin = ({ place }: PagedEntry): boolean =>
        through === null || place!.compare(through) !== (query.order === 'desc' ? -1 : 1);
      const entries: PagedEntry[] = [];
      let total = 0;
      // The pages are as long as those of the transaction's own query, which has stayed within the limits.
      const bounds = { view, time, limit: shareOfPartition(limit, partitions), bytesMax: Infinity, values: false };
      for (let [after, counts, more] = [start, counted !== null, true]; more; counts = false) {
        if (this.work > workMax) throw tooMuchWork(view);
        const selection = { kind: 'find', query, counts, offset: 0, partitions } as const;
        const search = new PartitionSearch(this.rows, selection, { ...bounds, after });
        if (search.needsKeyOrder && !this.sortKeys()) return null;
        const page = search.page();
        const within = page.entries.filter(isWithin);
        this.work += search.work + page.entries.length * WORK_OF.entry;
        // Every partition seeks all listed values, whereas it has only its share of the rows.
        this.work += search.seeks * partitions * WORK_OF.seek;
        total += page.total ?? 0;
        for (const entry of within) entries.push(entry);
        more = page.more && within.length === page.entries.length && entries.length < limit;
        after = within.at(-1)?.place ?? null;
      }
      shares.push({ digest: digestOfEntries(entries), total });
    }
    return shares;
  }

  private mayBeTouched(ranges: readonly ReadRange[]): boolean {
    const { earlier, changes } = this;
    if (ranges.length === 0 || earlier.length === 0) return false;
    this.work += ranges.length * earlier.length * WORK_OF.comparison;
    while (changes.length < earlier.length && this.work <= WORK_MAX)
      changes.push(this.changeOf(earlier[changes.length]));
    if (this.work > WORK_MAX) return true;
    return ranges.some(({ query }) => {
      const matcher = QueryMatcher.of(query);
      return changes.some(({ key, rows }) => {
        if (rows === null) return key === null || matcher.hasKey(key);
        return rows.some((row) => matcher.placeOf(key!, row) !== null);
      });
    });
  }

  private changeOf({ key: given, value, op }: RecordInput): Change {
    if (!given) return { key: null, rows: op === undefined ? [] : null };
    const key = Buffer.from(given);
    // A record with a condition leaves the former row or gives its own.
    if (op !== undefined && conditionOpAt(op, 0, op.length) === null) return { key: latin1Of(key), rows: null };
    const former = this.rows.textOf(key, this.where.time);
    const texts = [former, value ? Buffer.from(value).toString() : null].filter((text) => text !== null);
    for (const { length } of texts) this.work += WORK_OF.row + length * WORK_OF.rowByte;
    return { key: latin1Of(key), rows: texts.map((text) => this.rows.readRow(key, text)) };
  }
}

const tooMuchWork = (view: string): TidelineError => {
  const limit = QUERIES_MAX * SEARCH_LIMITS.rows;
  const advice = 'give each an index in the option by, or ask fewer';
  const message = `the queries of one transaction would read more than about ${limit} rows of a partition of ${view}: ${advice}`;
  return new TidelineError('no-index', message, { details: { view, limit } });
};
