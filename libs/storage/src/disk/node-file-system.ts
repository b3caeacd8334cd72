import {
  closeSync,
  constants,
  existsSync,
  fdatasync,
  fdatasyncSync,
  fstatSync,
  fsyncSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  read,
  readSync,
  readdirSync,
  renameSync,
  rmdirSync,
  statfsSync,
  unlink,
  unlinkSync,
  write,
  writeSync,
  writev,
} from 'node:fs';
import { lockDirectorySync } from './directory-lock.js';
import { withDescriptor } from './file-shortage.js';
import type { DiskCallback, DiskFile, FileSystem, OpenOptions } from './file-system.js';
import { DIRECT_BLOCK_BYTES, StagingMemory, pageAlignedMemory } from './aligned-buffers.js';

/**
 * The real disk, through node:fs. Asynchronous calls run on libuv's pool, so UV_THREADPOOL_SIZE files are written at once. Syncing on the
 * event loop would save 5 % of a write's latency, but make everything else wait for the disk. A folder is synced through a read-only handle.
 * Windows has no such sync, so the durability of a rename is left to the system there.
 */
class NodeFile implements DiskFile {
  constructor(
    readonly path: string,
    private readonly fd: number,
    /** A short write resumes at a multiple of this. */
    private readonly blockBytes: number,
  ) {}

  write(buffers: readonly Uint8Array[], position: number, done: DiskCallback): void {
    let length = 0;
    for (const buffer of buffers) length += buffer.length;
    const written = (error: NodeJS.ErrnoException | null, count: number): void => {
      if (error) done(error);
      else if (count === length) done(null);
      else {
        const whole = count - (count % this.blockBytes);
        if (whole === 0) done(nothingWritten(this.path));
        else this.write(after(buffers, whole), position + whole, done);
      }
    };
    if (buffers.length === 1) write(this.fd, buffers[0], 0, length, position, written);
    else writev(this.fd, buffers, position, written);
  }

  read(length: number, position: number, done: (error: Error | null, bytes: Buffer) => void): void {
    const bytes = Buffer.allocUnsafe(length);
    read(this.fd, bytes, 0, length, position, (error, count) => {
      done(error, count === length ? bytes : bytes.subarray(0, Math.max(count, 0)));
    });
  }

  readInto(memory: Buffer, position: number, done: (error: Error | null, count: number) => void): void {
    read(this.fd, memory, 0, memory.length, position, done);
  }

  sync(done: DiskCallback): void {
    fdatasync(this.fd, done);
  }

  readSync(length: number, position: number): Buffer {
    const bytes = Buffer.allocUnsafe(length);
    let filled = 0;
    while (filled < length) {
      const count = readSync(this.fd, bytes, filled, length - filled, position + filled);
      if (count === 0) break;
      filled += count;
    }
    return filled === length ? bytes : bytes.subarray(0, filled);
  }

  writeSync(bytes: Uint8Array, position: number): void {
    for (let done = 0; done < bytes.length;) {
      const count = writeSync(this.fd, bytes, done, bytes.length - done, position + done);
      if (count === 0) throw nothingWritten(this.path);
      done += count;
    }
  }

  syncSync(): void {
    fdatasyncSync(this.fd);
  }

  truncateSync(length: number): void {
    ftruncateSync(this.fd, length);
  }

  sizeSync(): number {
    return fstatSync(this.fd).size;
  }

  closeSync(): void {
    closeSync(this.fd);
  }
}

const nothingWritten = (path: string): Error =>
  Object.assign(new Error(`nothing was written to ${path}`), { code: 'EIO' });

/** Returns the buffers without the bytes that a short write has written. */
const after = (buffers: readonly Uint8Array[], count: number): Uint8Array[] => {
  const rest: Uint8Array[] = [];
  let skip = count;
  for (const buffer of buffers) {
    if (skip >= buffer.length) skip -= buffer.length;
    else {
      rest.push(skip === 0 ? buffer : buffer.subarray(skip));
      skip = 0;
    }
  }
  return rest;
};

