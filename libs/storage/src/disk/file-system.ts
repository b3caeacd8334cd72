import type { Room } from '#kernel';
import type { StagingMemory } from './aligned-buffers.js';

/**
 * The port to the disk. It has three implementations: Node's (production), in memory (tests) and with faults (simulation). Operations for
 * recovery and housekeeping are synchronous; those of the data plane take a callback.
 * Errors are Node's own (`code: 'ENOENT' | 'ENOSPC' | 'EIO' | …`).
 */
export type DiskCallback = (error: Error | null) => void;

export interface DiskFile {
  readonly path: string;
  /**
   * Writes the buffers one after the other at `position`. With a file opened `synced`, success means durable.
   * At most one write of a file is in flight.
   */
  write(buffers: readonly Uint8Array[], position: number, done: DiskCallback): void;
  read(length: number, position: number, done: (error: Error | null, bytes: Buffer) => void): void;
  /** Fills `memory`, or part of it at the end of the file. A file opened `direct` is read in whole blocks. */
  readInto(memory: Buffer, position: number, done: (error: Error | null, count: number) => void): void;
  /** Makes earlier writes durable (fdatasync). Windows refuses it for a file opened `readOnly`. */
  sync(done: DiskCallback): void;
  readSync(length: number, position: number): Buffer;
  writeSync(bytes: Uint8Array, position: number): void;
  syncSync(): void;
  truncateSync(length: number): void;
  sizeSync(): number;
  closeSync(): void;
}

export type ReadableFile = Pick<DiskFile, 'read' | 'readSync' | 'sizeSync'>;

export interface OpenOptions {
  /** Every write is durable when it returns. */
  readonly synced?: boolean;
  readonly create?: boolean;
  /** With create: fail if it exists. */
  readonly exclusive?: boolean;
  readonly readOnly?: boolean;
  /**
   * Writes bypass the page cache (O_DIRECT): whole blocks of DIRECT_BLOCK_BYTES from memory that `staging` lends. A file system without
   * direct I/O fails the open or the write with `EINVAL`.
   */
  readonly direct?: boolean;
  /** Writes only preallocate space, so they never release the disk's reserve. */
  readonly preallocates?: boolean;
}

export interface FileSystem {
  openSync(path: string, options: OpenOptions): DiskFile;
  /** Returns false only if the path is known to be missing. Unlike Node's function, it throws if the disk cannot tell, as with `EIO`. */
  existsSync(path: string): boolean;
  mkdirSync(path: string): void;
  /** Removes an empty folder. */
  rmdirSync(path: string): void;
  /** Names, sorted. */
  readdirSync(path: string): string[];
  /** Atomic; durable only after syncDirectorySync of the folder. Windows refuses it while `to` is open. */
  renameSync(from: string, to: string): void;
  unlinkSync(path: string): void;
  /** Removes a large file asynchronously, since freeing its blocks may take long. */
  unlink(path: string, done: DiskCallback): void;
  syncDirectorySync(path: string): void;
  /** The volume's size, and the bytes free for this user. */
  roomSync(path: string): Room;
  /**
   * Exclusive use of a folder by this process, until released or the process ends (however it ends).
   * @throws TidelineError `directory-locked`
   */
  lockSync(path: string): { release(): void };
  /** Memory for direct writes, the same at every call; absent or null without direct I/O. */
  staging?(): StagingMemory | null;
}
