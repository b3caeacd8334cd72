import { assert } from '#kernel';
import { BlockAppender, isRejection, openDirectSync, roundUp } from './block-appender.js';
import { isNoSpace } from './disk-reserve.js';
import type { DiskCallback, DiskFile, FileSystem } from './file-system.js';

/** Zeros written at a time when preallocating through the page cache. */
const ZEROS = Buffer.alloc(256 * 1024);

/** Above this a write costs more than growing the file does, and writing everything twice costs more than it saves. */
const PREALLOCATED_WRITE_BYTES_MAX = 256 * 1024;

/** Nothing is preallocated until the data have this share of the first step, so that an unused partition takes one block. */
const FIRST_STEP_SHARE = 1 / 32;

export interface PreallocationOptions {
  /** Nothing is preallocated beyond this size. */
  readonly fileBytes: number;
  /** Bytes of a file's first step. Later steps grow with the data written. */
  readonly preallocateFirstBytes: number;
  /** Bytes of the largest step. */
  readonly preallocateBytes: number;
}

/**
 * Appends to a log's last segment, or to a file of the journal. Writing into blocks that are allocated and zero costs one disk write, whereas
 * growing a file also makes the file system commit its metadata (measured: 0.17 ms against 0.33 ms).
 *
 * So a separate handle preallocates zeros ahead while data is written below them; data never enters a
 * range that is being zeroed. Both bypass the page cache where possible (block-appender.ts). A write that overtakes the zeros, or is large,
 * grows the file itself. A full disk stops the preallocation, not the data.
 */
export class PreallocatingWriter {
  private readonly data: BlockAppender;
  private fillFile: DiskFile | null = null;
  /** The position up to which the file has room that is zero or data. */
  private filledTo: number;
  private fillingFrom = -1;
  private zeros: Buffer = ZEROS;
  private fillStopped = false;
  private closed = false;
  /** The one operation that waits for the preallocation in flight. */
  private blocked: (() => void) | null = null;

  constructor(
    private readonly fs: FileSystem,
    /** A handle that was opened `synced`. It stays the caller's. */
    private readonly file: DiskFile,
    private readonly options: PreallocationOptions,
    private readonly onFailure: (error: Error) => void,
  ) {
    this.data = BlockAppender.openSync(fs, this.file);
    this.filledTo = this.wholeBlocks(this.file.sizeSync());
  }

  /** Writes the buffers durably at `position`. */
  write(buffers: readonly Uint8Array[], position: number, length: number, done: DiskCallback): void {
    const end = position + length;
    if (this.fillingFrom >= 0 && end > this.fillingFrom) {
      this.block(() => this.write(buffers, position, length, done));
      return;
    }
    this.filledTo = Math.max(this.filledTo, this.wholeBlocks(end));
    this.data.write(buffers, position, done);
    if (length <= PREALLOCATED_WRITE_BYTES_MAX) this.fillAhead(end);
  }

  /** Truncates the file at `position`, durably: the removed bytes read as zeros from then on. */
  cut(position: number, done: DiskCallback): void {
    this.whenNotFilling(() => {
      try {
        this.file.truncateSync(position);
      } catch (error) {
        return done(error as Error);
      }
      this.data.forget();
      this.filledTo = this.wholeBlocks(position);
      this.file.sync(done);
    });
  }

  /** Writes the footer and frees the preallocated space after it. */
  seal(footer: Uint8Array, position: number, done: DiskCallback): void {
    this.whenNotFilling(() => {
      this.data.write([footer], position, (error) => {
        if (error) done(error);
        else this.cut(position + footer.length, done);
      });
    });
  }

  whenNotFilling(then: () => void): void {
    if (this.fillingFrom < 0) then();
    else this.block(then);
  }

  /** Requires that no preallocation is in flight. The caller's handle stays open. */
  closeSync(): void {
    this.closed = true;
    this.data.closeSync();
    this.fillFile?.closeSync();
    this.fillFile = null;
  }

  /** Rounds up to a block boundary. Preallocation covers whole blocks, so it starts after the block in which the data ends. */
  private wholeBlocks(position: number): number {
    return roundUp(position, this.data.blockBytes);
  }

  private block(then: () => void): void {
    assert(this.blocked === null, 'one operation waits for the preallocation');
    this.blocked = then;
  }

  private fillAhead(dataEnd: number): void {
    const { fileBytes, preallocateFirstBytes, preallocateBytes } = this.options;
    if (this.fillingFrom >= 0 || this.fillStopped || this.closed || this.filledTo >= fileBytes) return;
    if (dataEnd < preallocateFirstBytes * FIRST_STEP_SHARE) return;
    const step = Math.min(preallocateBytes, Math.max(preallocateFirstBytes, dataEnd));
    if (step === 0 || this.filledTo - dataEnd > step / 2) return;
    const to = this.wholeBlocks(Math.min(fileBytes, this.filledTo + step));
    this.fillingFrom = this.filledTo;
    try {
      this.fillFile ??= this.openFillSync();
    } catch (error) {
      return this.filled(this.fillingFrom, error as Error);
    }
    this.fill(this.fillFile, this.fillingFrom, to);
  }

  private openFillSync(): DiskFile {
    const staging = this.data.blockBytes > 1 ? this.fs.staging?.() : null;
    const direct = staging ? openDirectSync(this.fs, this.file.path, { preallocates: true }) : null;
    this.zeros = direct ? staging!.zeros : ZEROS;
    return direct ?? this.fs.openSync(this.file.path, { preallocates: true });
  }

  private fill(file: DiskFile, from: number, to: number): void {
    if (from >= to) {
      file.sync((error) => this.filled(to, error));
      return;
    }
    const { zeros } = this;
    const length = Math.min(zeros.length, to - from);
    file.write([length === zeros.length ? zeros : zeros.subarray(0, length)], from, (error) => {
      if (error) this.filled(from, error);
      else this.fill(file, from + length, to);
    });
  }

  private filled(to: number, error: Error | null): void {
    this.fillingFrom = -1;
    if (error && isRejection(error) && this.zeros !== ZEROS) {
      // The file system rejects direct writes after all. Data writes will fall back to the page cache, and later zeros with them.
      this.fillFile?.closeSync();
      this.fillFile = null;
    } else if (error) {
      this.fillStopped = true;
      if (!isNoSpace(error)) this.onFailure(error);
    } else if (to > this.filledTo) this.filledTo = to;
    const { blocked } = this;
    this.blocked = null;
    blocked?.();
  }
}
