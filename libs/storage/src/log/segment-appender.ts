import { AssertionFailure, asOffset, type Offset } from '#kernel';
import { batchFirstOffset } from '#wire';
import type { DiskCallback } from '../disk/file-system.js';
import { PreallocatingWriter } from '../disk/preallocating-writer.js';
import { FRAME_HEADER_BYTES, SEGMENT_HEADER_BYTES, encodeSegmentFooter } from '../segment/format.js';
import { Segment } from '../segment/segment.js';
import type { SegmentedLog } from './segmented-log.js';

/** A segment's indexes hold offsets in 32 bits, and a control batch may take a billion. */
const SEGMENT_OFFSETS_MAX = 0xffff_ffff;

/** One writev takes at most 1024 buffers, two per batch: frame and batch. One more is the backlog. */
const BATCHES_PER_WRITE_MAX = 511;
/** A segment is sealed when it holds this fraction (1/n) of the log, so that frequent trimming can free most of the unneeded data. */
const SEGMENTS_OF_A_LOG = 4;
/** The size below which a segment is not sealed, unless `segmentBytes` is lower. So a log takes at least this much space. */
const SEGMENT_BYTES_MIN = 16 * 1024 * 1024;

const ignore = (): void => undefined;

/** Writes to the last segment, directly or by way of the journal. It seals the segment when it is full, and begins the next one. */
export class SegmentAppender {
  private open: { readonly segment: Segment; readonly writer: PreallocatingWriter } | null = null;
  /** The tasks that wait for a write of the backlog; null while none is in flight. Two writes of a segment would share a block. */
  private afterBacklog: (() => void)[] | null = null;
  /** Size at which the last segment is sealed. */
  private sealAtBytes: number;
  /** First offset of the write in flight. */
  writingFrom: Offset | null = null;

  constructor(private readonly log: SegmentedLog) {
    this.sealAtBytes = this.nextSegmentBytes();
  }

  private nextSegmentBytes(): number {
    const { options, segments } = this.log;
    return Math.min(options.segmentBytes, Math.max(SEGMENT_BYTES_MIN, segments.byteLength / SEGMENTS_OF_A_LOG));
  }

  /** Whether the last segment has room for the batch. */
  hasRoomFor(batch: Uint8Array): boolean {
    const { last } = this.log.segments;
    return last !== undefined && !last.sealed && this.fits(last.dataEnd, batch);
  }

  /** Whether a batch fits at `position`. The first batch of a segment always fits. */
  private fits(position: number, batch: Uint8Array): boolean {
    const isFirst = position === SEGMENT_HEADER_BYTES;
    if (!isFirst && batchFirstOffset(batch) - this.log.segments.last!.base > SEGMENT_OFFSETS_MAX) return false;
    return isFirst || position + FRAME_HEADER_BYTES + batch.length <= this.sealAtBytes;
  }

  /** Writes batches from index `from` on, the first of which must fit. Returns the index of the first batch not written. */
  write(batches: readonly Uint8Array[], from: number, done: DiskCallback): number {
    const last = this.log.segments.last!;
    // The backlog is written from callbacks, where a failure to open the file could not be thrown.
    this.writerOf(last);
    const start = last.dataEnd;
    let end = from;
    let position = start;
    const most = Math.min(batches.length, end + BATCHES_PER_WRITE_MAX);
    while (end < most && this.fits(position, batches[end])) {
      position += FRAME_HEADER_BYTES + batches[end++].length;
    }
    const buffers = last.append(batches.slice(from, end));
    this.writingFrom = batchFirstOffset(batches[from]);
    const length = position - start;
    const { membership } = this.log;
    if (membership?.takes(length)) {
      const { journal } = membership;
      const { group, backlog, chain, lastOffset } = last;
      journal.append({ group, frames: backlog.add(buffers, start, length), chain, lastOffset, done });
      if (backlog.length >= journal.limits.backlogBytes && this.afterBacklog === null) this.writeBacklog(ignore);
    } else this.writeAfterBacklog(buffers, start, length, done);
    return end;
  }

  /** Calls back when the segment's file durably has all frames that went to the journal so far, which may be at once. */
  writeBacklog(done: DiskCallback): void {
    this.writeAfterBacklog([], 0, 0, done);
  }

  /** Writes the backlog, and the buffers that follow it at `position`, in one synced write. */
  private writeAfterBacklog(buffers: Uint8Array[], position: number, length: number, done: DiskCallback): void {
    const { log, open } = this;
    if (this.afterBacklog !== null)
      return void this.afterBacklog.push(() => this.writeAfterBacklog(buffers, position, length, done));
    if (log.failure || open === null) return done(log.failure);
    const { backlog } = open.segment;
    if (backlog.length === 0) return length === 0 ? done(null) : open.writer.write(buffers, position, length, done);
    const { bytes } = backlog;
    const waiting: (() => void)[] = (this.afterBacklog = []);
    open.writer.write([bytes, ...buffers], backlog.position, bytes.length + length, (error) => {
      this.afterBacklog = null;
      if (error) log.fail(error);
      else backlog.drop(bytes.length);
      for (const next of waiting) next();
      done(error);
    });
  }

  private writerOf(segment: Segment): PreallocatingWriter {
    if (this.open?.segment !== segment) {
      this.close();
      const { log } = this;
      const { fs, options } = log;
      const sizes = { ...options, fileBytes: this.sealAtBytes };
      const writer = new PreallocatingWriter(fs, segment.openSync(fs), sizes, (error) => log.fail(error));
      this.open = { segment, writer };
    }
    return this.open.writer;
  }

  /** Calls back when no preallocation is in flight. */
  whenIdle(then: () => void): void {
    if (this.open) this.open.writer.whenNotFilling(then);
    else then();
  }

  close(segment?: Segment): void {
    if (segment !== undefined && this.open?.segment !== segment) return;
    this.open?.writer.closeSync();
    this.open = null;
  }

  /** Truncates the last segment's file at the end of its data. */
  cut(segment: Segment, done: DiskCallback): void {
    this.writerOf(segment).cut(segment.dataEnd, done);
  }

  /** Seals the last segment and begins the next. */
  roll(done: DiskCallback): void {
    const { log } = this;
    const { segments } = log;
    const old = segments.last;
    const begin = (): void => {
      try {
        this.beginSegment();
      } catch (error) {
        if (error instanceof AssertionFailure) throw error;
        return done(error as Error);
      }
      done(null);
    };
    if (!old || old.sealed) return begin();
    const sealed = (error: Error | null): void => {
      if (error || log.failure) return done(error ?? log.failure);
      old.sealed = true;
      this.close();
      segments.saveIndex(old);
      segments.limitOpen();
      begin();
    };
    let writer: PreallocatingWriter;
    try {
      writer = this.writerOf(old);
    } catch (error) {
      return done(error as Error);
    }
    this.writeBacklog((error) => (error ? done(error) : writer.seal(encodeSegmentFooter(old), old.dataEnd, sealed)));
  }

  private beginSegment(): void {
    const { log } = this;
    const { fs, directory, options, segments, stateFile } = log;
    const start = {
      group: log.group,
      base: asOffset(log.lastOffset + 1),
      incarnation: stateFile.record.nextIncarnation++,
      previousTerm: log.lastTerm,
      previousLogTime: log.lastLogTime,
    };
    this.sealAtBytes = this.nextSegmentBytes();
    segments.all.push(Segment.createSync(fs, directory, start, options.indexIntervalBytes));
  }
}
