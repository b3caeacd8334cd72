import {
  BATCH_HEADER_BYTES,
  batchFirstOffset,
  batchHeaderIsValid,
  batchIsControl,
  batchLength,
  batchPayloadIsValid,
} from '#wire';
import { asLogTime, asOffset, readU32, type GroupId, type Offset, type Term } from '#kernel';
import type { ReadableFile } from '../disk/file-system.js';
import { advanceEnd, type SegmentEnd } from './segment-end.js';
import {
  FOOTER_MAGIC_BYTES,
  FRAME_HEADER_BYTES,
  FRAME_MAGIC_BYTES,
  SEGMENT_HEADER_BYTES,
  decodeSegmentFooter,
  decodeSegmentHeader,
  footerBelongs,
  footerBytes,
  frameBatchHeaderCrc,
  frameBatchLength,
  frameBelongs,
  frameCrc,
  frameGroup,
  frameIncarnation,
  frameIsWhole,
  framePosition,
  framePrevious,
  frameSegment,
  frameWriteStart,
  type SegmentFooter,
  type SegmentHeader,
  type SegmentIdentity,
} from './format.js';

/** Bytes read at a time. A frame longer than that is read whole. */
const WINDOW_BYTES = 4 * 1024 * 1024;
const ZEROS = Buffer.alloc(64 * 1024);

/** A moving view of a file for front-to-back reading. */
class ScanWindow {
  bytes: Buffer = Buffer.alloc(0);
  private start = 0;
  readonly size: number;

  constructor(
    private readonly file: ReadableFile,
    readonly windowBytes = WINDOW_BYTES,
  ) {
    this.size = file.sizeSync();
  }

  /** Index in `bytes` of `position`, with `length` bytes after it in the view; −1 when the file ends before. */
  at(position: number, length: number): number {
    if (position + length > this.size) return -1;
    if (position < this.start || position + length > this.start + this.bytes.length) {
      this.bytes = this.file.readSync(Math.min(Math.max(length, this.windowBytes), this.size - position), position);
      this.start = position;
      if (this.bytes.length < length) return -1;
    }
    return position - this.start;
  }
}

export const isZero = (bytes: Buffer): boolean => {
  for (let at = 0; at < bytes.length; at += ZEROS.length) {
    const piece = bytes.subarray(at, at + ZEROS.length);
    if (!piece.equals(ZEROS.subarray(0, piece.length))) return false;
  }
  return true;
};

/** End of the last byte at or after `from` that is not zero; `from` when all are. */
export const endOfData = (file: ReadableFile, from: number): number => {
  const size = file.sizeSync();
  let end = from;
  for (let at = from; at < size; at += WINDOW_BYTES) {
    const bytes = file.readSync(Math.min(WINDOW_BYTES, size - at), at);
    for (let last = bytes.length; last > 0; last -= ZEROS.length) {
      const piece = bytes.subarray(Math.max(0, last - ZEROS.length), last);
      if (isZero(piece)) continue;
      let i = piece.length - 1;
      while (piece[i] === 0) i--;
      end = at + Math.max(0, last - ZEROS.length) + i + 1;
      break;
    }
  }
  return end;
};

/** A place where the chain of frames is broken. */
export interface SegmentGap {
  readonly position: number;
  /** Where the next good frame (or the footer) begins; null when nothing good follows. */
  readonly resumesAt: number | null;
  readonly fromOffset: Offset;
  readonly toOffset: Offset | null;
  readonly reason: string;
}

export interface ScannedFrame {
  readonly position: number;
  readonly end: number;
  readonly bytes: Buffer;
  /** Where the batch begins in `bytes`. */
  readonly batchAt: number;
}

/** `dataEnd` is the end of the last good frame, or where `stopAfter` ended the scan. `chain` is −1 without a good frame or header. */
export interface SegmentScan extends SegmentEnd {
  readonly header: SegmentHeader | null;
  readonly incarnation: number;
  readonly gaps: readonly SegmentGap[];
  /** Everything before this position was once durable, as the writeStart of a later frame proves (even if its batch is bad). */
  readonly durableBefore: number;
  readonly footer: SegmentFooter | null;
}

