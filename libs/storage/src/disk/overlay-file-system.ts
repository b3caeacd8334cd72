import { systemScheduler, type Scheduler } from '#kernel';
import type { DiskFile, FileSystem, OpenOptions } from './file-system.js';

interface Written {
  readonly position: number;
  readonly bytes: Buffer;
}

/** A file as it would be after what was written to it. */
class OverlayFile implements DiskFile {
  private writes: Written[] = [];
  private size: number;
  /** The length up to which the underlying file's bytes are still valid. */
  private kept: number;

  constructor(
    readonly path: string,
    private readonly underlying: FileSystem | null,
    private readonly scheduler: Scheduler,
  ) {
    this.kept = this.size = this.readUnderlying((file) => file.sizeSync()) ?? 0;
  }

  private readUnderlying<T>(read: (file: DiskFile) => T): T | null {
    if (this.underlying === null) return null;
    const file = this.underlying.openSync(this.path, { readOnly: true });
    try {
      return read(file);
    } finally {
      file.closeSync();
    }
  }

  readSync(length: number, position: number): Buffer {
    const bytes = Buffer.alloc(Math.max(0, Math.min(length, this.size - position)));
    const kept = Math.min(bytes.length, this.kept - position);
    if (kept > 0) this.readUnderlying((file) => file.readSync(kept, position).copy(bytes));
    for (const { position: at, bytes: written } of this.writes) {
      const from = Math.max(0, position - at);
      if (at - position < bytes.length && from < written.length) written.copy(bytes, Math.max(0, at - position), from);
    }
    return bytes;
  }

  writeSync(bytes: Uint8Array, position: number): void {
    this.writes.push({ position, bytes: Buffer.from(bytes) });
    this.size = Math.max(this.size, position + bytes.length);
  }

  truncateSync(length: number): void {
    this.kept = Math.min(this.kept, length);
    this.writes = this.writes
      .filter(({ position }) => position < length)
      .map(({ position, bytes }) => ({ position, bytes: bytes.subarray(0, length - position) }));
    this.size = length;
  }

  sizeSync(): number {
    return this.size;
  }

  syncSync(): void {}

  closeSync(): void {}

  write: DiskFile['write'] = (buffers, position, done) => {
    this.writeSync(Buffer.concat(buffers), position);
    this.scheduler.defer(() => done(null));
  };

  read: DiskFile['read'] = (length, position, done) => {
    const bytes = this.readSync(length, position);
    this.scheduler.defer(() => done(null, bytes));
  };

  readInto: DiskFile['readInto'] = (memory, position, done) => {
    const count = this.readSync(memory.length, position).copy(memory);
    this.scheduler.defer(() => done(null, count));
  };

  sync: DiskFile['sync'] = (done) => {
    this.scheduler.defer(() => done(null));
  };
}

/** An overlay that shows another file system's files and keeps all changes in memory, for a dry run of recovery. */
export class OverlayFileSystem implements FileSystem {
  /** Files that were opened for writing, by path; null: removed. */
  private readonly files = new Map<string, OverlayFile | null>();

  constructor(
    private readonly underlying: FileSystem,
    private readonly scheduler: Scheduler = systemScheduler,
  ) {}

  openSync(path: string, options: OpenOptions): DiskFile {
    const known = this.files.get(path);
    if (known) return known;
    const exists = this.existsSync(path);
    if (exists && options.readOnly) return this.underlying.openSync(path, options);
    if (!exists && !options.create) throw Object.assign(new Error(`ENOENT: ${path}`), { code: 'ENOENT' });
    const file = new OverlayFile(path, exists ? this.underlying : null, this.scheduler);
    this.files.set(path, file);
    return file;
  }

  existsSync(path: string): boolean {
    const known = this.files.get(path);
    return known === undefined ? this.underlying.existsSync(path) : known !== null;
  }

  readdirSync(path: string): string[] {
    const added = [...this.files.keys()].filter((file) => file.startsWith(`${path}/`));
    const names = new Set([...this.underlying.readdirSync(path), ...added.map((file) => file.slice(path.length + 1))]);
    return [...names].filter((name) => this.existsSync(`${path}/${name}`)).sort();
  }

  renameSync(from: string, to: string): void {
    this.files.set(to, this.openSync(from, {}) as OverlayFile).set(from, null);
  }

  unlinkSync(path: string): void {
    this.files.set(path, null);
  }

  unlink: FileSystem['unlink'] = (path, done) => {
    this.unlinkSync(path);
    this.scheduler.defer(() => done(null));
  };

  /** The overlay keeps no folders: they exist implicitly, and an empty one has no effect. */
  mkdirSync(): void {}

  rmdirSync(): void {}

  syncDirectorySync(): void {}

  roomSync(path: string): ReturnType<FileSystem['roomSync']> {
    return this.underlying.roomSync(path);
  }

  lockSync(path: string): ReturnType<FileSystem['lockSync']> {
    return this.underlying.lockSync(path);
  }
}
