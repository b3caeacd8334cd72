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
import { formEndIn, textAbove, type RowReader } from './fields.js';
import { FirstPlaces } from './first-places.js';
import type { Indexes } from './indexes.js';
import { QueryMatcher } from './query-matcher.js';
import {
  ITEMS_PER_ROW,
  SEARCH_LIMITS,
  bestPlanOf,
  cheapestOf,
  isSure,
  costOf,
  indexPlanOf,
  keyPlanOf,
  noIndexFor,
  rangeIn,
} from './query-plan.js';
import type { ItemRange, PlanNeeds, QueryPlan, SearchLimits } from './query-plan.js';
import type { FindSelection } from './selection.js';

const ALWAYS = asLogTime(0);
const NO_VALUE = Buffer.alloc(0);
/** The most expired rows that are parsed to take them out of a count by ranks. */
const EXPIRED_ROWS_MAX = 1000;

/** One partition of a view, as a search needs it. */
export interface SearchedRows {
  readonly map: MapView;
  readonly fields: Indexes | null;
  readonly readRow: RowReader;
  /** The beginning of the keys that no read shows; null if there are none. */
  readonly reservedPrefix: string | null;
  get(key: Buffer, time: LogTime): Entry | null;
  /** Returns the text of an entry that exists at `time`; it is empty for a collection. */
  textOf(key: Buffer, time: LogTime): string | null;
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
  /** Null if the query names its keys, or no plan is within the limits. */
  private readonly plan: QueryPlan | null = null;
  private readonly ofIndexes: readonly QueryPlan[] = [];
  private readonly mayHaveExpired: boolean;
  private readonly left: { -readonly [Name in keyof SearchLimits]: number };

  constructor(
    private readonly rows: SearchedRows,
    private readonly selection: FindSelection,
    private readonly bounds: PageBounds & { readonly view: string },
  ) {
    const { query, offset, counts, partitions } = selection;
    const matcher = (this.matcher = new QueryMatcher(query));
    // One more place tells whether the page is the last.
    const wanted = bounds.limit === 0 ? 0 : offset + bounds.limit + 1;
    this.needs = { wanted, counts, limits: limitsOf(partitions) };
    this.left = { ...this.needs.limits, items: this.needs.limits.items + wanted };
    this.descending = query.order === 'desc';
    this.after = bounds.after && latin1Of(bounds.after);
    this.mayHaveExpired = (rows.map.nextExpiry() ?? Infinity) <= bounds.time;
    if (matcher.keys !== null) return;
    const { fields, map } = rows;
    // The size of a range of keys is known only once the keys are in order.
    const isNarrowed = matcher.prefix !== '' || (matcher.orderBy === null && (query.from ?? query.to) !== null);
    this.ofIndexes = fields?.isBuilt === true ? fields.all.map((index) => indexPlanOf(index, matcher)) : [];
    const ofKeys = keyPlanOf(matcher, map.entries);
    const best = bestPlanOf([...this.ofIndexes, ofKeys], this.needs);
    this.plan = isNarrowed && (best === null || !isSure(best, this.needs)) ? ofKeys : best;
  }

  /** Whether `MapView.prepareScan` must return true before `page` is called. */
  get needsKeyOrder(): boolean {
    return this.plan?.index === null;
  }

  /** Whether the query has to wait for the indexes to be built. */
  get lacksIndexes(): boolean {
    return this.plan === null && this.matcher.keys === null && this.rows.fields?.isBuilding === true;
  }

  /** The work that `page` has taken, in items of an index. Parsed rows are counted, and passed items are estimated. */
  get work(): number {
    const { plan, needs, left } = this;
    const items = plan === null ? this.matcher.keys!.size : plan.needsRows ? plan.ranges.length : costOf(plan, needs);
    return Math.min(items, needs.limits.items) + (needs.limits.rows - left.rows) * ITEMS_PER_ROW;
  }