export interface ScanOptions {
  readonly group: GroupId;
  readonly base: Offset;
  readonly previousTerm?: Term;
  /** The scan ends after this offset, because a truncation was begun there. */
  readonly stopAfter?: Offset | null;
  readonly visit?: (frame: ScannedFrame) => void;
}

/**
 * Reads a whole segment and checks everything in it: header, every frame and its place in the chain, every batch's header and payload, the
 * footer. After damage it continues at the next intact frame that belongs here.
 */
export const scanSegment = (file: ReadableFile, options: ScanOptions): SegmentScan => {
  const { group, base } = options;
  const window = new ScanWindow(file);
  const headerAt = window.at(0, SEGMENT_HEADER_BYTES);
  let header =
    headerAt < 0 ? null : decodeSegmentHeader(window.bytes.subarray(headerAt, headerAt + SEGMENT_HEADER_BYTES));
  if (header && (header.group !== group || header.base !== base)) header = null;
  const evidence: Evidence = {
    group,
    base,
    incarnation: header?.incarnation ?? 0,
    durableBefore: 0,
  };

  let position = SEGMENT_HEADER_BYTES;
  const end: SegmentEnd = {
    dataEnd: position,
    chain: header?.crc ?? -1,
    batches: 0,
    lastOffset: asOffset(base - 1),
    lastTerm: (header?.previousTerm ?? options.previousTerm ?? 0) as Term,
    firstLogTime: asLogTime(0),
    lastLogTime: header?.previousLogTime ?? asLogTime(0),
    termStarts: [],
  };
  let footer: SegmentFooter | null = null;
  const gaps: SegmentGap[] = [];

  for (;;) {
    if (options.stopAfter != null && end.lastOffset >= options.stopAfter) break;
    let at = window.at(position, FRAME_HEADER_BYTES);
    const whole = at >= 0 && frameIsWhole(window.bytes, at);
    if (whole) addEvidence(window.bytes, at, evidence, position);
    /** Whether batches are missing before a good one, as in a segment that was rewritten around unrepaired damage. */
    let isHole = false;
    let problem =
      at < 0
        ? 'the file ends within a frame'
        : framePlaceProblem(window.bytes, at, evidence, position, end.chain, whole);
    const length = problem === null ? frameBatchLength(window.bytes, at) : 0;
    if (problem === null) {
      at = window.at(position, FRAME_HEADER_BYTES + length);
      problem = at < 0 ? 'the file ends within a batch' : batchProblem(window.bytes, at, length);
      if (problem === null && batchFirstOffset(window.bytes, at + FRAME_HEADER_BYTES) !== end.lastOffset + 1) {
        problem = 'the batch does not continue the one before it';
        isHole = true;
      }
    }
    if (problem === null) {
      const frameEnd = position + FRAME_HEADER_BYTES + length;
      const batchAt = at + FRAME_HEADER_BYTES;
      advanceEnd(end, window.bytes, batchAt, { end: frameEnd, crc: frameCrc(window.bytes, at) });
      options.visit?.({ position, end: frameEnd, bytes: window.bytes, batchAt });
      position = frameEnd;
      continue;
    }
    footer = footerAt(window, evidence, position, end.chain);
    if (footer) break;
    if (restIsZero(window, position)) break;

    const next = nextGood(window, evidence, isHole ? position : position + 1, end.lastOffset);
    if (next === null || (options.stopAfter != null && next.firstOffset > options.stopAfter)) {
      gaps.push({
        position,
        resumesAt: null,
        fromOffset: asOffset(end.lastOffset + 1),
        toOffset: null,
        reason: problem,
      });
      break;
    }
    gaps.push({
      position,
      resumesAt: next.position,
      fromOffset: asOffset(end.lastOffset + 1),
      toOffset: next.firstOffset,
      reason: problem,
    });
    position = next.position;
    end.chain = next.chain;
    end.lastOffset = asOffset(next.firstOffset - 1);
    if (next.footer) {
      footer = next.footer;
      end.dataEnd = position;
      end.lastTerm = footer.lastTerm;
      end.lastLogTime = footer.lastLogTime;
      break;
    }
  }
  return { ...end, header, incarnation: evidence.incarnation, gaps, durableBefore: evidence.durableBefore, footer };
};

