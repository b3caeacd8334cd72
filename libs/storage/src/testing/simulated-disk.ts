import { TidelineError, assert, randomBelow, randomChance, type Rng, type Room, type Scheduler } from '#kernel';
import type { DiskCallback, DiskFile, FileSystem, OpenOptions } from '../disk/file-system.js';
import { DIRECT_BLOCK_BYTES, StagingMemory } from '../disk/aligned-buffers.js';
import { SECTOR_BYTES } from '../segment/format.js';
import { diskError, folderOf } from './memory-file-system.js';
import { Inode, PAGE, ZERO_PAGE, type Write } from './simulated-inode.js';
import { takeWindowsPaths } from './windows-paths.js';

/**
 * A disk with a page cache, for simulation. Every file has two images: what programs see, and what survives a crash. A write changes the
 * first; a sync (or a write through a `synced` handle) brings the second up to date. Names have two images, too: creating, renaming and
 * unlinking survive a crash only after the folder was synced.
 *
 * `crash()` is a power failure: what was not synced, including writes in flight, survives by chance, sector by sector; unsynced changes of
 * names survive up to some point in their order, as a journal would have it; a truncation that was not synced may or may not have happened.
 * All handles are dead, callbacks of what was in flight never come, locks are gone. `stop()` is the end of the process alone: nothing is
 * lost.
 *
 * Errors, latencies and stalls come from `faults`, at rates drawn from the rng; what corrupts bytes at rest (`flipBit`, `restoreStalePage`,
 * `misdirect`, `cutShort`, `zero`) is called by the test. Deterministic: same rng, same scheduler, same calls, same disk.
 */
export interface DiskFaults {
  latencyMsMin: number;
  latencyMsMax: number;
  /** Chances per operation, 0 … 1. */
  writeErrorRate: number;
  syncErrorRate: number;
  readErrorRate: number;
  stallRate: number;
  stallMs: number;
  /** A crash tears writes at multiples of this, which is never less than a sector. */
  tearBytes: 512 | 4096;
  /** Bytes the disk holds. A write beyond it stores the whole sectors that fit, and fails with ENOSPC. */
  capacityBytes: number;
  /** Writes past the page cache; a file system may refuse them when the file is opened or when it is written. */
  directWrites: 'done' | 'refused-at-open' | 'refused-at-write';
}

/** The buffers are so small that writes are split and logs wait for each other. */
const STAGING = { smallBytes: 4096, small: 1, largeBytes: 8192, large: 1, zeroBytes: 8192 };

export const NO_FAULTS: DiskFaults = {
  latencyMsMin: 0,
  latencyMsMax: 0,
  writeErrorRate: 0,
  syncErrorRate: 0,
  readErrorRate: 0,
  stallRate: 0,
  stallMs: 0,
  tearBytes: 512,
  capacityBytes: Number.MAX_SAFE_INTEGER,
  directWrites: 'done',
};

/** Thrown by any operation on a disk that is down, and by the operation during which it goes down. */
export class DiskDown extends Error {
  constructor() {
    super('the simulated machine is down');
    this.name = 'DiskDown';
  }
}

export interface DiskSnapshot {
  readonly names: ReadonlyMap<string, Inode>;
  readonly directories: ReadonlySet<string>;
}

const copiesOf = (names: ReadonlyMap<string, Inode>): Map<string, Inode> =>
  new Map([...names].map(([path, inode]) => [path, inode.copy()]));

type NameChange = { readonly folder: string; readonly apply: (names: Map<string, Inode>) => void };

export class SimulatedDisk implements FileSystem {
  readonly faults: DiskFaults;
  /** Handles opened since the last start and not yet closed. */
  openFiles = 0;
  /** Operations that changed something so far. */
  operations = 0;
  /** The machine goes down in the middle of the operation with this number. */
  crashAtOperation: number | null = null;
  /** While this is set, it is asked before a file is opened for reading or is read, a folder is listed, or a path is looked up. */
  readErrorOf: ((path: string, call: 'open' | 'read' | 'list' | 'stat') => Error | null) | null = null;
  /** The number of errors that `readErrorOf` has given. */
  refusedReads = 0;

