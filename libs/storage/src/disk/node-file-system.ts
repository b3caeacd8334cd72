import { lockDirectorySync } from './directory-lock.js';
import { withDescriptor } from './file-shortage.js';
import type { DiskCallback, DiskFile, FileSystem, OpenOptions } from './file-system.js';
import { isMissing } from './folders.js';
import { DIRECT_BLOCK_BYTES, StagingMemory, pageAlignedMemory } from './aligned-buffers.js';
import { systemCalls, type SystemCalls } from './system-calls.js';
import { windowsFileSystem } from './windows-file-system.js';

/**
 * The real disk, through node:fs. Asynchronous calls run on libuv's pool, so UV_THREADPOOL_SIZE files are written at once. Syncing on the
 * event loop would save 5 % of a write's latency, but make everything else wait for the disk.
 */
class NodeFile implements DiskFile {
  constructor(
    private readonly fs: SystemCalls['fs'],
    readonly path: string,
    private readonly fd: number,
    /** A short write resumes at a multiple of this. */
    private readonly blockBytes: number,
    private readonly syncsAfterWrite: boolean,
  ) {}

  write(buffers: readonly Uint8Array[], position: number, done: DiskCallback): void {
    let length = 0;
    for (const buffer of buffers) length += buffer.length;
    const written = (error: NodeJS.ErrnoException | null, count: number): void => {
      if (error) done(naming(this.path, error));
      else if (count < length) {
        const whole = count - (count % this.blockBytes);
        if (whole === 0) done(nothingWritten(this.path));
        else this.write(after(buffers, whole), position + whole, done);
      } else if (this.syncsAfterWrite) this.sync(done);
      else done(null);
    };
    if (buffers.length === 1) this.fs.write(this.fd, buffers[0], 0, length, position, written);
    else this.fs.writev(this.fd, buffers, position, written);
  }

  read(length: number, position: number, done: (error: Error | null, bytes: Buffer) => void): void {
    let bytes: Buffer;
    try {
      bytes = Buffer.allocUnsafe(length);
    } catch (error) {
      // Callers count their reads in flight, so a lack of memory must reach the callback like any other error.
      return void setImmediate(done, error as Error, NO_BYTES);
    }
    this.fs.read(this.fd, bytes, 0, length, position, (error, count) => {
      done(error && naming(this.path, error), count === length ? bytes : bytes.subarray(0, Math.max(count, 0)));
    });
  }

  readInto(memory: Buffer, position: number, done: (error: Error | null, count: number) => void): void {
    this.fs.read(this.fd, memory, 0, memory.length, position, (error, count) =>
      done(error && naming(this.path, error), count),
    );
  }

  sync(done: DiskCallback): void {
    this.fs.fdatasync(this.fd, (error) => done(error && naming(this.path, error)));
  }

  readSync(length: number, position: number): Buffer {
    const bytes = Buffer.allocUnsafe(length);
    let filled = 0;
    while (filled < length) {
      const count = onFile(this.path, () =>
        this.fs.readSync(this.fd, bytes, filled, length - filled, position + filled),
      );
      if (count === 0) break;
      filled += count;
    }
    return filled === length ? bytes : bytes.subarray(0, filled);
  }

  writeSync(bytes: Uint8Array, position: number): void {
    for (let done = 0; done < bytes.length;) {
      const count = onFile(this.path, () =>
        this.fs.writeSync(this.fd, bytes, done, bytes.length - done, position + done),
      );
      if (count === 0) throw nothingWritten(this.path);
      done += count;
    }
    if (this.syncsAfterWrite) this.syncSync();
  }

  syncSync(): void {
    onFile(this.path, () => this.fs.fdatasyncSync(this.fd));
  }

  truncateSync(length: number): void {
    onFile(this.path, () => this.fs.ftruncateSync(this.fd, length));
  }

  sizeSync(): number {
    return onFile(this.path, () => this.fs.fstatSync(this.fd)).size;
  }

