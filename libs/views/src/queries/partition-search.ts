import { TidelineError, asLogTime, type LogTime } from '#kernel';
import {
  FillingPage,
  latin1Of,
  type Entry,
  type MapView,
  type PageBounds,
  type ScanPage,
  type SortedBytes,
} from '#maps';
import { textAbove, type FieldLists, type RowReader } from './fields.js';
import { FirstPlaces } from './first-places.js';
import { RANGES_MAX, indexPlansOf, keyPlanOf, rangeIn, sizeOf, weightOf, within } from './index-plan.js';
import type { ItemRange, QueryPlan } from './index-plan.js';
import { ItemReader, OrderedWalk, walkRange } from './index-walk.js';
import type { Indexes } from './indexes.js';
import { IndexAdvice } from './missing-index.js';
import { QueryMatcher } from './query-matcher.js';
import { ITEMS_PER_ROW, SEARCH_LIMITS, bestPlanOf, cheapestOf, costOf, isSure, unionPlanOf } from './query-plan.js';
import type { PlanNeeds, SearchLimits, UnionPlan } from './query-plan.js';
import type { FindSelection } from './selection.js';

const ALWAYS = asLogTime(0);
const NO_VALUE = Buffer.alloc(0);
/** The most expired rows that are parsed to take them out of a count by ranks. */
const EXPIRED_ROWS_MAX = 1000;
/** From this share of its limits on, a search names a better index, even if it has parsed no row. */
const ADVISED_SHARE = 0.25;

/** One partition of a view, as a search needs it. */
export interface SearchedRows {
  readonly map: MapView;
  readonly fields: Indexes | null;
  /** The lists of fields whose values no two rows share. */
  readonly unique: FieldLists;
  readonly readRow: RowReader;
  /** The beginning of the keys that no read shows; null if there are none. */
  readonly reservedPrefix: string | null;
  get(key: Buffer, time: LogTime): Entry | null;
  /** Returns the text of an entry that exists at `time`; it is empty for a collection. */
  textOf(key: Buffer, time: LogTime): string | null;
  /** Present if the search is at a pin. */
  readonly changed?: ChangedRows;
}

/**
 * The keys that have changed since a pin. The indexes and the order of keys have their present rows, so a search skips those items, and
 * tests the former rows one by one. Keys have one character per byte.
 */
export interface ChangedRows {
  has(key: string): boolean;
  keys(): Iterable<string>;
  /** Returns the parsed row that was live at the pin, or null. */
  formerRowOf(key: string): { readonly row: unknown } | null;
  /** Returns the parsed row that the indexes have now, even if it has expired, or null. */
  presentRowOf(key: string): { readonly row: unknown } | null;
}

/** Returns one partition's share of a number of evenly spread keys, with four standard deviations to spare. */
export const shareOfPartition = (count: number, partitions: number): number => {
  const share = count / partitions;
  return Math.min(count, Math.ceil(share + 4 * Math.sqrt(share)));
};

const limitsOf = (partitions: number): SearchLimits => ({
  rows: shareOfPartition(SEARCH_LIMITS.rows, partitions),
  rowBytes: Math.max(SEARCH_LIMITS.rowBytes / partitions, SEARCH_LIMITS.rowBytes / 4),
  items: shareOfPartition(SEARCH_LIMITS.items, partitions),
  otherItems: shareOfPartition(SEARCH_LIMITS.otherItems, partitions),
});

/** One query in one partition. It is planned and run in one turn, in which the rows do not change. */
export class PartitionSearch {
  private readonly matcher: QueryMatcher;
  private readonly needs: PlanNeeds;
  private readonly descending: boolean;
  private readonly after: string | null;
  /** At most one of these two is set. A query that lists its keys has a union without plans. Both are null if no plan is within the limits. */
  private readonly plan: QueryPlan | null = null;
  private readonly union: Pick<UnionPlan, 'plans' | 'keys'> | null = null;
  private readonly ofIndexes: QueryPlan[] = [];
  private readonly mayHaveExpired: boolean;
  private readonly left: { -readonly [Name in keyof SearchLimits]: number };
  /** How many times a row's bytes count. Each alternative of `or` may read the same long text or list again. */
  private readonly rowWeight: number;
  private isRefused = false;