  private names = new Map<string, Inode>();
  private durableNames = new Map<string, Inode>();
  private changes: NameChange[] = [];
  private readonly directories = new Set<string>(['', '/']);
  private readonly locks = new Set<string>();
  /** Rises with every crash or stop, which invalidates all earlier handles and callbacks. */
  private life = 1;
  /** Buffers lent since the last start; those from before a crash never come back. */
  private lent = new StagingMemory((bytes) => new ArrayBuffer(bytes), STAGING);
  private down = false;
  private readonly failNext: { write: string[]; sync: string[]; read: string[] } = { write: [], sync: [], read: [] };

  constructor(
    private readonly scheduler: Scheduler,
    private readonly rng: Rng,
    faults: Partial<DiskFaults> = {},
  ) {
    this.faults = { ...NO_FAULTS, ...faults };
  }

  /* ---- the machine ---- */

  get isDown(): boolean {
    return this.down;
  }

  /** Power failure; the disk is down until `restart()`. */
  crash(): void {
    this.halt();
    // A journal keeps changes of names in order, so some prefix of them survives.
    const survived = randomBelow(this.rng, this.changes.length + 1);
    for (const change of this.changes.slice(0, survived)) change.apply(this.durableNames);
    this.changes = [];
    this.names = new Map(this.durableNames);
    for (const inode of new Set(this.names.values())) inode.crash(this.rng, this.faults.tearBytes);
  }

  /** Ends the process but not the machine: completed writes survive, and writes in flight may. */
  stop(): void {
    this.halt();
    for (const inode of this.names.values()) {
      for (const write of inode.inFlight) if (randomChance(this.rng, 0.5)) inode.write(write);
      inode.inFlight.clear();
    }
  }

  private halt(): void {
    this.life++;
    this.lent = new StagingMemory((bytes) => new ArrayBuffer(bytes), STAGING);
    this.openFiles = 0;
    this.down = true;
    this.locks.clear();
    this.crashAtOperation = null;
  }

  restart(): void {
    assert(this.down, 'only what is down is restarted');
    this.down = false;
  }

  /** Replaces the disk with an empty one. */
  replace(): void {
    this.halt();
    this.names.clear();
    this.durableNames.clear();
    this.changes = [];
    for (const path of this.directories) if (path !== '' && path !== '/') this.directories.delete(path);
  }

  /** Copies the disk's durable contents. The machine must be down. */
  snapshot(): DiskSnapshot {
    assert(this.down, 'what was not synced is not settled before a crash');
    return { names: copiesOf(this.durableNames), directories: new Set(this.directories) };
  }

  /** Restores a snapshot. */
  putBack({ names, directories }: DiskSnapshot): void {
    this.replace();
    this.durableNames = copiesOf(names);
    this.names = new Map(this.durableNames);
    for (const path of directories) this.directories.add(path);
  }

  /* ---- faults at rest, on both images ---- */

  failNextWrite(code: string): void {
    this.failNext.write.push(code);
  }

  failNextSync(code: string): void {
    this.failNext.sync.push(code);
  }

  failNextRead(code: string): void {
    this.failNext.read.push(code);
  }

  private refusalOf(path: string, call: 'open' | 'read' | 'list' | 'stat'): Error | null {
    const error = this.readErrorOf?.(path, call) ?? null;
    if (error !== null) this.refusedReads++;
    return error;
  }

  /** Cancels the failures that `failNext…` has scheduled, and those of `readErrorOf`. */
  forgetFailures(): void {
    this.readErrorOf = null;
    for (const codes of Object.values(this.failNext)) codes.length = 0;
  }

  flipBit(path: string, position: number, bit: number): void {
    this.alter(path, position, 1, (bytes) => {
      bytes[0] ^= 1 << bit;
    });
  }

  zero(path: string, position: number, length: number): void {
    this.alter(path, position, length, (bytes) => bytes.fill(0));
  }

  /** Copies bytes from one place to another, like a write to the wrong address. */
  misdirect(from: { path: string; position: number }, to: { path: string; position: number }, length: number): void {
    const bytes = this.inode(from.path).read(length, from.position);
    this.alter(to.path, to.position, bytes.length, (target) => target.set(bytes));
  }

  /** A 4 KiB page reads as it was before its last change, as if that write had been lost. Returns false when it never changed. */
  restoreStalePage(path: string, number: number): boolean {
    const inode = this.inode(path);
    const former = inode.former.get(number) ?? (inode.durable.has(number) ? ZERO_PAGE : null);
    if (!former) return false;
    inode.dirty.delete(number);
    inode.durable.set(number, Buffer.from(former));
    return true;
  }

