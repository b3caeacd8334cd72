/**
 * A backup's manifest, format 2: format 1 (manifest-v1.ts), in which some logs have `savedAt`. Such a log could not be read during the run,
 * and has the files of an earlier run, or none.
 *
 * A log may also have `lost`, if the cluster's only replica of it is damaged. Its files are an ordinary log, with control batches at those
 * offsets (log-mender.ts), so a program that does not know the field restores them correctly.
 *
 * Only an incomplete run has this format, so that a program of format 1 refuses it, and goes on reading complete runs.
 */
import type { GroupId, LogTime } from '#kernel';
import type { FileSystem } from '#storage';
import type { OffsetRange } from '#wire';
import { joinedRanges, rangesWithin } from './lost-offsets.js';
import { FORMAT_1, encodeManifestAs, readManifestUpTo, type BackedUpLog, type ManifestV1 } from './manifest-v1.js';

const FORMAT_2 = 2;

export interface SavedLog extends BackedUpLog {
  /** The time of the run that saved these files, if that is not the manifest's run; 0 if no run has saved the log. */
  readonly savedAt?: LogTime;
  /** The offsets whose records the files lack. It is absent if there are none. */
  readonly lost?: readonly OffsetRange[];
  /** The parts of `lost` that could not be read. The next run tries them again. */
  readonly damaged?: readonly OffsetRange[];
}

export interface Manifest extends ManifestV1 {
  readonly logs: readonly SavedLog[];
}

/** A partition that a run could not save. */
export interface UnsavedPartition {
  /** Topic and partition, such as orders/0. */
  readonly name: string;
  /** The log time of the state that the backup has instead; null if it has none. */
  readonly savedAt: LogTime | null;
}

export const emptyLog = (group: GroupId, name: string): BackedUpLog => ({
  group,
  name,
  base: null,
  batches: [],
  snapshots: [],
  archive: [],
});

export const unsavedIn = (logs: readonly SavedLog[]): UnsavedPartition[] =>
  logs.flatMap(({ name, savedAt }) => (savedAt === undefined ? [] : [{ name, savedAt: savedAt > 0 ? savedAt : null }]));

export const isComplete = (logs: readonly SavedLog[]): boolean =>
  logs.every(({ savedAt, lost }) => savedAt === undefined && lost === undefined);

/** Returns the log with these losses, as far as they lie after its base. */
export const withLosses = (
  { lost: _lost, damaged: _damaged, ...log }: SavedLog,
  { lost = [], damaged = [] }: Pick<SavedLog, 'lost' | 'damaged'>,
): SavedLog => {
  const bounds = { after: log.base?.offset ?? 0 };
  const left = rangesWithin(joinedRanges(lost), bounds);
  return left.length === 0 ? log : { ...log, lost: left, damaged: rangesWithin(joinedRanges(damaged), bounds) };
};

export const encodeManifest = (manifest: Manifest): Buffer =>
  encodeManifestAs(isComplete(manifest.logs) ? FORMAT_1 : FORMAT_2, manifest);

/** Reads a manifest of either format. @throws TidelineError `storage-damaged` | `unsupported-version` */
export const readManifest = (fs: FileSystem, root: string, run: string): Manifest =>
  readManifestUpTo(FORMAT_2, { fs, root, run });
