import { batchFirstOffset, batchLogTime } from '#wire';
import {
  asLogTime,
  asOffset,
  readU32,
  type GroupId,
  type LogTime,
  type Offset,
  type Term,
  type TermStart,
} from '#kernel';
import type { DiskFile, FileSystem, ReadableFile } from '../disk/file-system.js';
import { writeWholeSync } from '../disk/whole-file.js';
import { Backlog } from './backlog.js';
import { OffsetIndex, indexPath, timeIndexPath } from './offset-index.js';
import {
  FRAME_HEADER_BYTES,
  SEGMENT_HEADER_BYTES,
  encodeFrame,
  encodeSegmentHeader,
  segmentFileName,
  type SegmentHeader,
  type SegmentIdentity,
} from './format.js';
import { advanceEnd, type SegmentEnd } from './segment-end.js';

/** Resume positions of sequential readers that are remembered per segment. */
const CURSORS_MAX = 32;

/** A segment file as it is known in memory. */
export class Segment implements SegmentIdentity, SegmentEnd {
  incarnation: number;
  previousTerm: Term;
  previousLogTime: LogTime;
  dataEnd = SEGMENT_HEADER_BYTES;
  chain: number;
  lastOffset: Offset;
  lastTerm: Term;
  firstLogTime: LogTime = asLogTime(0);
  lastLogTime: LogTime;
  batches = 0;
  termStarts: TermStart[] = [];
  sealed = false;
  index: OffsetIndex | null = null;
  readonly backlog = new Backlog();

  private file: DiskFile | null = null;
  private readers = 0;
  private retired = false;
  private readonly cursors = new Map<Offset, number>();
  /** Rises with use; the least recently used open file is closed first. */
  lastUse = 0;

  constructor(
    readonly group: GroupId,
    readonly base: Offset,
    readonly path: string,
    header: Pick<SegmentHeader, 'incarnation' | 'previousTerm' | 'previousLogTime' | 'crc'>,
  ) {
    this.incarnation = header.incarnation;
    this.previousTerm = header.previousTerm;
    this.previousLogTime = header.previousLogTime;
    this.chain = header.crc;
    this.lastOffset = asOffset(base - 1);
    this.lastTerm = header.previousTerm;
    this.lastLogTime = header.previousLogTime;
  }

  /** Creates a segment file atomically, and opens it for synced writing. */
  static createSync(
    fs: FileSystem,
    directory: string,
    start: SegmentIdentity & { readonly previousTerm: Term; readonly previousLogTime: LogTime },
    intervalBytes: number,
  ): Segment {
    const path = `${directory}/${segmentFileName(start.base)}`;
    const bytes = encodeSegmentHeader(start);
    writeWholeSync(fs, path, bytes);
    const segment = new Segment(start.group, start.base, path, { ...start, crc: readU32(bytes, 60) });
    segment.index = new OffsetIndex(intervalBytes);
    segment.file = fs.openSync(path, { synced: true });
    return segment;
  }

  resumeFrom(end: SegmentEnd): void {
    const { dataEnd, chain, batches, lastOffset, lastTerm, firstLogTime, lastLogTime, termStarts } = end;
    const own = { dataEnd, chain, batches, lastOffset, lastTerm, firstLogTime, lastLogTime };
    Object.assign(this, own, { termStarts: [...termStarts] });
  }

  /** Adds batches after the last one. Returns the buffers to write there: a frame header before each batch. */
  append(batches: readonly Uint8Array[]): Uint8Array[] {
    const { group, base, incarnation, dataEnd: writeStart } = this;
    const place = { group, base, incarnation, position: writeStart, writeStart, previous: this.chain };
    const headers = Buffer.allocUnsafe(FRAME_HEADER_BYTES * batches.length);
    const buffers: Uint8Array[] = [];
    let at = 0;
    for (const batch of batches) {
      place.position = this.dataEnd;
      place.previous = this.chain;
      const crc = encodeFrame(headers, at, batch, place);
      buffers.push(headers.subarray(at, (at += FRAME_HEADER_BYTES)), batch);
      this.appended(batch, crc);
    }
    return buffers;
  }

  /** Records a batch that was added after the last one, and the crc of its frame. */
  appended(batch: Uint8Array, crc: number): void {
    const end = this.dataEnd + FRAME_HEADER_BYTES + batch.length;
    this.index?.add(batchFirstOffset(batch), { position: this.dataEnd, end }, batchLogTime(batch));
    advanceEnd(this, batch, 0, { end, crc });
  }

  /** Returns an equal segment with a handle of its own. */
  copy(): Segment {
    const same = new Segment(this.group, this.base, this.path, { ...this, crc: this.chain });
    same.resumeFrom(this);
    same.sealed = this.sealed;
    same.index = this.index;
    return same;
  }

  /** Where to start looking for `offset`. */
  positionFor(offset: Offset): number {
    return this.cursors.get(offset) ?? this.index?.positionAtOrBelow(offset) ?? SEGMENT_HEADER_BYTES;
  }

  rememberCursor(offset: Offset, position: number): void {
    if (this.cursors.size >= CURSORS_MAX) this.cursors.delete(this.cursors.keys().next().value!);
    this.cursors.set(offset, position);
  }

  forgetCursors(): void {
    this.cursors.clear();
  }

  /* ---- the file handle, opened on demand ---- */

  get isOpen(): boolean {
    return this.file !== null;
  }

  get isBusy(): boolean {
    return this.readers > 0;
  }

  openSync(fs: FileSystem): DiskFile {
    this.file ??= fs.openSync(this.path, this.sealed ? { readOnly: true } : { synced: true });
    return this.file;
  }

  acquire(fs: FileSystem): ReadableFile {
    const file = this.openSync(fs);
    this.readers++;
    return this.backlog.over(file);
  }

  release(): void {
    this.readers--;
    if (this.retired && this.readers === 0) this.closeSync();
  }

  /** Closes the handle once its last reader is done, because the file is being removed or replaced. */
  retire(): void {
    this.retired = true;
    if (this.readers === 0) this.closeSync();
  }

  closeSync(): void {
    this.file?.closeSync();
    this.file = null;
  }

  unlinkSync(fs: FileSystem): void {
    for (const path of [indexPath(this.path), timeIndexPath(this.path), this.path]) {
      if (fs.existsSync(path)) fs.unlinkSync(path);
    }
  }
}
