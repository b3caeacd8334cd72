import { TidelineError, isTidelineError } from '#kernel';
import { SnapshotChecksums, summarizeSnapshot, type SnapshotSummary } from '#maps';
import { LargeFileReader, type DiskCallback, type FileSystem } from '#storage';
import type { SnapshotFile } from './snapshot-folders.js';

/** Bytes of one read. Other work runs between two reads. */
const READ_BYTES = 1024 * 1024;

type PlacedSnapshot = Pick<SnapshotFile, 'path' | 'offset'>;

/** Whether the bytes of a snapshot have caused this error. Any other error, such as EIO or a lack of memory, may pass. */
export const isDamage = (error: unknown): boolean =>
  isTidelineError(error, 'storage-damaged') || isTidelineError(error, 'unsupported-version');

/**
 * Reads both ends of a snapshot.
 * @throws TidelineError `storage-damaged` | `unsupported-version` · Node's error
 */
export const readSummary = (fs: FileSystem, { path, offset }: PlacedSnapshot): SnapshotSummary => {
  const file = fs.openSync(path, { readOnly: true });
  try {
    const summary = summarizeSnapshot(file.sizeSync(), (length, position) => file.readSync(length, position));
    if (summary.offset === offset) return summary;
    throw new TidelineError('storage-damaged', `the snapshot is damaged: it has the state of offset ${summary.offset}`);
  } finally {
    file.closeSync();
  }
};

/**
 * Reads a whole snapshot, and checks all its checksums. It awaits `rest` after each megabyte, which may reject to end the check.
 * @throws (rejects) as `readSummary` does
 */
export const checkSnapshot = async (
  fs: FileSystem,
  snapshot: PlacedSnapshot,
  rest?: () => Promise<void> | undefined,
): Promise<SnapshotSummary> => {
  const summary = readSummary(fs, snapshot);
  const checksums = new SnapshotChecksums();
  const file = LargeFileReader.openSync(fs, snapshot.path);
  try {
    for (let at = 0; at < file.bytes; at += READ_BYTES) {
      checksums.push(await readExactly(file, at, Math.min(READ_BYTES, file.bytes - at)));
      await rest?.();
    }
  } finally {
    file.closeSync();
  }
  checksums.finish();
  return summary;
};

export const diskCall = (start: (callback: DiskCallback) => void): Promise<void> =>
  new Promise((resolve, reject) => {
    start((error) => (error === null ? resolve() : reject(error)));
  });

/** @throws (rejects) TidelineError `storage-damaged` if the file ends before · Node's error */
export const readExactly = async (file: LargeFileReader, position: number, length: number): Promise<Buffer> => {
  // The memory is taken here, since an error in the disk's callback would end the process.
  const bytes = Buffer.allocUnsafe(length);
  let count = 0;
  await diskCall((callback) => file.read(position, length, (lent) => (count = lent.copy(bytes)), callback));
  if (count !== length)
    throw new TidelineError('storage-damaged', `the snapshot ends before byte ${position + length}`);
  return bytes;
};
