import { assert, asOffset, type LogTime, type Offset, type TermStart } from '#kernel';
import { batchFirstOffset, batchLastOffset, batchLogTime, batchTerm } from '#wire';
import type { Damage } from './damage.js';
import { OffsetIndex, indexPath } from '../segment/offset-index.js';
import { rebuildIndex, type RecoveryPlace } from './recovery.js';
import { FRAME_HEADER_BYTES, SEGMENT_HEADER_BYTES, frameBatchLength, frameCrc } from '../segment/format.js';
import { scanSegment, walkFrames, type SegmentScan } from '../segment/scan.js';
import type { Segment } from '../segment/segment.js';

/** The most sealed segments of one log whose files stay open for readers. */
const OPEN_SEALED_MAX = 8;
/** The most sealed segments of all of a node's logs whose files stay open for readers. */
const OPEN_SEALED_OF_NODE_MAX = 64;
/** The sealed segments that readers have opened on each disk, oldest first. */
const openSealed = new WeakMap<object, Set<Segment>>();
/** Sealed segments whose index stays in memory. */
const LOADED_INDEXES_MAX = 64;

/** The segments of a log in order, their indexes and open files. */
export class SegmentList {
  /** Rises whenever bytes are removed from the log, so that a read in flight can tell that they may have changed under it. */
  epoch = 0;
  private uses = 0;

  constructor(
    private readonly place: RecoveryPlace,
    private readonly damage: Damage,
    public all: Segment[],
  ) {}

  get last(): Segment | undefined {
    return this.all[this.all.length - 1];
  }

  get byteLength(): number {
    let bytes = 0;
    for (const segment of this.all) bytes += segment.dataEnd;
    return bytes;
  }

  /** Last offset of the oldest segment; null while it is the only one. */
  get oldestEnd(): Offset | null {
    return this.all.length > 1 ? this.all[0].lastOffset : null;
  }

  /** Where each term begins in the log after `base`. */
  termStartsAfter(base: Offset): TermStart[] {
    const starts: TermStart[] = [];
    for (const segment of this.all) {
      if (segment.lastOffset <= base) continue;
      for (const { term, firstOffset: offset } of segment.termStarts) {
        const firstOffset = asOffset(Math.max(offset, base + 1));
        const last = starts.at(-1);
        if (last?.term === term) continue;
        if (last?.firstOffset === firstOffset) starts.pop();
        starts.push({ term, firstOffset });
      }
    }
    return starts;
  }

  /** See PartitionLog; 0 without segments. */
  retainedFrom({ since, bytes }: { readonly since: LogTime | null; readonly bytes: number | null }): number {
    const { all } = this;
    let left = this.byteLength;
    let first = 0;
    for (; first < all.length - 1; first++) {
      const { lastLogTime, dataEnd } = all[first];
      left -= dataEnd;
      const isOld = since !== null && lastLogTime < since;
      const isBeyond = bytes !== null && left >= bytes;
      if (!isOld && !isBeyond) break;
    }
    return all[first]?.base ?? 0;
  }

  /** Index of the segment that holds `offset`: the last one that begins at or below it; −1 when there is none. */
  find(offset: Offset): number {
    let low = 0;
    let high = this.all.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.all[middle].base <= offset) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  indexOf(segment: Segment): OffsetIndex {
    segment.lastUse = ++this.uses;
    if (segment.index) return segment.index;
    segment.index = OffsetIndex.loadSync(this.place.fs, segment.path, segment, this.place.indexIntervalBytes);
    if (segment.index === null) {
      rebuildIndex(this.place, segment);
      this.damage.findings.push({ kind: 'index-rebuilt', file: indexPath(segment.path) });
    }
    const loaded = this.all.filter((other) => other.sealed && other.index !== null && other !== segment);
    if (loaded.length >= LOADED_INDEXES_MAX) leastUsed(loaded).index = null;
    return segment.index!;
  }

  saveIndex(segment: Segment): void {
    try {
      segment.index?.saveSync(this.place.fs, segment.path, segment);
    } catch {
      // The index is only a cache: it is rebuilt when it is needed.
    }
  }

