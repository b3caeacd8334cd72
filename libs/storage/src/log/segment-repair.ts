import { TidelineError, asOffset, readU32, type GroupId, type Offset } from '#kernel';
import { batchFirstOffset, batchGroup, batchLastOffset, checkBatch } from '#wire';
import { OffsetIndex } from '../segment/offset-index.js';
import type { DamagedRange } from './recovery.js';
import {
  FRAME_HEADER_BYTES,
  encodeFrame,
  encodeSegmentFooter,
  encodeSegmentHeader,
  segmentFileName,
} from '../segment/format.js';
import { scanSegment } from '../segment/scan.js';
import { Segment } from '../segment/segment.js';
import type { SegmentedLog } from './segmented-log.js';

export interface Repaired {
  readonly segments: Segment[];
  /** The parts of the range that are still to be repaired. */
  readonly remaining: readonly DamagedRange[];
  /** Ranges that the new file lacks: damage known besides the range, or met while the good batches were copied. */
  readonly missing: readonly DamagedRange[];
}

/**
 * Rewrites the damaged segment: its good batches before the range, the given batches, and its good batches after the range. The new file is
 * renamed over the old one, so a crash leaves one or the other. A range within a segment must be given whole. A range whose segment file is
 * missing becomes a segment of its own, and may be repaired in several steps.
 */
export const rewriteDamaged = (log: SegmentedLog, range: DamagedRange, batches: readonly Uint8Array[]): Repaired => {
  const { fs, directory, group, options } = log;
  const { record } = log.stateFile;
  const segments = log.segments.all;
  const next = checkGiven(group, range, batches);
  const at = segments.findLastIndex((segment) => segment.base <= range.fromOffset);
  const holder = at >= 0 ? segments[at] : null;
  // A sealed segment whose frames end before the range is whole: the damage is a missing file.
  const isWithin = holder !== null && (holder.base === range.fromOffset || !isWhole(holder, range));
  const following = segments[at + 1]?.base ?? null;
  if (next < range.toOffset && (isWithin || range.toOffset !== following)) {
    throw new TidelineError(
      'bad-request',
      `group ${group}: the damage goes up to offset ${range.toOffset - 1}, the batches end at ${next - 1}`,
      {
        details: { fromOffset: range.fromOffset, toOffset: range.toOffset },
      },
    );
  }
  const before = isWithin ? segments[at - 1] : holder;
  const base = isWithin ? holder.base : range.fromOffset;
  const header = {
    group,
    base,
    incarnation: record.nextIncarnation++,
    previousTerm: before?.lastTerm ?? record.baseTerm,
    previousLogTime: before?.lastLogTime ?? record.baseLogTime,
  };
  const path = `${directory}/${segmentFileName(base)}`;
  const headerBytes = encodeSegmentHeader(header);
  const segment = new Segment(group, base, path, { ...header, crc: readU32(headerBytes, 60) });
  segment.index = new OffsetIndex(options.indexIntervalBytes);
  const aside = fs.openSync(`${path}.tmp`, { create: true });
  aside.truncateSync(0);
  aside.writeSync(headerBytes, 0);
  const frame = Buffer.alloc(FRAME_HEADER_BYTES);
  const missing: DamagedRange[] = [];
  let expected = base;
  const put = (batch: Uint8Array): void => {
    const first = batchFirstOffset(batch);
    if (first > expected) missing.push({ fromOffset: expected, toOffset: first });
    expected = asOffset(batchLastOffset(batch) + 1);
    const position = segment.dataEnd;
    const crc = encodeFrame(frame, 0, batch, { ...header, position, writeStart: position, previous: segment.chain });
    aside.writeSync(frame, position);
    aside.writeSync(batch, position + FRAME_HEADER_BYTES);
    segment.appended(batch, crc);
  };
  const copyGood = (from: Offset, below: Offset | null): void => {
    const old = fs.openSync(holder!.path, { readOnly: true });
    try {
      scanSegment(old, {
        group,
        base,
        visit: ({ bytes, batchAt }) => {
          const first = batchFirstOffset(bytes, batchAt);
          if (first < from || (below !== null && first >= below)) return;
          put(bytes.subarray(batchAt, batchAt + readU32(bytes, batchAt)));
        },
      });
    } finally {
      old.closeSync();
    }
  };
  if (isWithin) copyGood(base, range.fromOffset);
  for (const batch of batches) put(batch);
  if (isWithin) copyGood(range.toOffset, null);
  const isLast = at + 1 >= segments.length;
  if (isWithin && expected <= holder.lastOffset) {
    if (isLast) {
      aside.closeSync();
      throw new Error(`${path}: offset ${expected} was good when the log was opened, and is the damaged end of it now`);
    }
    missing.push({ fromOffset: expected, toOffset: asOffset(holder.lastOffset + 1) });
  }
  if (!isLast || (isWithin && holder.sealed)) {
    aside.writeSync(encodeSegmentFooter(segment), segment.dataEnd);
    segment.sealed = true;
  }
  aside.syncSync();
  aside.closeSync();
  if (isWithin) {
    // Windows replaces no open file. The caller has waited for all reads and writes.
    log.appender.close(holder);
    holder.retire();
  }
  fs.renameSync(`${path}.tmp`, path);
  fs.syncDirectorySync(directory);

  const repaired = segments.filter((each) => !(isWithin && each === holder));
  repaired.splice(isWithin ? at : at + 1, 0, segment);
  return {
    segments: repaired,
    remaining: next < range.toOffset ? [{ fromOffset: next, toOffset: range.toOffset }] : [],
    missing,
  };
};

const isWhole = (segment: Segment, range: DamagedRange): boolean =>
  segment.sealed && segment.lastOffset + 1 === range.fromOffset;

/** Checks that the batches are valid, of this group, and consecutive from the range's start. Returns the offset after the last. */
const checkGiven = (group: GroupId, range: DamagedRange, batches: readonly Uint8Array[]): Offset => {
  let next = range.fromOffset;
  for (const batch of batches) {
    checkBatch(batch);
    const wrong = batchFirstOffset(batch) !== next || batchGroup(batch) !== group;
    if (wrong) throw new TidelineError('bad-request', `group ${group}: the batches do not continue at offset ${next}`);
    next = asOffset(batchLastOffset(batch) + 1);
  }
  if (next > range.toOffset) {
    throw new TidelineError(
      'bad-request',
      `group ${group}: the batches go beyond the damage, which ends at ${range.toOffset - 1}`,
    );
  }
  return next;
};
