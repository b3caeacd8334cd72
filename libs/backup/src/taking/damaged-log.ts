import { asNodeId, asOffset, isTidelineError, type Offset } from '#kernel';
import { LogState, decodeCheckpoint } from '#replica';
import { batchFirstOffset } from '#wire';
import { checkFile, itemsOf, readWhole } from '../format/backup-files.js';
import { LogMender, trimmedBaseOf, type MendedPartition } from '../format/log-mender.js';
import { ownStartOf } from '../format/lost-offsets.js';
import type { SavedLog } from '../format/manifest-v2.js';
import type { RunFolder } from './run-folder.js';

/* The steps by which a run goes on behind a damaged range. They read the files that the backup has of the log so far. */

/** A restore gives each log a configuration of its own, so the voters before the log's first one do not matter. */
const FIRST_VOTER = asNodeId(1);

/** Returns the last offset of the damaged range that a read has met. It is null for any other error, and if the node is older than 0.7.0. */
export const damagedEndOf = (error: unknown): Offset | null => {
  const next = isTidelineError(error, 'storage-damaged') ? error.details['nextOffset'] : null;
  return typeof next === 'number' ? asOffset(next - 1) : null;
};

/** Returns a mender that continues the files. */
export const menderAfter = async (run: RunFolder, files: SavedLog, place: MendedPartition): Promise<LogMender> => {
  const mender = new LogMender(place, await baseStateOf(run, files));
  for await (const batch of batchesOf(run, files)) mender.retake(batch, files.lost ?? []);
  return mender;
};

/** Returns the base by which the files count as trimmed at the log's own start, or null if they do not reach that far. */
export const baseAtOwnStart = async (run: RunFolder, files: SavedLog, { topic, partition }: MendedPartition) => {
  const state = await baseStateOf(run, files);
  for await (const batch of batchesOf(run, files)) {
    state.apply(batch);
    if (state.lastOffset >= ownStartOf(topic, partition))
      return { offset: state.lastOffset, logTime: state.logTime, snapshot: trimmedBaseOf(state) };
  }
  return null;
};

const baseStateOf = async (run: RunFolder, { base }: SavedLog): Promise<LogState> => {
  if (base === null) return LogState.initial([FIRST_VOTER]);
  await checkFile(run.folderOf(base), base);
  return LogState.decode(decodeCheckpoint(readWhole(run.folderOf(base), base)).state);
};

/** Yields the batches after the base. Each is valid only until the next is asked for. */
async function* batchesOf(run: RunFolder, { base, batches: files }: SavedLog): AsyncGenerator<Buffer> {
  for (const file of files) {
    await checkFile(run.folderOf(file), file);
    for await (const batches of itemsOf(run.folderOf(file), file))
      yield* batches.filter((batch) => batchFirstOffset(batch) > (base?.offset ?? 0));
  }
}