  /** Truncates the file durably. */
  cutShort(path: string, length: number): void {
    const inode = this.inode(path);
    inode.truncate(length);
    inode.sync();
  }

  /** Removes the file durably. */
  lose(path: string): void {
    this.inode(path);
    this.names.delete(path);
    this.durableNames.delete(path);
  }

  private alter(path: string, position: number, length: number, change: (bytes: Buffer) => void): void {
    const inode = this.inode(path);
    const { size } = inode;
    assert(position + length <= size, `${path} has ${size} bytes`);
    const bytes = inode.read(length, position);
    change(bytes);
    inode.write({ pieces: [bytes], position });
    inode.syncRange(position, position + length);
  }

  private inode(path: string): Inode {
    const inode = this.names.get(path);
    if (!inode) throw diskError('ENOENT', path);
    return inode;
  }

  /* ---- what checkers look at ---- */

  /** Returns the bytes that a crash right now is sure to leave of the file; null when its name is not durable. */
  durableBytes(path: string): Buffer | null {
    const inode = this.durableNames.get(path);
    if (!inode) return null;
    const bytes = Buffer.alloc(inode.durableSize);
    for (const [number, page] of inode.durable) {
      if (number * PAGE < bytes.length)
        page.copy(bytes, number * PAGE, 0, Math.min(PAGE, bytes.length - number * PAGE));
    }
    return bytes;
  }

  /** Returns the file as programs see it. */
  contents(path: string): Buffer {
    const inode = this.inode(path);
    return inode.read(inode.size, 0);
  }

  /** Overwrites the file with bytes of the same length, on both images. */
  overwrite(path: string, bytes: Buffer): void {
    this.alter(path, 0, bytes.length, (target) => target.set(bytes));
  }

  /** Paths of all files with this suffix, sorted. */
  files(suffix = ''): string[] {
    return [...this.names.keys()].filter((path) => path.endsWith(suffix)).sort();
  }

  get usedBytes(): number {
    let bytes = 0;
    for (const inode of this.names.values()) bytes += inode.size;
    return bytes;
  }

  /* ---- FileSystem ---- */

  /** Counts an operation; returns true when the machine goes down in the middle of it (the caller then leaves it half done). */
  private counts(): boolean {
    if (this.down) throw new DiskDown();
    this.operations++;
    return this.crashAtOperation !== null && this.operations >= this.crashAtOperation;
  }

  private goDown(): never {
    this.crash();
    throw new DiskDown();
  }

  private latency(): number {
    const { latencyMsMin, latencyMsMax, stallRate, stallMs } = this.faults;
    const spread = latencyMsMax - latencyMsMin;
    const usual = latencyMsMin + (spread > 0 ? (randomBelow(this.rng, 1000) / 1000) * spread : 0);
    return stallRate > 0 && randomChance(this.rng, stallRate) ? usual + stallMs : usual;
  }

  private later(task: () => void): void {
    const { life } = this;
    const delay = this.latency();
    const run = (): void => {
      if (this.life === life) task();
    };
    if (delay > 0) this.scheduler.after(delay, run);
    else this.scheduler.defer(run);
  }

  private drawError(kind: 'write' | 'sync' | 'read', path: string): Error | null {
    const refusal = kind === 'read' ? this.refusalOf(path, kind) : null;
    if (refusal !== null) return refusal;
    const rate = {
      write: this.faults.writeErrorRate,
      sync: this.faults.syncErrorRate,
      read: this.faults.readErrorRate,
    }[kind];
    const code = this.failNext[kind].shift() ?? (rate > 0 && randomChance(this.rng, rate) ? 'EIO' : undefined);
    return code === undefined ? null : diskError(code, `${kind} of ${path}`);
  }

