import { AssertionFailure, asOffset, type Offset } from '#kernel';
import { batchFirstOffset } from '#wire';
import type { DiskCallback } from '../disk/file-system.js';
import { FRAME_HEADER_BYTES, SEGMENT_HEADER_BYTES } from '../segment/format.js';
import { Segment } from '../segment/segment.js';
import { SegmentWriter } from '../segment/writer.js';
import type { SegmentedLog } from './segmented-log.js';

/** A segment's indexes hold offsets in 32 bits, and a control batch may take a billion. */
const SEGMENT_OFFSETS_MAX = 0xffff_ffff;

/** One writev takes at most 1024 buffers, two per batch: frame and batch. */
const BATCHES_PER_WRITE_MAX = 512;
/** A segment is sealed when it holds this fraction (1/n) of the log, so that frequent trimming can free most of the unneeded data. */
const SEGMENTS_OF_A_LOG = 4;
/** The size below which a segment is not sealed, unless `segmentBytes` is lower. So a log takes at least this much space. */
const SEGMENT_BYTES_MIN = 16 * 1024 * 1024;

/** Writes to the last segment, seals it when it is full, and begins the next one. */
export class SegmentAppender {
  private writer: SegmentWriter | null = null;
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
    const writer = this.writerOf(last);
    const start = last.dataEnd;
    let end = from;
    let position = start;
    const most = Math.min(batches.length, end + BATCHES_PER_WRITE_MAX);
    while (end < most && this.fits(position, batches[end])) {
      position += FRAME_HEADER_BYTES + batches[end++].length;
    }
    const buffers = last.append(batches.slice(from, end));
    this.writingFrom = batchFirstOffset(batches[from]);
    writer.write(buffers, start, position - start, done);
    return end;
  }

  private writerOf(segment: Segment): SegmentWriter {
    if (this.writer?.segment !== segment) {
      this.close();
      const { log } = this;
      const { fs, options } = log;
      this.writer = new SegmentWriter(fs, segment, { ...options, segmentBytes: this.sealAtBytes }, (error) =>
        log.fail(error),
      );
    }
    return this.writer!;
  }

  /** Calls back when no preallocation is in flight. */
  whenIdle(then: () => void): void {
    if (this.writer) this.writer.whenNotFilling(then);
    else then();
  }

  close(segment?: Segment): void {
    if (segment !== undefined && this.writer?.segment !== segment) return;
    this.writer?.closeSync();
    this.writer = null;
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
    this.writerOf(old).seal((error) => {
      if (error || log.failure) return done(error ?? log.failure);
      old.sealed = true;
      this.close();
      segments.saveIndex(old);
      segments.limitOpen();
      begin();
    });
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
