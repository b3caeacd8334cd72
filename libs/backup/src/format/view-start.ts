import { birthOf, type WithSplits } from '#kernel';
import type { Bookmarks } from '#replica';
import { startRecordOf, startWriterOf, type StartRecord } from '#wire';

/** The snapshots and the log that a data directory has for one partition of a view. */
export interface ViewHoldings {
  /** The log has the offsets after `baseOffset`, up to `lastOffset`. */
  readonly log: { readonly baseOffset: number; readonly lastOffset: number };
  /** The offsets of the intact snapshots. */
  readonly snapshots: readonly number[];
  /** The record that says where a version of a projection or a stream begins; null if there is none. */
  readonly record: StartRecord | null;
}

/** Returns the start record of a version, given the bookmarks of a log if those are known. */
export const startRecordIn = (bookmarks: Bookmarks | null, view: string): StartRecord | null =>
  bookmarks && startRecordOf(bookmarks.of(startWriterOf(view)));

/**
 * Whether a node can build a view of a partition from its own directory, by the rules of the materializer's start-sources.ts: from a
 * snapshot that the log continues, from the version's start record, or from the whole log. The whole log of a child of a split includes its
 * parent's up to the fence. `holdingsOf` returns null for a partition whose log cannot be examined here, and that raises no alarm.
 */
export const hasStart = (
  topic: WithSplits,
  partition: number,
  holdingsOf: (partition: number) => ViewHoldings | null,
  below = Infinity,
): boolean => {
  const holdings = holdingsOf(partition);
  if (holdings === null) return true;
  const { log, snapshots, record } = holdings;
  if (snapshots.some((offset) => offset >= log.baseOffset && offset <= log.lastOffset && offset < below)) return true;
  if (record !== null && record.firstOffset > Math.max(1, log.baseOffset) && !record.migrates) return true;
  const birth = birthOf(topic, partition);
  if (log.baseOffset > (birth?.fence ?? 0)) return false;
  return birth === null || hasStart(topic, birth.parent, holdingsOf, birth.fence);
};