const flagsOf = ({ synced, create, exclusive, readOnly }: OpenOptions): number =>
  (readOnly ? constants.O_RDONLY : constants.O_RDWR) |
  (synced ? (constants.O_DSYNC ?? constants.O_SYNC ?? 0) : 0) |
  (create ? constants.O_CREAT : 0) |
  (create && exclusive ? constants.O_EXCL : 0);

const openNodeFileSync = (path: string, options: OpenOptions): DiskFile => {
  if (!options.direct) return new NodeFile(path, openSync(path, flagsOf(options), FILE_MODE), 1);
  const flag = constants.O_DIRECT ?? 0;
  if (flag === 0) throw Object.assign(new Error('no direct writes on this platform'), { code: 'EINVAL' });
  return new NodeFile(path, openSync(path, flagsOf(options) | flag, FILE_MODE), DIRECT_BLOCK_BYTES);
};

/** Allocated on first use; null if direct I/O or aligned memory is not available. */
let staging: StagingMemory | null | undefined;

const processStaging = (): StagingMemory | null => {
  if (staging === undefined) {
    try {
      staging = constants.O_DIRECT ? new StagingMemory(pageAlignedMemory) : null;
    } catch {
      staging = null;
    }
  }
  return staging;
};

const FILE_MODE = 0o640;
const DIRECTORY_MODE = 0o750;

export const nodeFileSystem: FileSystem = {
  openSync: (path, options) => withDescriptor(() => openNodeFileSync(path, options)),
  existsSync,
  mkdirSync: (path) => {
    mkdirSync(path, { mode: DIRECTORY_MODE });
  },
  readdirSync: (path) => withDescriptor(() => readdirSync(path)).sort(),
  renameSync,
  rmdirSync,
  unlinkSync,
  unlink,
  syncDirectorySync: (path) => {
    if (process.platform === 'win32') return;
    const fd = withDescriptor(() => openSync(path, constants.O_RDONLY));
    try {
      fsyncSync(fd);
    } finally {
      closeSync(fd);
    }
  },
  roomSync: (path) => {
    const { bavail, blocks, bsize } = statfsSync(path);
    return { free: bavail * bsize, size: blocks * bsize };
  },
  lockSync: lockDirectorySync,
  staging: processStaging,
};

/**
 * Wraps a file system so that it does not sync: `durability: os`. Writes survive a crash of the process, but a power failure may lose
 * acknowledged ones.
 */
export const unsyncedFileSystem = (fs: FileSystem): FileSystem => ({
  openSync: (path, options) => withoutSync(fs.openSync(path, { ...options, synced: false })),
  existsSync: (path) => fs.existsSync(path),
  mkdirSync: (path) => fs.mkdirSync(path),
  readdirSync: (path) => fs.readdirSync(path),
  renameSync: (from, to) => fs.renameSync(from, to),
  rmdirSync: (path) => fs.rmdirSync(path),
  unlinkSync: (path) => fs.unlinkSync(path),
  unlink: (path, done) => fs.unlink(path, done),
  syncDirectorySync: () => undefined,
  roomSync: (path) => fs.roomSync(path),
  lockSync: (path) => fs.lockSync(path),
});

const withoutSync = (file: DiskFile): DiskFile => ({
  path: file.path,
  write: (buffers, position, done) => file.write(buffers, position, done),
  read: (length, position, done) => file.read(length, position, done),
  readInto: (memory, position, done) => file.readInto(memory, position, done),
  // The callback is asynchronous, as after a real sync: callers may rely on that.
  sync: (done) => file.read(0, 0, () => done(null)),
  readSync: (length, position) => file.readSync(length, position),
  writeSync: (bytes, position) => file.writeSync(bytes, position),
  syncSync: () => undefined,
  truncateSync: (length) => file.truncateSync(length),
  sizeSync: () => file.sizeSync(),
  closeSync: () => file.closeSync(),
});
