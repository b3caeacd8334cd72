import { cursorAfter, findRequestOf, type FindRequest, type OrderFieldOf, type QueryOptions } from '#views';
import type { ReadOptions } from './client-requests.js';
import { warnOfWideQuery } from './query-warnings.js';

/** The options of `find`: a query, and how fresh its answer must be. */
export interface FindOptions<Row = unknown, Order = OrderFieldOf<Row>> extends QueryOptions<Row, Order>, ReadOptions {}

export interface Found<Entry> {
  readonly entries: Entry[];
  /** The number of all matches, whatever the limit, the offset and the cursor. It is NaN with `total: false`. */
  readonly total: number;
  /** Text that is safe in a URL, and continues after these entries; null after the last ones. */
  readonly cursor: string | null;
}

/** One answer of a gateway. */
export interface FoundPart<Entry> {
  readonly entries: readonly Entry[];
  readonly total: number;
  /** The place of the last entry, if more follow. */
  readonly next: Buffer | null;
}

const READ_OPTIONS: readonly (keyof ReadOptions)[] = ['consistency', 'maxLagMs', 'minOffset', 'timeoutMs'];

/** @throws TidelineError `bad-request` */
export const checkedFind = (options: FindOptions): FindRequest => {
  const request = findRequestOf(options, READ_OPTIONS);
  warnOfWideQuery(options);
  return request;
};

/** Reads a page. A gateway's answer also ends at a limit on bytes, and a short page would make the next offset skip entries. */
export const findAll = async <Entry>(
  options: FindOptions,
  ask: (request: FindRequest) => Promise<FoundPart<Entry>>,
): Promise<Found<Entry>> => {
  const request = checkedFind(options);
  let part = await ask(request);
  const total = request.counts ? part.total : NaN;
  let entries = [...part.entries];
  while (part.next !== null && entries.length < request.limit) {
    part = await ask({ ...request, after: part.next, limit: request.limit - entries.length, offset: 0, counts: false });
    entries = entries.concat(part.entries);
  }
  return { entries, total, cursor: part.next && cursorAfter(part.next, request.query) };
};
