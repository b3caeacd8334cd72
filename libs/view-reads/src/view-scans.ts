import { TidelineError } from '#kernel';
import type { PageRequest, PagedEntry, Position, ReadPoint, Selection, ViewQuery } from '#views';
import type { Consistency } from './consistency.js';
import { currentPage, isScattered, type KeyPlaces } from './key-places.js';
import { cursorOf, mergePages, pageOfPartition } from './merged-pages.js';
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
  /** The point that each partition was asked for, and the position at which it answered. */
  readonly reached: readonly { readonly partition: number; readonly at: ReadPoint; readonly position: Position }[];
}

/** Reads pages of a view by prefix, by an index or in the order of a sorted index, and merges those of its partitions. */
export class ViewScans {
  constructor(
    private readonly views: Pick<ViewQuery, 'page'>,
    private readonly points: ReadPoints,
    private readonly places: KeyPlaces,
  ) {}

  async scan(
    { view, topic }: ReadableView,
    request: ScanRequest,
    consistency: Consistency,
    deadlineMs: number,
  ): Promise<ScannedPage> {
    const { selection, values } = request;
    const descending = selection.kind === 'range' && selection.descending;
    if (request.partition !== null) checkPartition(topic, request.partition);
    const partitions = request.partition === null ? partitionsOf(topic) : [request.partition];
    if (typeof consistency.after === 'number' && consistency.after > 0 && partitions.length > 1) {
      const message = 'minOffset of several partitions is a position such as 0:12,1:7';
      throw new TidelineError('bad-request', message, { details: { parameter: 'minOffset' } });
    }
    const page = partitions.length === 1 ? request.limit : pageOfPartition(request.limit, partitions.length);
    const bytesMax = Math.max(1, Math.floor(request.bytesMax / partitions.length));
    const placeOf = isScattered(topic) ? await this.places.in(view, topic, consistency, deadlineMs) : null;
    const pageOf = (asked: Omit<PageRequest, 'timeoutMs'>): ReturnType<ViewQuery['page']> =>
      currentPage(
        (after) => this.views.page({ ...asked, after, timeoutMs: this.points.remainingMs(deadlineMs) }),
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
      const { entries, more } = await pageOf(asked);
      Object.assign(ended, {
        entries: [...ended.entries, ...entries],
        more,
        asked: { ...ended.asked, limit: ended.entries.length + page },
      });
      merged = mergePages(pages, request.limit, descending);
    }
    return { ...merged, reached: pages.map(({ asked: { partition, at }, position }) => ({ partition, at, position })) };
  }
}