/** Describes what is wrong with the frame's 44 bytes, or returns null. A `chain` of −1 is not checked. */
export const frameProblem = (
  bytes: Buffer,
  at: number,
  identity: SegmentIdentity,
  position: number,
  chain: number,
): string | null => framePlaceProblem(bytes, at, identity, position, chain, frameIsWhole(bytes, at));

const framePlaceProblem = (
  bytes: Buffer,
  at: number,
  identity: SegmentIdentity,
  position: number,
  chain: number,
  whole: boolean,
): string | null => {
  if (!whole) {
    return isZero(bytes.subarray(at, at + FRAME_HEADER_BYTES))
      ? 'zeros where a frame should be'
      : 'the frame fails its checksum';
  }
  if (!frameBelongs(bytes, at, identity, position)) {
    const here = frameSegment(bytes, at) === identity.base && frameGroup(bytes, at) === identity.group;
    return here && framePosition(bytes, at) === position
      ? 'stale bytes: a frame of an earlier file of this name'
      : `misdirected: a frame of group ${frameGroup(bytes, at)}, segment ${frameSegment(bytes, at)}, position ${framePosition(bytes, at)}`;
  }
  if (frameBatchLength(bytes, at) < BATCH_HEADER_BYTES) return 'the frame holds no batch';
  if (chain !== -1 && framePrevious(bytes, at) !== chain)
    return 'stale bytes: the frame does not follow the one before it';
  return null;
};

/** Describes what is wrong with the batch of a good frame, or returns null. */
export const batchProblem = (bytes: Buffer, at: number, length: number): string | null => {
  const batchAt = at + FRAME_HEADER_BYTES;
  if (batchLength(bytes, batchAt) !== length) return 'the batch has another length than its frame says';
  if (readU32(bytes, batchAt + 8) !== frameBatchHeaderCrc(bytes, at))
    return 'the batch is not the one the frame was made for';
  if (!batchHeaderIsValid(bytes, batchAt)) return 'the batch header fails its checksum';
  if (!batchPayloadIsValid(bytes, batchAt)) return 'the batch payload fails its checksum';
  return null;
};

const footerAt = (
  window: ScanWindow,
  identity: SegmentIdentity,
  position: number,
  chain: number,
): SegmentFooter | null => {
  const rest = window.size - position;
  if (rest < footerBytes(0)) return null;
  const fixed = window.at(position, footerBytes(0));
  const length = readU32(window.bytes, fixed + 4);
  if (length > rest || length > 16 * 1024 * 1024) return null;
  const at = window.at(position, Math.max(length, footerBytes(0)));
  const footer = at < 0 ? null : decodeSegmentFooter(window.bytes, at);
  if (!footer || !footerBelongs(footer, identity, position)) return null;
  return chain === -1 || footer.chain === chain ? footer : null;
};

const restIsZero = (window: ScanWindow, from: number): boolean => {
  for (let position = from; position < window.size;) {
    const length = Math.min(ZEROS.length, window.size - position);
    const at = window.at(position, length);
    if (at < 0 || !isZero(window.bytes.subarray(at, at + length))) return false;
    position += length;
  }
  return true;
};

interface NextGood {
  readonly position: number;
  readonly firstOffset: Offset;
  /** The checksum of the frame before, as this frame has it. */
  readonly chain: number;
  readonly footer: SegmentFooter | null;
}

/** Facts gathered from intact frames, including those whose batch is bad. */
interface Evidence extends SegmentIdentity {
  /** With a damaged header, 0 until the first frame that belongs here supplies it. */
  incarnation: number;
  durableBefore: number;
}

/** Adds an intact frame to the evidence if it belongs at `position`, and returns whether it does. */
const addEvidence = (bytes: Buffer, at: number, evidence: Evidence, position: number): boolean => {
  if (evidence.incarnation === 0) {
    const incarnation = frameIncarnation(bytes, at);
    if (frameBelongs(bytes, at, { ...evidence, incarnation }, position)) evidence.incarnation = incarnation;
  }
  if (!frameBelongs(bytes, at, evidence, position)) return false;
  evidence.durableBefore = Math.max(evidence.durableBefore, frameWriteStart(bytes, at));
  return true;
};