  /** @throws TidelineError `no-index` · `view-halted` · `not-ready` while indexes are built, or very many expired rows wait for their removal */
  page(): ScanPage {
    const { matcher, selection, needs } = this;
    const { failure } = this.rows.readRow;
    if (failure !== undefined)
      throw new TidelineError('view-halted', `${this.bounds.view} answers no query, since ${failure}`);
    const first = new FirstPlaces(needs.wanted, this.descending);
    if (matcher.keys !== null) return this.pageOf(first, selection.offset, this.addRows(matcher.keys, first));
    if (this.plan === null) throw this.refusal();
    const plan = this.plan.index === null ? this.planWithKeyOrder() : this.plan;
    const items = plan.index?.items ?? this.rows.map.keyOrder;
    const unlisted: string[] = [];
    plan.index?.unlisted.walk('', (key) => !matcher.hasKey(key) || unlisted.push(key) <= needs.limits.rows);
    const ranked = selection.counts && plan.isExact ? this.countByRanks(plan) : null;
    const walksAll = selection.counts && ranked === null;
    const total = this.addRows(unlisted, first) + (ranked ?? 0);
    if (walksAll || !plan.isOrdered) {
      const walked = walksAll || needs.wanted > 0 ? this.walkAll(plan, items, first) : 0;
      return this.pageOf(first, selection.offset, walksAll ? total + walked : total);
    }
    const ranges = plan.ranges.map((range) => this.afterCursor(plan, range));
    const hasRanks =
      ranges.length === 1 && plan.isExact && !plan.hasTail && unlisted.length === 0 && !this.mayHaveExpired;
    if (selection.offset === 0 || !hasRanks) {
      for (const range of ranges) this.walkInOrder(plan, items, range, first);
      return this.pageOf(first, selection.offset, total);
    }
    const rest = new FirstPlaces(Math.max(0, needs.wanted - selection.offset), this.descending);
    this.walkInOrder(plan, items, this.afterOffset(items, ranges[0]), rest);
    return this.pageOf(rest, 0, total);
  }

  /** The order of the keys tells the size of their range. If that is too large, an index may pass the other keys' items instead. */
  private planWithKeyOrder(): QueryPlan {
    const ofKeys = this.keyPlanIn(this.rows.map.keyOrder);
    if (isSure(ofKeys, this.needs)) return ofKeys;
    const helpful = this.ofIndexes.filter(({ fixed, needsRows, isOrdered }) => fixed > 0 || isOrdered || !needsRows);
    return helpful.length === 0 ? ofKeys : cheapestOf(helpful, this.needs);
  }

  private keyPlanIn(keys: SortedBytes): QueryPlan {
    const { matcher, rows } = this;
    const { prefix, orderBy, low, high } = matcher;
    const whole = rangeIn(keys, '', prefix, textAbove(prefix));
    const bounded = orderBy === null ? within(whole, low, high ?? whole.high) : whole;
    const { reservedPrefix: reserved } = rows;
    const hasReserved = reserved !== null && keys.count(reserved, textAbove(reserved)!) > 0;
    const ranges = hasReserved
      ? [within(bounded, '', reserved), within(bounded, textAbove(reserved)!, bounded.high)]
      : [bounded];
    return keyPlanOf(
      matcher,
      ranges.reduce((sum, range) => sum + keys.count(range.low, range.high), 0),
      ranges,
    );
  }

