import { assert } from '#kernel';

/**
 * Entries in the order of their last use (write or touch), for LRU eviction. An entry is identified by the offset of that use, which is
 * unique, and by its key's hash. Offsets only rise, so the order is a list of sorted segments:
 *
 *     segment   offsets, ascending, −offset for a removed one (a hole) · hashes at the same positions · 12 bytes a position
 *
 * Removal is two binary searches and a change of sign. A segment with more holes than items is packed, and joined with a neighbour if both
 * fit in one. So no call touches more than two segments, and at worst about half of the positions are holes.
 */
const SEGMENT_ITEMS = 4096;
/** Fewer holes than this are not worth packing. */
const HOLES_MIN = 32;

class Segment {
  readonly offsets = new Float64Array(SEGMENT_ITEMS);
  readonly hashes = new Uint32Array(SEGMENT_ITEMS);
  /** Positions in use, holes included. */
  count = 0;
  items = 0;
  /** Positions before this one are holes. */
  head = 0;

  pack(): void {
    const { offsets, hashes } = this;
    let to = 0;
    for (let at = this.head; at < this.count; at++) {
      if (offsets[at] < 0) continue;
      offsets[to] = offsets[at];
      hashes[to++] = hashes[at];
    }
    this.count = to;
    this.head = 0;
  }
}

export class UseOrder {
  private readonly segments: Segment[] = [];
  /** Largest offset so far. */
  private last = 0;

  get bytes(): number {
    return this.segments.length * SEGMENT_ITEMS * 12;
  }

  /** Offsets rise from call to call. */
  add(offset: number, hash: number): void {
    assert(offset > this.last, 'a use comes after all others');
    this.last = offset;
    let segment = this.segments.at(-1);
    if (!segment || segment.count === SEGMENT_ITEMS) this.segments.push((segment = new Segment()));
    segment.offsets[segment.count] = offset;
    segment.hashes[segment.count++] = hash;
    segment.items++;
  }

  /** The offset must be in the order. */
  remove(offset: number): void {
    const number = this.segmentOf(offset);
    const segment = this.segments[number];
    const { offsets } = segment;
    let low = segment.head;
    let high = segment.count - 1;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (Math.abs(offsets[middle]) < offset) low = middle + 1;
      else high = middle;
    }
    assert(offsets[low] === offset, 'an entry is not in the order of use');
    offsets[low] = -offset;
    segment.items--;
    while (segment.head < segment.count && offsets[segment.head] < 0) segment.head++;
    if (segment.items === 0) {
      // The last segment is kept, because it is about to be filled again.
      if (number === this.segments.length - 1) segment.count = segment.head = 0;
      else this.segments.splice(number, 1);
    } else if (segment.count - segment.head - segment.items > Math.max(segment.items, HOLES_MIN)) {
      segment.pack();
      if (!this.join(number - 1)) this.join(number);
    }
  }

  /** Returns the offset of the least recently used entry and sets `firstHash`. Returns 0 if the order is empty. */
  first(): number {
    const segment = this.segments[0];
    if (!segment || segment.items === 0) return 0;
    this.firstHash = segment.hashes[segment.head];
    return segment.offsets[segment.head];
  }

  /** Iterates over the offsets and hashes, the least recently used first. The order must not change meanwhile. */
  *uses(): Generator<readonly [offset: number, hash: number]> {
    for (const { offsets, hashes, head, count } of this.segments)
      for (let at = head; at < count; at++) if (offsets[at] > 0) yield [offsets[at], hashes[at]];
  }

  /** Key hash of the entry that `first` returned. */
  firstHash = 0;

  /** The last segment that begins at or before the offset. */
  private segmentOf(offset: number): number {
    const { segments } = this;
    let low = 0;
    let high = segments.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      const { offsets, head } = segments[middle];
      if (Math.abs(offsets[head]) <= offset) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  /** Joins the segment with the next one, if both fit in one. */
  private join(number: number): boolean {
    const left = this.segments[number];
    const right = this.segments[number + 1];
    if (!left || !right || left.items + right.items > SEGMENT_ITEMS) return false;
    left.pack();
    right.pack();
    left.offsets.set(right.offsets.subarray(0, right.count), left.count);
    left.hashes.set(right.hashes.subarray(0, right.count), left.count);
    left.count += right.count;
    left.items += right.items;
    this.segments.splice(number + 1, 1);
    return true;
  }
}