  /** How much of a write there is room for. */
  private room(inode: Inode, { pieces, position }: Write): { fits: Write; error: Error | null } {
    const length = pieces.reduce((sum, piece) => sum + piece.length, 0);
    const grows = position + length - inode.size;
    const { capacityBytes } = this.faults;
    const free = capacityBytes === Number.MAX_SAFE_INTEGER ? capacityBytes : capacityBytes - this.usedBytes;
    if (grows <= 0 || grows <= free) return { fits: { pieces, position }, error: null };
    // A file system gives out whole sectors at least, so a short write never ends inside a sector that it has added.
    const roomEnd = inode.size + Math.max(0, free);
    const end = Math.max(inode.size, roomEnd - (roomEnd % SECTOR_BYTES));
    const fitting = Buffer.concat(pieces).subarray(0, Math.max(0, end - position));
    return { fits: { pieces: [fitting], position }, error: diskError('ENOSPC', 'no space left on the simulated disk') };
  }

  openSync(path: string, options: OpenOptions): DiskFile {
    if (this.down) throw new DiskDown();
    const { directWrites } = this.faults;
    if (options.direct && directWrites === 'refused-at-open') throw diskError('EINVAL', `no direct writes of ${path}`);
    const refusal = options.readOnly ? this.refusalOf(path, 'open') : null;
    if (refusal !== null) throw refusal;
    let inode = this.names.get(path);
    if (inode && options.create && options.exclusive) throw diskError('EEXIST', path);
    if (!inode) {
      if (!options.create || !this.directories.has(folderOf(path))) throw diskError('ENOENT', path);
      if (this.counts()) this.goDown();
      inode = new Inode();
      const created = inode;
      this.change(path, (names) => names.set(path, created));
    }
    return this.handle(path, inode, options);
  }

  private handle(path: string, inode: Inode, options: OpenOptions): DiskFile {
    const { life } = this;
    this.openFiles++;
    let open = true;
    let writing = false;
    const durable = options.synced === true;
    const check = (writes: boolean): void => {
      if (this.life !== life) throw new DiskDown();
      if (!open) throw diskError('EBADF', `${path} is closed`);
      if (writes && options.readOnly) throw diskError('EBADF', `${path} is open for reading only`);
    };
    const finishWrite = (write: Write): Error | null => {
      const error = this.drawError('write', path);
      // A failed write may have left anything.
      if (error && randomChance(this.rng, 0.5)) return error;
      const { fits, error: full } = this.room(inode, write);
      inode.write(fits);
      const end = fits.position + fits.pieces.reduce((sum, piece) => sum + piece.length, 0);
      if (durable && !error && !full) inode.syncRange(fits.position, end);
      return error ?? full;
    };
    const finishSync = (): Error | null => {
      const error = this.drawError('sync', path);
      if (!error) inode.sync();
      return error;
    };
    return {
      path,
      write: (buffers: readonly Uint8Array[], position: number, done: DiskCallback) => {
        check(true);
        assert(!writing, `one write of ${path} is in flight`);
        const write = { pieces: [...buffers], position };
        if (options.direct) {
          assert(isWholeBlocks(write), 'a direct write is whole blocks from aligned memory');
          if (this.faults.directWrites === 'refused-at-write') {
            return this.later(() => done(diskError('EINVAL', `no direct writes of ${path}`)));
          }
        }
        inode.inFlight.add(write);
        if (this.counts()) {
          this.crash();
          return;
        }
        writing = true;
        this.later(() => {
          inode.inFlight.delete(write);
          writing = false;
          done(finishWrite(write));
        });
      },
      read: (length, position, done) => {
        check(false);
        this.later(() => {
          const error = this.drawError('read', path);
          done(error, error ? Buffer.alloc(0) : inode.read(length, position));
        });
      },
      readInto: (memory, position, done) => {
        check(false);
        if (options.direct) assert(isWholeBlocks({ pieces: [memory], position }), 'a direct read is whole blocks');
        this.later(() => {
          const error = this.drawError('read', path);
          done(error, error ? 0 : inode.read(memory.length, position).copy(memory));
        });
      },
      sync: (done: DiskCallback) => {
        check(false);
        if (this.counts()) {
          this.crash();
          return;
        }
        this.later(() => done(finishSync()));
      },
      readSync: (length, position) => {
        check(false);
        const error = this.drawError('read', path);
        if (error) throw error;
        return inode.read(length, position);
      },
      writeSync: (bytes, position) => {
        check(true);
        const write = { pieces: [bytes], position };
        if (this.counts()) {
          inode.inFlight.add(write);
          this.goDown();
        }
        const error = finishWrite(write);
        if (error) throw error;
      },
      syncSync: () => {
        check(false);
        if (this.counts()) this.goDown();
        const error = finishSync();
        if (error) throw error;
      },
      truncateSync: (length) => {
        check(true);
        inode.truncate(length);
        if (this.counts()) this.goDown();
      },
      sizeSync: () => {
        check(false);
        return inode.size;
      },
      closeSync: () => {
        if (this.life !== life) return;
        check(false);
        open = false;
        this.openFiles--;
      },
    };
  }