  /** Returns the number of live rows in the ranges of an exact plan, or null if too many have expired. */
  private countByRanks({ size, index }: QueryPlan): number | null {
    const expired = this.mayHaveExpired ? this.rows.map.expiredKeys(this.bounds.time, EXPIRED_ROWS_MAX) : [];
    if (expired === null) return null;
    const isCounted = (key: string): boolean => {
      const bytes = Buffer.from(key, 'latin1');
      const text = index?.unlisted.has(key) === true ? null : this.rows.textOf(bytes, ALWAYS);
      return text !== null && this.matcher.placeOf(key, this.rows.readRow(bytes, text)) !== null;
    };
    return size - expired.filter(isCounted).length;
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

  /** Offers every row of the ranges, and returns how many of them match. */
  private walkAll(plan: QueryPlan, items: SortedBytes, first: FirstPlaces): number {
    if (plan.size > this.left.items + (plan.hasOtherKeys ? this.left.otherItems : 0)) throw this.refusal();
    const seen = plan.hasRepeats ? new Set<string>() : null;
    let matches = 0;
    for (const range of plan.ranges)
      this.walk(items, range, (item) => {
        const place = this.placeOfItem(plan, range, item, seen);
        if (place !== null) {
          matches++;
          this.offer(place, first);
        }
        return true;
      });
    return matches;
  }

  /** Offers the rows of a range until they come too late for the page. */
  private walkInOrder(plan: QueryPlan, items: SortedBytes, range: ItemRange, first: FirstPlaces): void {
    let left = this.needs.wanted;
    this.left.items += left;
    this.walk(items, range, (item) => {
      const rest = item.slice(range.prefix.length);
      if (!first.admits(plan.hasTail ? this.firstOfTies(rest) : rest)) return false;
      const place = this.placeOfItem(plan, range, item, null);
      if (place === null) return true;
      this.offer(place, first);
      return plan.hasTail || --left > 0;
    });
  }

  private walk(items: SortedBytes, { low, high }: ItemRange, visit: (item: string) => boolean): void {
    if (this.descending) items.walkDown(high, (item) => item >= low && visit(item));
    else items.walk(low, (item) => item < high && visit(item));
  }

  private offer(place: string, first: FirstPlaces): void {
    const { after } = this;
    if (first.admits(place) && (after === null || first.isBefore(after, place))) first.add(place);
  }

  /** Returns a text that comes before all places with this one's value of `orderBy`, in the query's order. */
  private firstOfTies(place: string): string {
    const form = place.slice(0, formEndIn(place, 0));
    return this.descending ? (textAbove(form) ?? place) : form;
  }

  private afterCursor({ hasTail }: QueryPlan, range: ItemRange): ItemRange {
    const { after, descending } = this;
    if (after === null) return range;
    // NUL makes the least text above the place.
    const edge = range.prefix + (hasTail ? this.firstOfTies(after) : descending ? after : `${after}\0`);
    return descending ? within(range, '', edge) : within(range, edge, range.high);
  }

  private afterOffset(items: SortedBytes, range: ItemRange): ItemRange {
    const { offset } = this.selection;
    const count = items.count(range.low, range.high);
    if (offset >= count) return within(range, range.high, range.high);
    if (this.descending) return within(range, '', items.textAfter(range.low, count - offset));
    return within(range, items.textAfter(range.low, offset), range.high);
  }

  /** Returns the place of an item's row, or null if that does not match, has expired or was seen already. */
  private placeOfItem(plan: QueryPlan, range: ItemRange, item: string, seen: Set<string> | null): string | null {
    const { conditions, orderBy } = this.matcher;
    let [start, orderForm, isMatch] = [0, '', true];
    for (const [i, field] of (plan.index?.fields ?? []).entries()) {
      const end = formEndIn(item, start);
      if (i >= plan.fixed && conditions.get(field)?.has(item.slice(start, end)) === false) isMatch = false;
      if (field === orderBy) orderForm = item.slice(start, end);
      start = end;
    }
    const key = item.slice(start);
    const isOwn = key.startsWith(this.matcher.prefix);
    if (--this.left[isOwn ? 'items' : 'otherItems'] < 0) throw this.refusal();
    if (!isOwn || !isMatch) return null;
    if (seen !== null && seen.size === seen.add(key).size) return null;
    if (plan.needsRows) return this.placeOfRow(key);
    if (this.mayHaveExpired && this.rows.map.read(Buffer.from(key, 'latin1'), this.bounds.time) === null) return null;
    if (plan.isOrdered && !plan.hasTail) return item.slice(range.prefix.length);
    return this.matcher.isInBounds(orderForm + key) ? orderForm + key : null;
  }

  private placeOfRow(key: string): string | null {
    const { rows, left, matcher } = this;
    const bytes = Buffer.from(key, 'latin1');
    const text = rows.textOf(bytes, this.bounds.time);
    if (text === null) return null;
    if (--left.rows < 0 || (left.rowBytes -= text.length) < 0) throw this.refusal();
    const isParsed = matcher.conditions.size > 0 || matcher.orderBy !== null;
    return matcher.placeOf(key, isParsed ? rows.readRow(bytes, text) : undefined);
  }

  private pageOf(first: FirstPlaces, skipped: number, total: number): ScanPage {
    const { bounds, rows, matcher } = this;
    const page = new FillingPage(bounds);
    for (const text of first.sorted().slice(skipped)) {
      const place = Buffer.from(text, 'latin1');
      const entry = rows.get(place.subarray(place.length - matcher.keyOf(text).length), bounds.time)!;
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
    return noIndexFor(view, this.matcher, fields?.all ?? []);
  }
}

const within = ({ prefix, low, high }: ItemRange, least: string, above: string): ItemRange => ({
  prefix,
  low: least > low ? least : low,
  high: above < high ? above : high,
});
