import { dirname } from 'node:path';
import { crc32 } from 'node:zlib';
import {
  AssertionFailure,
  asGroupId,
  asNodeId,
  asOffset,
  asTerm,
  readU32,
  readU64,
  writeU32,
  writeU64,
  type Scheduler,
} from '#kernel';
import type { DiskFile, FileSystem } from '../disk/file-system.js';
import type { EndWitness, LogEnd } from '../log/log-end.js';
import type { CopyFolder, NodeMeta } from './data-directory.js';

export const LOG_ENDS_FILE = 'log-ends';
const RECORD_BYTES = 32;
const CRC_AT = RECORD_BYTES - 4;
/** The pause after each write of the file. An older log goes unnoticed if it lacks only what it got in that time before a crash. */
const PAUSE_MS = 1000;

interface CopyEnd extends CopyFolder {
  readonly end: LogEnd;
}

/**
 * Detects an older copy of one log, such as a folder that was restored by itself. All files of that copy agree with each other, so only a
 * file outside the folder can tell. The file `log-ends` has one record for each log:
 *
 *     u32 group · u32 name of the copy · u32 term · u32 vote · u64 offset · u32 zero · u32 CRC-32 of the owner's text and all before
 *
 * A record is written only after the log has durably got so far, and stays true however old it is. So the file is overwritten in place, no
 * append waits for it, and a release that ignores it does no harm. A missing or damaged record only means that its log is not checked.
 *
 * The *owner's text* has the format's version and the ids of the directory and the cluster. A salvage accepts shorter logs, and its new
 * cluster id voids all records.
 */
export class LogEnds {
  private readonly ends = new Map<string, CopyEnd>();
  private readonly path: string;
  private readonly ownerCrc: number;
  /** Null while nothing is recorded. */
  private scheduler: Scheduler | null = null;
  private file: DiskFile | null = null;
  private fileBytes = 0;
  private hasNews = false;
  private isWriting = false;
  private cancelPause: (() => void) | null = null;
  private onClosed: (() => void) | null = null;

  /** Reads the file, and changes nothing. @throws Node's error */
  constructor(
    private readonly fs: FileSystem,
    directory: string,
    { directoryId, membership }: Pick<NodeMeta, 'directoryId' | 'membership'>,
  ) {
    this.path = `${directory}/${LOG_ENDS_FILE}`;
    this.ownerCrc = crc32(`1 ${directoryId} ${membership?.clusterId}`);
    if (!fs.existsSync(this.path)) return;
    const file = fs.openSync(this.path, { readOnly: true });
    try {
      this.fileBytes = file.sizeSync();
      const bytes = file.readSync(this.fileBytes, 0);
      for (let at = 0; at + RECORD_BYTES <= bytes.length; at += RECORD_BYTES) this.decode(bytes.subarray(at));
    } finally {
      file.closeSync();
    }
  }

  /** Begins to write the file. A node whose logs are not synced must not call this, since a power failure may shorten those. */
  startRecording(scheduler: Scheduler): void {
    this.scheduler = scheduler;
  }

  endOf(copy: CopyFolder): LogEnd | null {
    return this.ends.get(keyOf(copy))?.end ?? null;
  }

  /** Returns the witness with which the log of this copy is opened. */
  witnessOf({ group, name }: CopyFolder): EndWitness {
    const key = keyOf({ group, name });
    const note = (end: LogEnd): void => {
      const before = this.ends.get(key)?.end;
      if (end.term === 0 || (end.term === before?.term && end.vote === before.vote && end.offset <= before.offset))
        return;
      this.ends.set(key, { group, name, end });
      this.hasNews = true;
      this.advance();
    };
    return { end: this.endOf({ group, name }), note };
  }

  /** Forgets the other copies. The record of a folder that is only missing must stay, in case an older copy of it is put back. */
  keepOnly(isKept: (copy: CopyFolder) => boolean): void {
    for (const [key, copy] of this.ends) if (!isKept(copy)) this.ends.delete(key);
  }

  /** Writes the last ends. The logs must have been closed. */
  close(done: () => void): void {
    this.onClosed = done;
    this.cancelPause?.();
    this.cancelPause = null;
    this.advance();
  }

  private advance(): void {
    const { scheduler, onClosed } = this;
    if (this.isWriting || this.cancelPause !== null) return;
    if (scheduler !== null && this.hasNews) return this.write(scheduler);
    if (onClosed === null) return;
    this.file?.closeSync();
    this.file = this.scheduler = this.onClosed = null;
    onClosed();
  }

  private write(scheduler: Scheduler): void {
    this.hasNews = false;
    this.isWriting = true;
    const written = (error: Error | null): void => {
      this.isWriting = false;
      if (this.onClosed !== null) return this.advance();
      // The earlier records still hold, so a failure is only a reason to try again.
      this.hasNews ||= error !== null;
      this.cancelPause = scheduler.after(PAUSE_MS, () => {
        this.cancelPause = null;
        this.advance();
      });
    };
    try {
      this.file ??= this.open();
      this.file.write([this.encode()], 0, written);
    } catch (error) {
      if (error instanceof AssertionFailure) throw error;
      written(error as Error);
    }
  }

  private open(): DiskFile {
    const file = this.fs.openSync(this.path, { create: true, synced: true });
    try {
      this.fs.syncDirectorySync(dirname(this.path));
      return file;
    } catch (error) {
      file.closeSync();
      throw error;
    }
  }

  /** Zeros take the place of forgotten records, so the file never has to shrink. */
  private encode(): Buffer {
    this.fileBytes = Math.max(this.fileBytes, this.ends.size * RECORD_BYTES);
    const bytes = Buffer.alloc(this.fileBytes);
    let at = 0;
    for (const { group, name, end } of this.ends.values()) {
      writeU32(bytes, at, group);
      writeU32(bytes, at + 4, name);
      writeU32(bytes, at + 8, end.term);
      writeU32(bytes, at + 12, end.vote);
      writeU64(bytes, at + 16, end.offset);
      writeU32(bytes, at + CRC_AT, crc32(bytes.subarray(at, at + CRC_AT), this.ownerCrc));
      at += RECORD_BYTES;
    }
    return bytes;
  }

  private decode(record: Buffer): void {
    if (readU32(record, CRC_AT) !== crc32(record.subarray(0, CRC_AT), this.ownerCrc)) return;
    const copy = { group: asGroupId(readU32(record, 0)), name: asNodeId(readU32(record, 4)) };
    const end = {
      term: asTerm(readU32(record, 8)),
      vote: asNodeId(readU32(record, 12)),
      offset: asOffset(readU64(record, 16)),
    };
    this.ends.set(keyOf(copy), { ...copy, end });
  }
}

const keyOf = ({ group, name }: CopyFolder): string => `${group} ${name}`;