  constructor(
    private readonly rows: SearchedRows,
    private readonly selection: FindSelection,
    private readonly bounds: PageBounds & { readonly view: string },
  ) {
    const { query, offset, counts, partitions } = selection;
    const matcher = (this.matcher = partitions > 1 ? QueryMatcher.of(query) : new QueryMatcher(query));
    const { filter } = matcher;
    // One more place tells whether the page is the last.
    const wanted = bounds.limit === 0 ? 0 : offset + bounds.limit + 1;
    const needs = (this.needs = { wanted, counts, limits: limitsOf(partitions) });
    this.left = { ...needs.limits, items: needs.limits.items + wanted };
    this.descending = query.order === 'desc';
    this.after = bounds.after && latin1Of(bounds.after);
    this.mayHaveExpired = (rows.map.nextExpiry() ?? Infinity) <= bounds.time;
    this.rowWeight = weightOf(filter.allTests.length - filter.tests.length);
    if (filter.keys !== null) {
      this.union = { plans: [], keys: filter.keys };
      return;
    }
    const indexes = rows.fields?.isBuilt === true ? rows.fields.all : [];
    for (const index of indexes) {
      this.ofIndexes.push(...indexPlansOf(index, { matcher, filter, rangesMax: RANGES_MAX }));
      // No plan beats one without items, which is what most checks of a `unique` find.
      if (this.ofIndexes.at(-1)!.size === 0) break;
    }
    const ofKeys = keyPlanOf(matcher, rows.map.entries);
    const best = bestPlanOf([...this.ofIndexes, ofKeys], needs);
    const sureCost = best !== null && isSure(best, needs) ? costOf(best, needs) : Infinity;
    const union = unionPlanOf(matcher, indexes, needs);
    if (union?.isSure === true && union.cost < sureCost) this.union = union;
    // The size of a range of keys is known only once the keys are in order.
    else if (ofKeys.isNarrowed && sureCost === Infinity) this.plan = ofKeys;
    else if (best === null) this.union = union;
    else this.plan = best;
  }

  /** Whether `MapView.prepareScan` must return true before `page` is called. */
  get needsKeyOrder(): boolean {
    return this.plan?.index === null;
  }

  /** Whether the query has to wait for the indexes to be built. */
  get lacksIndexes(): boolean {
    return this.plan === null && this.union === null && this.rows.fields?.isBuilding === true;
  }

  /** The work that `page` has taken, in items of an index. Parsed rows are counted, and passed items are estimated. */
  get work(): number {
    const { plan, union, needs, left } = this;
    const items = (union?.plans ?? [plan!]).reduce(
      (sum, each) => sum + (each.needsRows ? each.ranges.length : costOf(each, needs)),
      union?.keys.size ?? 0,
    );
    return Math.min(items, needs.limits.items) + (needs.limits.rows - left.rows) * ITEMS_PER_ROW;
  }

  /** About how often the indexes were searched to choose a plan. */
  get seeks(): number {
    return [...this.ofIndexes, ...(this.union?.plans ?? [])].reduce((sum, { seeks }) => sum + seeks, 0);
  }

  /** The share of the partition's limits that `page` has used. It is 1 if the query was refused. */
  get usedShare(): number {
    const { left, needs } = this;
    const used = (['rows', 'rowBytes', 'items'] as const).map((name) => 1 - left[name] / needs.limits[name]);
    return this.isRefused ? 1 : Math.max(0, ...used);
  }

  /** The indexes to add for this query, after `page` has returned or thrown. Null if the indexes serve it, or none could help. */
  get missingIndex(): Pick<IndexAdvice, 'by' | 'caveat'> | null {
    if (this.matcher.filter.keys !== null || this.rows.fields?.isBuilt === false) return null;
    const { isServed, by, caveat } = this.advice();
    return by.length === 0 || (isServed && this.usedShare < ADVISED_SHARE) ? null : { by, caveat };
  }

