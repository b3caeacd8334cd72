import { SeededRng, type Scheduler } from '#kernel';
import type { DiskCallback, DiskFile, FileSystem, OpenOptions } from './file-system.js';

export const RESERVE_FILE = 'reserve';
const POLL_EVERY_MS = 250;
const PIECE_BYTES = 1024 * 1024;
const LOW_BYTES = 20 * 1024 ** 3;
const LOW_PART = 0.2;
/** Thresholds of free space, as multiples of the reserve. */
const FULL_BELOW = 1.25;
const EMPTIED_FROM = 1.5;

export interface DiskReserveOptions {
  readonly fs: FileSystem;
  /** The data directory. */
  readonly directory: string;
  readonly scheduler: Scheduler;
  /** Size of the reserve. With 0, the disk never counts as full. */
  readonly reserveBytes?: number;
  /** No reserve file is written while more bytes than this are free: so much space does not fill up in a moment. */
  readonly keptBelowBytes?: number;
  /** Called when `isFull` or `isLow` has changed. */
  readonly onChange?: () => void;
}

/**
 * Reserves space for the writes needed to empty a full disk: the log of group 0, hard states, checkpoints, snapshots and the archive.
 *
 *     room left          │ reserve file │ free ──────────────────►
 *     becomes full       │              │ ¼ of the reserve          the file is removed, and no log but that of group 0 takes entries
 *     has room again     │              │ 1½ times the reserve      the file is written anew
 *
 * A write that fails for lack of space between two polls releases the reserve, too: see `fileSystem`.
 */
export class DiskReserve {
  /** While true, no log but that of group 0 accepts entries. */
  isFull = false;
  /** More than 80 % full, and less than 20 GiB free. */
  isLow = false;
  /** The file system by which everything in the data directory is written. */
  readonly fileSystem: FileSystem;
  private readonly path: string;
  private readonly reserveBytes: number;
  private readonly keptBelowBytes: number;
  private state: 'none' | 'written' | 'kept' = 'none';
  private cancelPoll: (() => void) | null = null;
  private closed = false;

  constructor(private readonly options: DiskReserveOptions) {
    const { fs, directory, reserveBytes = 128 * 1024 ** 2, keptBelowBytes = 4 * 1024 ** 3 } = options;
    this.reserveBytes = reserveBytes;
    this.keptBelowBytes = keptBelowBytes;
    this.path = `${directory}/${RESERVE_FILE}`;
    this.fileSystem = withReserve(fs, this);
    if (fs.existsSync(this.path)) this.state = 'kept';
    if (fs.existsSync(this.temporary)) fs.unlinkSync(this.temporary);
  }

  /** Polls the free space, now and periodically. */
  start(): void {
    if (this.reserveBytes > 0) this.poll();
  }

  /** Whether the reserve file holds space that `release` would free. */
  get isKept(): boolean {
    return this.state === 'kept';
  }

  private get temporary(): string {
    return `${this.path}.tmp`;
  }

  private readonly poll = (): void => {
    const { fs, directory, scheduler } = this.options;
    const { free, size } = fs.roomSync(directory);
    const isLow = free < LOW_BYTES && free < LOW_PART * size;
    if (isLow !== this.isLow) {
      this.isLow = isLow;
      this.options.onChange?.();
    }
    const room = free + (this.isKept ? this.reserveBytes : 0);
    if (!this.isFull && room < FULL_BELOW * this.reserveBytes) this.release();
    else if (this.isFull && room >= EMPTIED_FROM * this.reserveBytes) this.setFull(false);
    const canKeep = free < this.keptBelowBytes && free >= EMPTIED_FROM * this.reserveBytes;
    if (!this.isFull && this.state === 'none' && canKeep) this.write();
    this.cancelPoll = scheduler.after(POLL_EVERY_MS, this.poll);
  };

  private setFull(isFull: boolean): void {
    this.isFull = isFull;
    this.options.onChange?.();
  }

