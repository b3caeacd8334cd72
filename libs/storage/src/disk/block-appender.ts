import type { DiskCallback, DiskFile, FileSystem, OpenOptions } from './file-system.js';
import { DIRECT_BLOCK_BYTES, type StagingMemory } from './aligned-buffers.js';

/**
 * Appends to a file, synced by default, and bypasses the page cache (O_DIRECT) where possible. Data that is written once and rarely read
 * needs no cached pages, and allocating one costs the kernel more than the write (measured on a virtual machine, whose host must allocate
 * it too: 2 to 15 µs for 4 KiB, against 0.8 to 1.1 for the write).
 *
 * A direct write consists of whole blocks from aligned memory. So the bytes of the last, partial block are kept and written again in front
 * of the next data, and the rest of that block is filled with zeros. A crash leaves each sector old or new, and the two agree in all bytes
 * that were durable.
 *
 *     file     │ block        │ block   data ends ▼    │ zeros …
 *     write                   │ kept ++++++++++ new ++++ zeros │
 *
 * The file must hold only zeros after the data. Reads use the separate handle `plain`; the kernel keeps both handles coherent. Writes use
 * `plain`, too, if the file system rejects direct I/O (tmpfs on open, some others with EINVAL on write).
 */
export class BlockAppender {
  /** The last block up to `end`, when it is not full. */
  private readonly kept = Buffer.alloc(DIRECT_BLOCK_BYTES);
  /** The file position at which `kept` ends; −1 if the block must be read from the file. */
  private end = -1;

  private constructor(
    private readonly plain: DiskFile,
    private direct: DiskFile | null,
    private readonly staging: StagingMemory | null,
  ) {}

  /** `plain` is the same file, opened alike, and stays the caller's. Without `synced`, writes are durable once `plain` is synced. */
  static openSync(
    fs: FileSystem,
    plain: DiskFile,
    { synced = true }: { readonly synced?: boolean } = {},
  ): BlockAppender {
    const staging = fs.staging?.() ?? null;
    const direct = staging && openDirectSync(fs, plain.path, { synced });
    return new BlockAppender(plain, direct, staging);
  }

  /** The granularity of preallocation, in bytes. */
  get blockBytes(): number {
    return this.direct ? DIRECT_BLOCK_BYTES : 1;
  }

  /** Writes the buffers, durably if synced. Only one write may be in flight, and its buffers must not change until it is done. */
  write(buffers: readonly Uint8Array[], position: number, done: DiskCallback): void {
    if (!this.direct) return this.plain.write(buffers, position, done);
    const kept = position % DIRECT_BLOCK_BYTES;
    if (position !== this.end && kept > 0) {
      const error = this.readKept(kept, position - kept);
      if (error) return done(error);
    }
    this.end = -1;
    let length = kept;
    for (const buffer of buffers) length += buffer.length;
    this.put({ buffers, position, next: 0, within: 0, left: length, at: position - kept, kept }, done);
  }

  /** Forgets the kept block, because the bytes before the next write may have changed. */
  forget(): void {
    this.end = -1;
  }

  closeSync(): void {
    this.direct?.closeSync();
    this.direct = null;
  }

  private readKept(length: number, position: number): Error | null {
    try {
      const bytes = this.plain.readSync(length, position);
      bytes.copy(this.kept);
      return bytes.length === length ? null : failed(`${this.plain.path} ends before ${position + length}`);
    } catch (error) {
      return error as Error;
    }
  }

  /** Writes the rest, one staging buffer at a time. */
  private put(rest: Rest, done: DiskCallback): void {
    const staging = this.staging!;
    staging.take(rest.left, (memory) => {
      const { at } = rest;
      if (!this.direct) {
        staging.give(memory);
        return done(failed(`${this.plain.path} was closed`));
      }
      const filled = this.fill(memory, rest);
      const length = roundUp(filled, DIRECT_BLOCK_BYTES);
      memory.fill(0, filled, length);
      const partial = filled % DIRECT_BLOCK_BYTES;
      memory.copy(this.kept, 0, filled - partial, filled);
      this.direct.write([memory.subarray(0, length)], at, (error) => {
        staging.give(memory);
        if (error && isRejection(error)) {
          this.closeSync();
          // A rejected write has written nothing.
          this.plain.write(rest.buffers, rest.position, done);
        } else if (error) done(error);
        else if (rest.left > 0) this.put(rest, done);
        else {
          this.end = at + filled;
          done(null);
        }
      });
    });
  }

  private fill(memory: Buffer, rest: Rest): number {
    let filled = rest.kept;
    this.kept.copy(memory, 0, 0, filled);
    rest.kept = 0;
    while (filled < memory.length && rest.next < rest.buffers.length) {
      const buffer = rest.buffers[rest.next];
      const count = Math.min(buffer.length - rest.within, memory.length - filled);
      memory.set(count === buffer.length ? buffer : buffer.subarray(rest.within, rest.within + count), filled);
      filled += count;
      rest.within += count;
      if (rest.within === buffer.length) {
        rest.next++;
        rest.within = 0;
      }
    }
    rest.left -= filled;
    rest.at += filled;
    return filled;
  }
}

/** The part of a write that is still to be written. */
interface Rest {
  readonly buffers: readonly Uint8Array[];
  readonly position: number;
  /** Index of the first buffer that is not fully copied, and the bytes of it that are. */
  next: number;
  within: number;
  /** Bytes left to write, including the kept ones. */
  left: number;
  /** File position of the next block. */
  at: number;
  /** Bytes of the last block to be put in front. */
  kept: number;
}

const failed = (message: string): Error => Object.assign(new Error(message), { code: 'EIO' });

/** Opens a file for direct I/O. Returns null if the file system does not support it. */
export const openDirectSync = (
  fs: FileSystem,
  path: string,
  options: Pick<OpenOptions, 'synced' | 'readOnly' | 'preallocates'>,
): DiskFile | null => {
  try {
    return fs.openSync(path, { ...options, direct: true });
  } catch (error) {
    if (isRejection(error as Error)) return null;
    throw error;
  }
};

/** Whether the kernel rejected a direct write, in which case it has written nothing. */
export const isRejection = (error: Error): boolean => (error as NodeJS.ErrnoException).code === 'EINVAL';

export const roundUp = (position: number, step: number): number => Math.ceil(position / step) * step;
