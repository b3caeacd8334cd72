import { checkSpreadQuery, TidelineError } from '#kernel';
import type { PagedEntry, Position } from '#maps';
import { QUERY_LIMITS, shareOfPartition } from '#views';
import type { FindRequest, FindSelection, PageRequest, ReadPoint, Selection, ViewQuery } from '#views';
import type { Consistency } from './consistency.js';
import { currentPage, isScattered, type KeyPlaces } from './key-places.js';
import { cursorOf, mergePages } from './merged-pages.js';
import { checkPartition, partitionsOf } from './partitions.js';
import type { ReadPoints } from './read-points.js';
import type { ReadableView } from './view-directory.js';

export interface ScanRequest {
  readonly selection: Selection;
  /** `cursorOf` the last entry of the previous page, null for none. */
  readonly after: Buffer | null;
  readonly limit: number;
  readonly values: boolean;
  /** Null scans all partitions, merged in key order. */
  readonly partition: number | null;
  readonly bytesMax: number;
}

export interface ScannedPage {
  readonly entries: readonly PagedEntry[];
  /** There may be more after the last entry. */
  readonly more: boolean;
  /** The number of all matches of a query that counts them. */
  readonly total?: number;
  /** The point that each partition was asked for, and the position at which it answered. */
  readonly reached: readonly { readonly partition: number; readonly at: ReadPoint; readonly position: Position }[];
}

/** The most places that one step skips, and their bytes. */
const SKIP_STEP = { limit: 10_000, bytesMax: 8 * 1024 * 1024 };

/** Returns the selection of a query in all partitions. */
export const findSelectionOf = ({ query, counts, offset }: FindRequest): FindSelection => ({
  kind: 'find',
  query,
  counts,
  offset,
  partitions: 1,
});

const bytesOfSelection = (selection: Selection): number =>
  selection.kind === 'scan' ? selection.prefix.length : Buffer.byteLength(JSON.stringify(selection));

/** Reads pages of a view by a query, a prefix or an index, and merges those of its partitions. */
export class ViewScans {
  constructor(
    private readonly views: Pick<ViewQuery, 'page'>,
    private readonly points: ReadPoints,
    private readonly places: KeyPlaces,
  ) {}

  async scan(
    readable: ReadableView,
    request: ScanRequest,
    consistency: Consistency,
    deadlineMs: number,
  ): Promise<ScannedPage> {
    const { selection } = request;
    const { topic } = readable;
    const read = (changes: Partial<ScanRequest>): Promise<ScannedPage> =>
      this.merged(readable, { ...request, ...changes }, consistency, deadlineMs);
    if (selection.kind !== 'find' || topic.partitions === 1) return read({});
    // Only the merged order tells which matches to skip, and in a scattered topic which of them are current.
    const uncounted = { ...selection, offset: 0, counts: false, partitions: topic.partitions };
    const skip = async (from: Buffer | null, max: number): Promise<{ after: Buffer | null; count: number }> => {
      let [after, count, more] = [from, 0, true];
      while (count < max && more) {
        const limit = Math.min(max - count, SKIP_STEP.limit);
        const page = await read({ ...SKIP_STEP, selection: uncounted, after, limit, values: false });
        if (page.entries.length > 0) after = cursorOf(page.entries.at(-1)!);
        count += page.entries.length;
        ({ more } = page);
      }
      return { after, count };
    };
    const { after } = await skip(request.after, selection.offset);
    if (!selection.counts || !isScattered(topic))
      return read({ selection: { ...uncounted, counts: selection.counts }, after });
    const { count: total } = await skip(null, QUERY_LIMITS.offset + 1);
    if (total <= QUERY_LIMITS.offset) return { ...(await read({ selection: uncounted, after })), total };
    const why = `the keys of topic ${topic.name} may be in any partition, so at most ${QUERY_LIMITS.offset} matches are counted`;
    throw new TidelineError('bad-request', `${why}: give total: false`, { details: { parameter: 'total' } });
  }

  private async merged(
    { view, topic }: ReadableView,
    request: ScanRequest,
    consistency: Consistency,
    deadlineMs: number,
  ): Promise<ScannedPage> {
    const { selection, values } = request;
    const isQuery = selection.kind === 'find';
    const descending = isQuery ? selection.query.order === 'desc' : selection.kind === 'range' && selection.descending;
    if (request.partition !== null) checkPartition(topic, request.partition);
    const partitions = request.partition === null ? partitionsOf(topic) : [request.partition];
    if (typeof consistency.after === 'number' && consistency.after > 0 && partitions.length > 1) {
      const message = 'minOffset of several partitions is a position such as 0:12,1:7';
      throw new TidelineError('bad-request', message, { details: { parameter: 'minOffset' } });
    }
    if (partitions.length > 1)
      checkSpreadQuery(partitions.length * (bytesOfSelection(selection) + (request.after?.length ?? 0)));
    const page = shareOfPartition(request.limit, partitions.length);
    const bytesMax = Math.max(1, Math.floor(request.bytesMax / partitions.length));
    const placeOf = isScattered(topic) ? await this.places.in(view, topic, consistency, deadlineMs) : null;
    const versions = new Set<number>();
    // A read that spans the switch to a release would mix the rows of two versions. `ViewDirectory.following` repeats it after this error.
    const ofOneVersion = <Page extends { readonly version?: number | undefined }>(read: Page): Page => {
      if (read.version === undefined || versions.add(read.version).size === 1) return read;
      throw new TidelineError('repartitioned', `view ${view} has another version now`, { details: { view } });
    };
    const pageOf = (asked: Omit<PageRequest, 'timeoutMs'>): ReturnType<ViewQuery['page']> =>
      currentPage(
        (after) =>
          this.views.page({ ...asked, after, timeoutMs: this.points.remainingMs(deadlineMs) }).then(ofOneVersion),
        asked.after,
        (key) => placeOf === null || placeOf(key) === asked.partition,
      );
    const pages = await Promise.all(
      partitions.map(async (partition) => {
        const at = await this.points.pointOfAll(topic, partition, consistency, deadlineMs);
        const asked = { view, partition, at, selection, values, limit: page, bytesMax, after: request.after };
        return { ...(await pageOf(asked)), asked };
      }),
    );
    let merged = mergePages(pages, request.limit, descending);
    // Rarely, so many of the next keys are in one partition that its page runs out before the merged page is full.
    while (merged.more && merged.entries.length < request.limit) {
      const last = merged.entries.at(-1);
      const ended = pages.find(({ more, entries }) => more && (entries.length === 0 || entries.at(-1) === last));
      // A page that ended at its byte limit is not continued.
      if (last === undefined || ended === undefined || ended.entries.length < ended.asked.limit) break;
      const bytesLeft = bytesMax - ended.entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
      if (bytesLeft <= 0) break;
      const asked = { ...ended.asked, limit: page, after: cursorOf(last), bytesMax: bytesLeft };
      const { entries, more } = await pageOf(
        isQuery ? { ...asked, selection: { ...selection, counts: false } } : asked,
      );
      Object.assign(ended, {
        entries: [...ended.entries, ...entries],
        more,
        asked: { ...ended.asked, limit: ended.entries.length + page },
      });
      merged = mergePages(pages, request.limit, descending);
    }
    const total = pages.reduce((sum, each) => sum + (each.total ?? 0), 0);
    return {
      ...merged,
      ...(isQuery && selection.counts && { total }),
      reached: pages.map(({ asked: { partition, at }, position }) => ({ partition, at, position })),
    };
  }
}