  /** Removes the reserve file and marks the disk as full. Returns whether that has freed space. */
  release(): boolean {
    const wasKept = this.isKept;
    if (wasKept) {
      this.state = 'none';
      // An operator may have removed the file to free space.
      if (this.options.fs.existsSync(this.path)) this.options.fs.unlinkSync(this.path);
    }
    if (!this.isFull && this.reserveBytes > 0) this.setFull(true);
    return wasKept;
  }

  /** Writes the reserve file, with random bytes that no file system can compress. */
  private write(): void {
    const { fs, directory } = this.options;
    const rng = new SeededRng(1);
    const piece = Buffer.alloc(Math.min(PIECE_BYTES, this.reserveBytes));
    for (let at = 0; at + 4 <= piece.length; at += 4) piece.writeUInt32LE(rng.nextU32(), at);
    this.state = 'written';
    let file: DiskFile;
    const end = (error: Error | null): void => {
      file.closeSync();
      try {
        if (error === null && !this.closed && !this.isFull) {
          fs.renameSync(this.temporary, this.path);
          fs.syncDirectorySync(directory);
          this.state = 'kept';
          return;
        }
        fs.unlinkSync(this.temporary);
      } catch {
        // The next start removes the temporary file.
      }
      this.state = 'none';
    };
    const next = (position: number): void => {
      if (this.closed || this.isFull) end(null);
      else if (position >= this.reserveBytes) file.sync(end);
      else file.write([piece], position, (error) => (error === null ? next(position + piece.length) : end(error)));
    };
    try {
      file = fs.openSync(this.temporary, { create: true });
    } catch {
      this.state = 'none';
      return;
    }
    next(0);
  }

  close(): void {
    this.closed = true;
    this.cancelPoll?.();
  }
}

export const isNoSpace = (error: unknown): boolean => {
  const { code } = error as NodeJS.ErrnoException;
  return code === 'ENOSPC' || code === 'EDQUOT';
};

/** Wraps a file system so that an operation that finds no space releases the reserve and is retried. Preallocation is exempt. */
const withReserve = (fs: FileSystem, reserve: DiskReserve): FileSystem => {
  const retrying = <T>(step: () => T): T => {
    try {
      return step();
    } catch (error) {
      if (!isNoSpace(error) || !reserve.release()) throw error;
      return step();
    }
  };
  const retryingWrite = (step: (done: DiskCallback) => void, done: DiskCallback): void => {
    // A poll or another write may release the reserve between this write's failure and its callback.
    const wasKept = reserve.isKept;
    step((error) => {
      if (error !== null && isNoSpace(error) && (reserve.release() || wasKept)) step(done);
      else done(error);
    });
  };
  const wrapped = (file: DiskFile, { readOnly, preallocates }: OpenOptions): DiskFile =>
    readOnly || preallocates
      ? file
      : {
          path: file.path,
          write: (buffers, position, done) => retryingWrite((end) => file.write(buffers, position, end), done),
          read: (length, position, done) => file.read(length, position, done),
          readInto: (memory, position, done) => file.readInto(memory, position, done),
          // A sync that fails drops its pages from the page cache, and a second one would succeed without them.
          sync: (done) => file.sync(done),
          readSync: (length, position) => file.readSync(length, position),
          writeSync: (bytes, position) => retrying(() => file.writeSync(bytes, position)),
          syncSync: () => file.syncSync(),
          truncateSync: (length) => file.truncateSync(length),
          sizeSync: () => file.sizeSync(),
          closeSync: () => file.closeSync(),
        };
  return {
    openSync: (path, options) =>
      wrapped(
        retrying(() => fs.openSync(path, options)),
        options,
      ),
    existsSync: (path) => fs.existsSync(path),
    mkdirSync: (path) => retrying(() => fs.mkdirSync(path)),
    readdirSync: (path) => fs.readdirSync(path),
    renameSync: (from, to) => retrying(() => fs.renameSync(from, to)),
    rmdirSync: (path) => fs.rmdirSync(path),
    unlinkSync: (path) => fs.unlinkSync(path),
    unlink: (path, done) => fs.unlink(path, done),
    syncDirectorySync: (path) => fs.syncDirectorySync(path),
    roomSync: (path) => fs.roomSync(path),
    lockSync: (path) => fs.lockSync(path),
    staging: () => fs.staging?.() ?? null,
  };
};