  private advice(): IndexAdvice {
    const { fields, unique } = this.rows;
    return new IndexAdvice(this.matcher, fields?.all ?? [], unique);
  }

  /** @throws TidelineError `no-index` · `view-halted` · `not-ready` while indexes are built, or very many expired rows wait for their removal */
  page(): ScanPage {
    const { selection, needs } = this;
    const { failure } = this.rows.readRow;
    if (failure !== undefined)
      throw new TidelineError('view-halted', `${this.bounds.view} answers no query, since ${failure}`);
    const first = new FirstPlaces(needs.wanted, this.descending);
    if (this.union !== null) return this.pageOf(first, selection.offset, this.addUnion(this.union, first));
    if (this.plan === null) throw this.refusal();
    const plan = this.plan.index === null ? this.planWithKeyOrder() : this.plan;
    const unlisted = this.unlistedOf(plan);
    const ranked = selection.counts && plan.isExact ? this.countByRanks(plan) : null;
    const walksAll = selection.counts && ranked === null;
    const total = this.addRows(unlisted, first) + (ranked ?? 0);
    if (walksAll || !plan.isOrdered) {
      const walked = walksAll || needs.wanted > 0 ? this.walkAll(plan, first, plan.hasRepeats ? new Set() : null) : 0;
      return this.pageOf(first, selection.offset, walksAll ? total + walked : total);
    }
    const walk = this.orderedWalkOf(plan);
    const hasRanks =
      plan.ranges.length === 1 && plan.isExact && walk.isStraight && unlisted.length === 0 && !this.mayHaveExpired;
    if (selection.offset === 0 || !hasRanks) {
      this.walkInOrder(plan, walk, first);
      return this.pageOf(first, selection.offset, total);
    }
    const rest = new FirstPlaces(Math.max(0, needs.wanted - selection.offset), this.descending);
    const skipped = this.afterOffset(this.itemsOf(plan), walk.behindCursor(plan.ranges[0]));
    this.walkInOrder({ ...plan, ranges: [skipped] }, walk, rest);
    return this.pageOf(rest, 0, total);
  }

  /** Offers the rows of all branches, and returns how many different ones match, if the query counts them. */
  private addUnion({ plans, keys }: Pick<UnionPlan, 'plans' | 'keys'>, first: FirstPlaces): number {
    const seen = new Set([...keys, ...plans.flatMap((plan) => this.unlistedOf(plan))]);
    let matches = this.addRows(seen, first);
    for (const plan of plans)
      if (this.selection.counts || !plan.isOrdered) matches += this.walkAll(plan, first, seen);
      else this.walkInOrder(plan, this.orderedWalkOf(plan), first);
    return matches;
  }

  private itemsOf({ index }: QueryPlan): SortedBytes {
    return index?.items ?? this.rows.map.keyOrder;
  }

  private orderedWalkOf(plan: QueryPlan): OrderedWalk {
    return new OrderedWalk(this.itemsOf(plan), plan, this.matcher.order, this.after);
  }

  /**
   * Returns the keys whose rows the plan's index does not list: those that are too large, up to one more than a search may read, and those
   * that have changed since the pin.
   */
  private unlistedOf({ index }: QueryPlan): string[] {
    const { matcher, rows, needs } = this;
    const keys: string[] = [];
    const isUnchanged = (key: string): boolean => matcher.hasKey(key) && rows.changed?.has(key) !== true;
    index?.unlisted.walk('', (key) => !isUnchanged(key) || keys.push(key) <= needs.limits.rows);
    return keys.concat(this.changedKeys);
  }

  private get changedKeys(): string[] {
    return [...(this.rows.changed?.keys() ?? [])].filter((key) => this.matcher.hasKey(key));
  }

