import { TidelineError } from '#kernel';
import { KEY_FIELD, QUERY_LIMITS, QueryMatcher, cursorAfter, rangeConditionOf } from '#views';
import type { FindRequest, RangeCondition } from '#views';
import type { EntryMessage } from '#wire';
import type { Found } from '../finds.js';
import { ViewEntry } from '../values.js';

/** One answer of a gateway to a query. */
export interface PlacedPage {
  readonly entries: readonly (EntryMessage & { readonly place: Buffer })[];
  readonly more: boolean;
  readonly total: number;
}

/** The topic of a query, as one run of a transaction sees it. */
export interface QueriedTopic {
  readonly name: string;
  /** The entries that the run has set, or with null deleted, among the keys that the query may have. A key has one character per byte. */
  readonly own: ReadonlyMap<string, ViewEntry | null>;
  rowOf(entry: ViewEntry): unknown;
  /** Reads the stored entries linearizably. */
  ask(request: FindRequest): Promise<PlacedPage>;
}

/**
 * Answers a query as if the run's own writes were stored, and returns the conditions under which that answer stays true. They cover the
 * stored entries up to the page's end, and the total. The offset is applied here, since an own write may come before it.
 */
export const findWithOwn = async (
  { name, own, rowOf, ask }: QueriedTopic,
  request: FindRequest,
  needsCursor: boolean,
): Promise<Found<ViewEntry> & { readonly conditions: readonly RangeCondition[] }> => {
  const { query, offset, limit, counts } = request;
  const end = limit === 0 ? 0 : offset + limit;
  if (end > QUERY_LIMITS.limit) {
    const message = `offset and limit of tx.find are at most ${QUERY_LIMITS.limit} together; a cursor leads further`;
    throw new TidelineError('bad-request', message, { details: { parameter: 'offset' } });
  }
  // One more entry tells whether the page is the last, and makes that a part of the condition.
  const wanted = end > 0 && needsCursor ? end + 1 : end;
  const placed: (readonly [place: Buffer, entry: ViewEntry])[] = [];
  const stored: PlacedPage['entries'][number][] = [];
  let [total, more] = [NaN, true];
  do {
    const page = await ask({
      query,
      offset: 0,
      limit: Math.min(wanted - placed.length + (stored.length > 0 ? own.size : 0), QUERY_LIMITS.limit),
      after: stored.at(-1)?.place ?? request.after,
      counts: counts && stored.length === 0,
    });
    if (counts && stored.length === 0) ({ total } = page);
    for (const entry of page.entries) {
      stored.push(entry);
      if (!own.has(entry.key.toString('latin1'))) placed.push([entry.place, new ViewEntry(entry, entry.key)]);
    }
    ({ more } = page);
  } while (more && placed.length < wanted);
  const conditions = [rangeConditionOf(name, request, { entries: stored, more, total: counts ? total : null })];
  if (counts && own.size > 0) {
    const keys = Array.from(own.keys(), (key) => Buffer.from(key, 'latin1').toString());
    const ofOwn = { query: { ...query, where: { ...query.where, [KEY_FIELD]: keys } }, limit: 0, after: null };
    const replaced = await ask({ ...ofOwn, offset: 0, counts });
    conditions.push(rangeConditionOf(name, ofOwn, replaced));
    total -= replaced.total;
  }
  const matcher = new QueryMatcher(query);
  const sign = query.order === 'desc' ? -1 : 1;
  for (const [key, entry] of own) {
    const text = entry && matcher.placeOf(key, rowOf(entry));
    if (text === null) continue;
    const place = Buffer.from(text, 'latin1');
    total++;
    if (request.after === null || sign * place.compare(request.after) > 0) placed.push([place, entry!]);
  }
  placed.sort(([a], [b]) => sign * a.compare(b));
  const cursor = end > 0 && placed.length > end ? cursorAfter(placed[end - 1][0], query) : null;
  return { entries: placed.slice(offset, end).map(([, entry]) => entry), total, cursor, conditions };
};