  private change(path: string, apply: (names: Map<string, Inode>) => void): void {
    apply(this.names);
    this.changes.push({ folder: folderOf(path), apply });
  }

  existsSync(path: string): boolean {
    if (this.down) throw new DiskDown();
    const refusal = this.refusalOf(path, 'stat');
    if (refusal !== null) throw refusal;
    return this.names.has(path) || this.directories.has(path);
  }

  /** Folders survive crashes: losing one is losing its files, which `lose` does. */
  mkdirSync(path: string): void {
    if (this.down) throw new DiskDown();
    if (this.existsSync(path)) throw diskError('EEXIST', path);
    if (!this.directories.has(folderOf(path))) throw diskError('ENOENT', path);
    this.directories.add(path);
  }

  rmdirSync(path: string): void {
    if (this.readdirSync(path).length > 0) throw diskError('ENOTEMPTY', path);
    this.directories.delete(path);
  }

  readdirSync(path: string): string[] {
    if (this.down) throw new DiskDown();
    if (!this.directories.has(path)) throw diskError(this.names.has(path) ? 'ENOTDIR' : 'ENOENT', path);
    const refusal = this.refusalOf(path, 'list');
    if (refusal !== null) throw refusal;
    return [...this.names.keys(), ...this.directories]
      .filter((name) => name.startsWith(path) && name !== path && name !== '/' && folderOf(name) === path)
      .map((name) => name.slice(name.lastIndexOf('/') + 1))
      .sort();
  }

  renameSync(from: string, to: string): void {
    if (this.counts()) this.goDown();
    if (this.directories.has(from)) return this.renameFolder(from, to);
    const inode = this.inode(from);
    this.change(to, (names) => {
      names.delete(from);
      names.set(to, inode);
    });
  }

  private renameFolder(from: string, to: string): void {
    const within = (paths: Iterable<string>): string[] =>
      [...paths].filter((path) => `${path}/`.startsWith(`${from}/`));
    for (const path of within(this.directories)) this.directories.add(to + path.slice(from.length)).delete(path);
    this.change(to, (names) => {
      for (const path of within(names.keys())) names.set(to + path.slice(from.length), names.get(path)!).delete(path);
    });
  }

  unlinkSync(path: string): void {
    if (this.directories.has(path)) throw diskError('EISDIR', path);
    if (this.counts()) this.goDown();
    this.inode(path);
    this.change(path, (names) => names.delete(path));
  }

  unlink(path: string, done: DiskCallback): void {
    if (this.down) throw new DiskDown();
    this.later(() => {
      if (!this.names.has(path)) return done(diskError('ENOENT', path));
      if (this.counts()) {
        this.crash();
        return;
      }
      this.change(path, (names) => names.delete(path));
      done(null);
    });
  }

  syncDirectorySync(path: string): void {
    if (this.counts()) this.goDown();
    const rest: NameChange[] = [];
    for (const change of this.changes) {
      if (change.folder === path) change.apply(this.durableNames);
      else rest.push(change);
    }
    this.changes = rest;
  }

  roomSync(): Room {
    const { capacityBytes } = this.faults;
    return { free: Math.max(0, capacityBytes - this.usedBytes), size: capacityBytes };
  }

  staging(): StagingMemory {
    return this.lent;
  }

  lockSync(path: string): { release(): void } {
    if (this.down) throw new DiskDown();
    if (this.locks.has(path)) throw new TidelineError('directory-locked', `${path} is in use`);
    this.locks.add(path);
    return { release: () => this.locks.delete(path) };
  }
}

takeWindowsPaths(SimulatedDisk.prototype);

const isWholeBlocks = ({ pieces, position }: Write): boolean =>
  position % DIRECT_BLOCK_BYTES === 0 &&
  pieces.every(({ byteOffset, length }) => byteOffset % DIRECT_BLOCK_BYTES === 0 && length % DIRECT_BLOCK_BYTES === 0);