  /** The order of the keys tells the size of their range. If that is too large, an index may pass the other keys' items instead. */
  private planWithKeyOrder(): QueryPlan {
    const ofKeys = this.keyPlanIn(this.rows.map.keyOrder);
    if (isSure(ofKeys, this.needs)) return ofKeys;
    const helpful = this.ofIndexes.filter(
      ({ isNarrowed, needsRows, isOrdered }) => isNarrowed || isOrdered || !needsRows,
    );
    return helpful.length === 0 ? ofKeys : cheapestOf(helpful, this.needs);
  }

  private keyPlanIn(keys: SortedBytes): QueryPlan {
    const { matcher, rows } = this;
    const { prefix, order, bounds } = matcher;
    const whole = rangeIn(keys, '', { low: prefix, high: textAbove(prefix) });
    const bounded = order.keys.length === 0 ? within(whole, bounds.low, bounds.high ?? whole.high) : whole;
    const { reservedPrefix: reserved } = rows;
    const hasReserved = reserved !== null && keys.count(reserved, textAbove(reserved)!) > 0;
    const ranges = hasReserved
      ? [within(bounded, '', reserved), within(bounded, textAbove(reserved)!, bounded.high)]
      : [bounded];
    return keyPlanOf(matcher, sizeOf(keys, ranges), ranges);
  }

  /** Returns the number of live rows in the ranges of an exact plan, or null if too many have expired. */
  private countByRanks({ size, index }: QueryPlan): number | null {
    const expired = this.mayHaveExpired ? this.rows.map.expiredKeys(this.bounds.time, EXPIRED_ROWS_MAX) : [];
    if (expired === null) return null;
    const { changed } = this.rows;
    const isCounted = (key: string): boolean => {
      if (index?.unlisted.has(key) === true) return false;
      if (changed?.has(key) === true) {
        const present = changed.presentRowOf(key);
        return present !== null && this.matcher.placeOf(key, present.row) !== null;
      }
      const bytes = Buffer.from(key, 'latin1');
      const text = this.rows.textOf(bytes, ALWAYS);
      return text !== null && this.matcher.placeOf(key, this.rows.readRow(bytes, text)) !== null;
    };
    return size - [...new Set([...expired, ...this.changedKeys])].filter(isCounted).length;
  }

  /** Offers the rows of these keys, and returns how many of them match. */
  private addRows(keys: Iterable<string>, first: FirstPlaces): number {
    let matches = 0;
    for (const key of keys) {
      const place = this.placeOfRow(key);
      if (place === null) continue;
      matches++;
      this.offer(place, first);
    }
    return matches;
  }

  /** Offers every row of the ranges that is not in `seen`, and returns how many of them match. */
  private walkAll(plan: QueryPlan, first: FirstPlaces, seen: Set<string> | null): number {
    if (plan.size > this.left.items + (plan.hasOtherKeys ? this.left.otherItems : 0)) throw this.refusal();
    const reader = new ItemReader(plan.index);
    let matches = 0;
    for (const range of plan.ranges)
      walkRange(this.itemsOf(plan), range, this.descending, (item) => {
        reader.read(item);
        const place = this.placeOfItem(plan, reader, seen);
        if (place !== null) {
          matches++;
          this.offer(place, first);
        }
        return true;
      });
    return matches;
  }

  /** Offers the rows of each range until they come too late for the page. */
  private walkInOrder(plan: QueryPlan, walk: OrderedWalk, first: FirstPlaces): void {
    const { order } = this.matcher;
    const reader = new ItemReader(plan.index);
    for (const range of plan.ranges) {
      let left = this.needs.wanted;
      this.left.items += left;
      walk.walk(range, (item) => {
        reader.read(item);
        const earliest = plan.hasTail
          ? this.firstOfTies(order.headOf(reader.formOf, plan.sorted))
          : order.placeOf(reader.formOf, reader.key);
        if (!first.admits(earliest)) return false;
        const place = this.placeOfItem(plan, reader, null);
        if (place === null) return true;
        this.offer(place, first);
        return plan.hasTail || --left > 0;
      });
    }
  }

  private offer(place: string, first: FirstPlaces): void {
    const { after } = this;
    if (first.admits(place) && (after === null || first.isBefore(after, place))) first.add(place);
  }