/** Finds the next intact frame that belongs here, or the footer. The scan checks the batch's payload when it gets there. */
const nextGood = (window: ScanWindow, evidence: Evidence, from: number, after: Offset): NextGood | null => {
  const enough = FRAME_HEADER_BYTES + BATCH_HEADER_BYTES;
  for (let position = from; position + FRAME_HEADER_BYTES <= window.size;) {
    const length = Math.min(WINDOW_BYTES, window.size - position);
    const start = window.at(position, length);
    if (start < 0) return null;
    const view = window.bytes.subarray(start, start + length);
    for (let found = nextMagic(view, 0); found >= 0; found = nextMagic(view, found + 1)) {
      const candidate = position + found;
      if (view[found + 2] === FOOTER_MAGIC_BYTES[2]) {
        const footer = footerAt(window, evidence, candidate, -1);
        if (!footer || footer.lastOffset < after) continue;
        return { position: candidate, firstOffset: asOffset(footer.lastOffset + 1), chain: footer.chain, footer };
      }
      if (!frameIsWhole(view, found) || !addEvidence(view, found, evidence, candidate)) continue;
      if (found + enough > view.length) continue;
      const batchAt = found + FRAME_HEADER_BYTES;
      if (readU32(view, batchAt + 8) !== frameBatchHeaderCrc(view, found) || !batchHeaderIsValid(view, batchAt))
        continue;
      const firstOffset = batchFirstOffset(view, batchAt);
      if (firstOffset <= after) continue;
      return { position: candidate, firstOffset, chain: framePrevious(view, found), footer: null };
    }
    if (position + length === window.size) return null;
    position += length - enough;
  }
  return null;
};

/** Where the next frame or footer may begin. */
const nextMagic = (bytes: Buffer, from: number): number => {
  for (let at = bytes.indexOf(MAGIC_PREFIX, from); at >= 0; at = bytes.indexOf(MAGIC_PREFIX, at + 1)) {
    const third = bytes[at + 2];
    if (third === FRAME_MAGIC_BYTES[2] && bytes[at + 3] === FRAME_MAGIC_BYTES[3]) return at;
    if (third === FOOTER_MAGIC_BYTES[2] && bytes[at + 3] === FOOTER_MAGIC_BYTES[3]) return at;
  }
  return -1;
};
const MAGIC_PREFIX = FRAME_MAGIC_BYTES.subarray(0, 2);

/** Frame and batch header. */
const HEADERS_BYTES = FRAME_HEADER_BYTES + BATCH_HEADER_BYTES;
/** Bytes of read-ahead when batches are small and many share a read. */
const WINDOW_SMALL_BATCHES = 256 * 1024;
/** Bytes of read-ahead when batches are large and only their headers are needed. */
const WINDOW_LARGE_BATCHES = 4096;
const LARGE_BATCH_BYTES = 32 * 1024;

/** Called for each frame; returns false to stop. The frame begins at `at` in `bytes`, which hold the whole of a control batch. */
export type FrameVisitor = (bytes: Buffer, at: number, position: number) => boolean;

/**
 * Goes from frame to frame by their headers, without reading the payload of large batches. Checks the headers, not the payloads.
 * Returns the position where it stopped: `range.to`, a frame that the visitor refused, or a bad frame.
 */
export const walkFrames = (
  file: ReadableFile,
  identity: SegmentIdentity,
  range: { readonly from: number; readonly to: number },
  visit: FrameVisitor,
): number => {
  let window = new ScanWindow(file, WINDOW_SMALL_BATCHES);
  let position = range.from;
  while (position < range.to) {
    let at = window.at(position, HEADERS_BYTES);
    if (at < 0 || frameProblem(window.bytes, at, identity, position, -1) !== null) return position;
    if (!batchHeaderIsValid(window.bytes, at + FRAME_HEADER_BYTES)) return position;
    const length = frameBatchLength(window.bytes, at);
    if (batchIsControl(window.bytes, at + FRAME_HEADER_BYTES)) at = window.at(position, FRAME_HEADER_BYTES + length);
    if (at < 0 || !visit(window.bytes, at, position)) return position;
    if (length > LARGE_BATCH_BYTES !== window.windowBytes < WINDOW_SMALL_BATCHES) {
      window = new ScanWindow(file, length > LARGE_BATCH_BYTES ? WINDOW_LARGE_BATCHES : WINDOW_SMALL_BATCHES);
    }
    position += FRAME_HEADER_BYTES + length;
  }
  return position;
};
