/**
 * The *note* of a snapshot is a small file beside it, with the few facts that the snapshot's format has no place for. It is JSON with the
 * fields of SnapshotNote, a line break, and the CRC-32 of that JSON in decimal digits. A node can do without a note, so a missing or
 * damaged one loses no entry.
 */
import { crc32 } from 'node:zlib';
import type { LogTime } from '#kernel';
import type { FileSystem } from '#storage';
import { diskCall } from './snapshot-check.js';

/** The log times between which the entries that left a view are in no archive. */
export interface ArchiveGap {
  readonly from: LogTime;
  readonly until: LogTime;
  /** When the host has noticed the loss, in milliseconds since the Unix epoch. */
  readonly foundAt: number;
}

/** The state of a host's archive at the moment of a snapshot. */
export interface ArchiveState {
  /** Entries removed before this log time were in the archive, and its database has recorded that. Null: nothing was recorded. */
  readonly archivedUntil: LogTime | null;
  /** True if some entries that were removed later may be only in other hosts' archives. */
  readonly archiveIncomplete: boolean;
  /** A loss that the status still reports. */
  readonly archiveGap: ArchiveGap | null;
}

export interface SnapshotNote extends ArchiveState {
  /** Milliseconds since the Unix epoch, by the host's clock. */
  readonly createdAt: number;
}

export const NO_ARCHIVE: ArchiveState = { archivedUntil: null, archiveIncomplete: false, archiveGap: null };

export const notePathOf = (snapshotPath: string): string => snapshotPath.replace(/\.snap(\.wrong)?$/, '.json');

/** Writes or replaces the note of the snapshot at this path. A new note is durable once its folder has been synced. */
export const writeNote = async (fs: FileSystem, snapshotPath: string, note: SnapshotNote): Promise<void> => {
  const { createdAt, archivedUntil, archiveIncomplete, archiveGap } = note;
  const json = JSON.stringify({ createdAt, archivedUntil, archiveIncomplete, archiveGap });
  const file = fs.openSync(notePathOf(snapshotPath), { create: true });
  try {
    file.truncateSync(0);
    file.writeSync(Buffer.from(`${json}\n${crc32(json)}`), 0);
    await diskCall((callback) => file.sync(callback));
  } finally {
    file.closeSync();
  }
};

/** Returns null if the note is missing or damaged. @throws Node's error, if the note cannot be read now */
export const readNote = (fs: FileSystem, snapshotPath: string): SnapshotNote | null => {
  const path = notePathOf(snapshotPath);
  if (!fs.existsSync(path)) return null;
  const file = fs.openSync(path, { readOnly: true });
  try {
    const [json, checksum] = file.readSync(file.sizeSync(), 0).toString().split('\n');
    return checksum === String(crc32(json)) && json !== '' ? (JSON.parse(json) as SnapshotNote) : null;
  } finally {
    file.closeSync();
  }
};