  /** Returns a text that comes before all places with this beginning, in the query's order. */
  private firstOfTies(head: string): string {
    return this.descending ? textAbove(head)! : head;
  }

  private afterOffset(items: SortedBytes, range: ItemRange): ItemRange {
    const { offset } = this.selection;
    const count = items.count(range.low, range.high);
    if (offset >= count) return within(range, range.high, range.high);
    if (this.descending) return within(range, '', items.textAfter(range.low, count - offset));
    return within(range, items.textAfter(range.low, offset), range.high);
  }

  /** Returns the place of an item's row, or null if that does not match, has expired or was seen already. */
  private placeOfItem(plan: QueryPlan, item: ItemReader, seen: Set<string> | null): string | null {
    const { matcher } = this;
    const { key } = item;
    if (this.rows.changed?.has(key) === true) return null;
    const isOwn = key.startsWith(matcher.prefix);
    if ((isOwn ? (this.left.items -= plan.itemWeight) : --this.left.otherItems) < 0) throw this.refusal();
    if (!isOwn || plan.itemFilter?.holds(item) === false) return null;
    if (seen !== null && seen.size === seen.add(key).size) return null;
    if (plan.needsRows) return this.placeOfRow(key);
    if (this.mayHaveExpired && this.rows.map.read(Buffer.from(key, 'latin1'), this.bounds.time) === null) return null;
    const place = matcher.order.placeOf(item.formOf, key);
    return matcher.isInBounds(place) ? place : null;
  }

  private placeOfRow(key: string): string | null {
    const { rows, left, matcher } = this;
    if (rows.changed?.has(key) === true) {
      const former = rows.changed.formerRowOf(key);
      return former && this.placeOfParsed(key, former.row);
    }
    const bytes = Buffer.from(key, 'latin1');
    const text = rows.textOf(bytes, this.bounds.time);
    if (text === null) return null;
    if (--left.rows < 0 || (left.rowBytes -= text.length * this.rowWeight) < 0) throw this.refusal();
    return this.placeOfParsed(key, matcher.fields.length > 0 ? rows.readRow(bytes, text) : undefined);
  }

  private placeOfParsed(key: string, row: unknown): string | null {
    const { rows, matcher } = this;
    const problem = rows.readRow.problemIn?.(row, matcher.fields) ?? null;
    if (problem === null || !matcher.hasKey(key)) return matcher.placeOf(key, row);
    const message = `${this.bounds.view} cannot tell whether row ${JSON.stringify(Buffer.from(key, 'latin1').toString())} matches: ${problem}`;
    throw new TidelineError('view-halted', message);
  }

  private pageOf(first: FirstPlaces, skipped: number, total: number): ScanPage {
    const { bounds, rows, matcher } = this;
    const page = new FillingPage(bounds);
    for (const text of first.sorted().slice(skipped)) {
      const place = Buffer.from(text, 'latin1');
      const entry = rows.get(place.subarray(place.length - matcher.order.partsOf(text).key.length), bounds.time)!;
      const value = bounds.values ? entry.value : NO_VALUE;
      if (!page.takes(entry.key.length, value.length)) break;
      const { key, offset, logTime, expiresAt, contentType } = entry;
      page.entries.push({ key, value, offset, logTime, expiresAt, contentType, place });
    }
    return { ...page.finish(), ...(this.selection.counts && { total }) };
  }

  private refusal(): TidelineError {
    const { fields, map } = this.rows;
    const { view, time } = this.bounds;
    if (fields?.isBuilt === false)
      return fields.haltReason === null
        ? new TidelineError('not-ready', `the indexes of ${view} are being built: ${fields.builtPercent} %`)
        : new TidelineError('view-halted', `${view} lacks its indexes: ${fields.haltReason}`);
    if (this.plan?.isExact === true && this.mayHaveExpired && map.expiredKeys(time, EXPIRED_ROWS_MAX) === null)
      return new TidelineError('not-ready', `very many entries of ${view} have expired, and are being removed`);
    this.isRefused = true;
    return this.advice().refusalFor(view);
  }
}