  /** Closes the least recently used file beyond OPEN_SEALED_MAX. It is called after a sealed segment has been opened. */
  limitOpen(): void {
    const open = this.all.filter((segment) => segment.sealed && segment.isOpen && !segment.isBusy);
    if (open.length > OPEN_SEALED_MAX) leastUsed(open).closeSync();
    const ofNode = openSealed.get(this.place.fs) ?? new Set();
    openSealed.set(this.place.fs, ofNode);
    for (const segment of this.all) if (segment.sealed && segment.isOpen) ofNode.add(segment);
    for (const segment of ofNode) {
      if (ofNode.size > OPEN_SEALED_OF_NODE_MAX && !segment.isBusy) segment.closeSync();
      if (!segment.isOpen) ofNode.delete(segment);
    }
  }

  /** Removes the files of segments that are no longer in the list, in the order given. */
  removeFiles(gone: readonly Segment[]): void {
    for (const segment of gone) {
      segment.retire();
      segment.unlinkSync(this.place.fs);
    }
    if (gone.length > 0) this.place.fs.syncDirectorySync(this.place.directory);
  }

  /** Scans a segment up to `durable` after a read has failed. This records the damage for repair, and indexes the frames around it. */
  examine(segment: Segment, durable: Offset): SegmentScan {
    const { fs, group, indexIntervalBytes } = this.place;
    const index = new OffsetIndex(indexIntervalBytes);
    // Bytes in flight are left out. A sealed segment is fully written, even if the watermark, which is saved late, is lower.
    const end = segment.sealed ? segment.lastOffset : asOffset(Math.min(segment.lastOffset, durable));
    const file = fs.openSync(segment.path, { readOnly: true });
    try {
      const scan = scanSegment(segment.backlog.over(file), {
        group,
        base: segment.base,
        stopAfter: end,
        visit: (frame) => {
          const { bytes, batchAt } = frame;
          index.add(batchFirstOffset(bytes, batchAt), frame, batchLogTime(bytes, batchAt));
        },
      });
      segment.index = index;
      for (const { fromOffset, toOffset, position, reason } of scan.gaps) {
        const to = asOffset(Math.min(toOffset ?? end + 1, end + 1));
        if (fromOffset >= to) continue;
        this.damage.note({ kind: 'corruption', file: segment.path, position, fromOffset, toOffset: to, reason });
      }
      return scan;
    } finally {
      file.closeSync();
    }
  }

  /**
   * Returns the segment without its frames after `after`; a sealed one becomes writable again. The file is not touched.
   * @throws TidelineError `storage-damaged` when the place of the cut cannot be found
   */
  shorten(segment: Segment, after: Offset): Segment {
    const index = this.indexOf(segment);
    const file = segment.openSync(this.place.fs);
    const from = index.positionAtOrBelow(after) ?? SEGMENT_HEADER_BYTES;
    let dropped = 0;
    const kept = {
      dataEnd: SEGMENT_HEADER_BYTES,
      chain: -1,
      lastOffset: asOffset(segment.base - 1),
      lastTerm: segment.previousTerm,
      lastLogTime: segment.previousLogTime,
    };
    const stopped = walkFrames(file, segment, { from, to: segment.dataEnd }, (bytes, at, position) => {
      const batchAt = at + FRAME_HEADER_BYTES;
      if (batchFirstOffset(bytes, batchAt) > after) {
        dropped++;
        return true;
      }
      kept.dataEnd = position + FRAME_HEADER_BYTES + frameBatchLength(bytes, at);
      kept.chain = frameCrc(bytes, at);
      kept.lastOffset = batchLastOffset(bytes, batchAt);
      kept.lastTerm = batchTerm(bytes, batchAt);
      kept.lastLogTime = batchLogTime(bytes, batchAt);
      return true;
    });
    if (kept.lastOffset < after && stopped < segment.dataEnd && dropped === 0) throw this.damage.errorAt(after);
    assert(kept.lastOffset === after, 'the log is cut between batches');
    const target = segment.sealed ? this.reopen(segment) : segment;
    const termStarts = segment.termStarts.filter((start) => start.firstOffset <= after);
    target.resumeFrom({ ...target, ...kept, batches: target.batches - dropped, termStarts });
    target.index = index;
    index.truncateAfter(after);
    target.forgetCursors();
    return target;
  }

  /** A fresh handle for a sealed segment that is written again; readers of the old one finish undisturbed. */
  private reopen(segment: Segment): Segment {
    const open = segment.copy();
    open.sealed = false;
    this.all[this.all.indexOf(segment)] = open;
    segment.retire();
    return open;
  }
}

const leastUsed = (segments: readonly Segment[]): Segment =>
  segments.reduce((least, segment) => (segment.lastUse < least.lastUse ? segment : least));