  closeSync(): void {
    this.fs.closeSync(this.fd);
  }
}

const NO_BYTES = Buffer.alloc(0);

/** Node does not name the file in the error of a call on a descriptor. This adds it in the form that Node's other errors have. */
const naming = (path: string, error: Error): Error =>
  Object.assign(error, { path, message: `${error.message} '${path}'` });

const onFile = <Result>(path: string, call: () => Result): Result => {
  try {
    return call();
  } catch (error) {
    throw naming(path, error as Error);
  }
};

const nothingWritten = (path: string): Error =>
  Object.assign(new Error(`nothing was written to ${path}`), { code: 'EIO', path });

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

const openNodeFileSync = ({ fs, platform }: SystemCalls, path: string, options: OpenOptions): DiskFile => {
  const { synced = false, create, exclusive, readOnly, direct } = options;
  const { constants } = fs;
  if (direct && !constants.O_DIRECT)
    throw Object.assign(new Error('no direct writes on this platform'), { code: 'EINVAL' });
  // Node has no O_DSYNC on Windows, and that of macOS leaves the data in the drive's cache. libuv's fdatasync flushes it on both.
  const syncsAfterWrite = synced && platform !== 'linux';
  const flags =
    (readOnly ? constants.O_RDONLY : constants.O_RDWR) |
    (synced && !syncsAfterWrite ? constants.O_DSYNC : 0) |
    (create ? constants.O_CREAT : 0) |
    (create && exclusive ? constants.O_EXCL : 0) |
    (direct ? constants.O_DIRECT : 0);
  return new NodeFile(fs, path, fs.openSync(path, flags, FILE_MODE), direct ? DIRECT_BLOCK_BYTES : 1, syncsAfterWrite);
};

/** Allocated on first use; null if aligned memory is not available. */
let staging: StagingMemory | null | undefined;

const processStaging = (): StagingMemory | null => {
  if (staging === undefined) {
    try {
      staging = new StagingMemory(pageAlignedMemory);
    } catch {
      staging = null;
    }
  }
  return staging;
};

const FILE_MODE = 0o640;
const DIRECTORY_MODE = 0o750;

export const fileSystemOf = (system: SystemCalls): FileSystem => {
  const { fs } = system;
  const { O_DIRECT, O_RDONLY, O_RDWR } = fs.constants;
  const isWindows = system.platform === 'win32';
  const disk: FileSystem = {
    openSync: (path, options) => withDescriptor(() => openNodeFileSync(system, path, options)),
    existsSync: (path) => {
      try {
        return fs.statSync(path, { throwIfNoEntry: false }) !== undefined;
      } catch (error) {
        if (isMissing(error)) return false;
        throw error;
      }
    },
    mkdirSync: (path) => {
      fs.mkdirSync(path, { mode: DIRECTORY_MODE });
    },
    readdirSync: (path) => withDescriptor(() => fs.readdirSync(path)).sort(),
    renameSync: fs.renameSync,
    rmdirSync: fs.rmdirSync,
    unlinkSync: fs.unlinkSync,
    unlink: fs.unlink,
    syncDirectorySync: (path) => {
      // Windows syncs only a writable handle, and the other systems open no folder for writing.
      const fd = withDescriptor(() => fs.openSync(path, isWindows ? O_RDWR : O_RDONLY));
      try {
        onFile(path, () => fs.fsyncSync(fd));
      } finally {
        fs.closeSync(fd);
      }
    },
    roomSync: (path) => {
      const { bavail, blocks, bsize } = fs.statfsSync(path);
      return { free: bavail * bsize, size: blocks * bsize };
    },
    lockSync: lockDirectorySync,
    staging: O_DIRECT ? processStaging : () => null,
  };
  return isWindows ? windowsFileSystem(disk, system) : disk;
};

export const nodeFileSystem: FileSystem = fileSystemOf(systemCalls);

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
