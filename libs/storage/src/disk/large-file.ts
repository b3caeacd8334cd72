import { BlockAppender, isRejection, openDirectSync, roundUp } from './block-appender.js';
import type { DiskCallback, DiskFile, FileSystem } from './file-system.js';
import { DIRECT_BLOCK_BYTES } from './aligned-buffers.js';

/**
 * Large files that are written once from front to back, synced at the end, and read in pieces. All I/O bypasses the page cache where
 * possible (block-appender.ts): the pages would evict others, allocating them costs the kernel several times the I/O itself, and data read
 * back from a cache proves nothing about the disk.
 */
export class LargeFileWriter {
  private length = 0;

  private constructor(
    private readonly plain: DiskFile,
    private readonly appender: BlockAppender,
  ) {}

  /** @throws Node's error when there is a file already */
  static createSync(fs: FileSystem, path: string): LargeFileWriter {
    const plain = fs.openSync(path, { create: true, exclusive: true });
    return new LargeFileWriter(plain, BlockAppender.openSync(fs, plain, { synced: false }));
  }

  get bytes(): number {
    return this.length;
  }

  /** Only one append may be in flight. The caller may reuse the bytes when it is done; they are durable after `sync`. */
  append(bytes: Uint8Array, done: DiskCallback): void {
    this.appender.write([bytes], this.length, (error) => {
      if (error === null) this.length += bytes.length;
      done(error);
    });
  }

  /** Truncates the file to the appended length and makes it durable. */
  sync(done: DiskCallback): void {
    try {
      // A direct write fills the last block with zeros.
      this.plain.truncateSync(this.length);
    } catch (error) {
      return done(error as Error);
    }
    this.plain.sync(done);
  }

  closeSync(): void {
    this.appender.closeSync();
    this.plain.closeSync();
  }
}

/** The largest direct read. Larger reads go through the page cache. */
const DIRECT_READ_BYTES_MAX = 1024 * 1024;

export class LargeFileReader {
  readonly bytes: number;

  private constructor(
    private readonly fs: FileSystem,
    private readonly plain: DiskFile,
    private direct: DiskFile | null,
  ) {
    this.bytes = plain.sizeSync();
  }

  /** @throws Node's error when there is no such file */
  static openSync(fs: FileSystem, path: string): LargeFileReader {
    const plain = fs.openSync(path, { readOnly: true });
    const direct = fs.staging?.() ? openDirectSync(fs, path, { readOnly: true }) : null;
    return new LargeFileReader(fs, plain, direct);
  }

  /** Passes the bytes to `use`, fewer at the end of the file. They are valid only during that call. */
  read(position: number, length: number, use: (bytes: Buffer) => void, done: DiskCallback): void {
    const { direct } = this;
    const staging = this.fs.staging?.() ?? null;
    const before = position % DIRECT_BLOCK_BYTES;
    const wanted = roundUp(before + length, DIRECT_BLOCK_BYTES);
    if (direct === null || staging === null || length > DIRECT_READ_BYTES_MAX) {
      return this.readPlain(position, length, use, done);
    }
    staging.take(wanted, (memory) => {
      const again = (): void => {
        staging.give(memory);
        this.readPlain(position, length, use, done);
      };
      // While this read waited for memory, another may have found direct I/O rejected. The buffer may also be too small.
      if (this.direct === null || memory.length < wanted) return again();
      direct.readInto(memory.subarray(0, wanted), position - before, (error, count) => {
        if (error !== null && isRejection(error)) {
          this.closeDirectSync();
          return again();
        }
        if (error === null) use(memory.subarray(before, Math.max(before, Math.min(count, before + length))));
        staging.give(memory);
        done(error);
      });
    });
  }

  private readPlain(position: number, length: number, use: (bytes: Buffer) => void, done: DiskCallback): void {
    this.plain.read(length, position, (error, bytes) => {
      if (error === null) use(bytes);
      done(error);
    });
  }

  private closeDirectSync(): void {
    this.direct?.closeSync();
    this.direct = null;
  }

  closeSync(): void {
    this.closeDirectSync();
    this.plain.closeSync();
  }
}
