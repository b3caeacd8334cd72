import { TidelineError, type Scheduler } from '#kernel';
import type { SnapshotWriter } from '#maps';
import { diskCall } from '#snapshots';
import { LargeFileReader, LargeFileWriter, type FileSystem } from '#storage';
import { continuedCrc } from '#wire';
import type { SnapshotPace } from './snapshot-pace.js';

/** Bytes read back at a time. Other work runs between two reads. */
const READ_BYTES = 1024 * 1024;

export interface SnapshotWrite {
  readonly fileSystem: FileSystem;
  readonly scheduler: Scheduler;
  /** It is checked between two steps. */
  readonly cancelled: () => boolean;
  /** Spaces the steps. */
  readonly pace?: SnapshotPace | undefined;
}

/** Writes and syncs a new file, and reads it back. Returns false if it was cancelled. The caller removes a file that is not finished. */
export const writeSnapshotFile = async (
  path: string,
  frozen: SnapshotWriter,
  write: SnapshotWrite,
): Promise<boolean> => {
  const { fileSystem, scheduler, cancelled, pace } = write;
  const nextTurn = (): Promise<void> =>
    new Promise((resolve) => {
      scheduler.defer(resolve);
    });
  const file = LargeFileWriter.createSync(fileSystem, path);
  let checksum = 0;
  try {
    // Opening the file, making the first block and writing it are each slow, so other work runs in between.
    await nextTurn();
    for (const block of frozen) {
      if (cancelled()) return false;
      if (file.bytes === 0) await nextTurn();
      checksum = continuedCrc(block, checksum);
      await diskCall((callback) => file.append(block, callback));
      await pace?.rest();
    }
    await diskCall((callback) => file.sync(callback));
    const readBack = await checksumOf(path, write);
    if (readBack === null) return false;
    if (readBack !== checksum) throw new TidelineError('storage-damaged', `${path} reads back otherwise`);
    return true;
  } finally {
    file.closeSync();
  }
};

/** Returns the CRC-32 of the file on disk, or null if cancelled. */
const checksumOf = async (path: string, { fileSystem, cancelled, pace }: SnapshotWrite): Promise<number | null> => {
  const file = LargeFileReader.openSync(fileSystem, path);
  let checksum = 0;
  const add = (bytes: Buffer): void => {
    checksum = continuedCrc(bytes, checksum);
  };
  try {
    for (let at = 0; at < file.bytes; at += READ_BYTES) {
      if (cancelled()) return null;
      await diskCall((callback) => file.read(at, READ_BYTES, add, callback));
      await pace?.rest();
    }
  } finally {
    file.closeSync();
  }
  return checksum;
};
