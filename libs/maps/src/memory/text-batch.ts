/*
 * Additions and removals of short byte strings, in their order of arrival:
 *
 *     change     one byte with the text's length, plus REMOVED for a removal; then the text
 */
import { compareSpans, emptySpan, type Span } from './sorted-page.js';

export const BATCHED_TEXT_BYTES_MAX = 0x7f;
const REMOVED = 0x80;
/** The sort takes this for each change: two positions and a digit. */
const SORT_BYTES = 10;
/** A range of this many changes is sorted by insertion. */
const INSERTED_MAX = 12;
/** The changes that the sort looks at between two pauses. */
const STEP_CHANGES = 2048;
/** A digit is a byte plus one, or 0 behind a text's end. */
const DIGITS = 257;

/** Changes whose texts have the same first `depth` bytes. */
interface Range {
  readonly from: number;
  readonly to: number;
  readonly depth: number;
}

/** Gathers changes of a set in one buffer, and sorts them once, by a radix sort that begins with the first byte. */
export class TextBatch {
  count = 0;
  private readonly buffer: Buffer;
  private end = 0;
  /** The position of each change; in the texts' order after the sort. */
  private order = new Uint32Array(0);
  private spare = new Uint32Array(0);
  private digits = new Uint16Array(0);
  /** For each digit of the range that is being divided: first its number of changes, and then its next place. */
  private readonly places = new Uint32Array(DIGITS);
  private readonly spans = [emptySpan(), emptySpan()];

  /** The changes and their sort take about `bytes`. */
  constructor(bytes: number) {
    this.buffer = Buffer.allocUnsafeSlow(bytes);
  }

  /** The rest of the buffer has not been touched, and so takes no memory. */
  get usedBytes(): number {
    return this.end + this.order.length * SORT_BYTES;
  }

  /** Adds a change of the text `head + tail`. Returns false if it has no room. */
  add(head: string, tail: string, sign: 1 | -1): boolean {
    const { buffer } = this;
    const length = head.length + tail.length;
    let at = this.end;
    if (at + length + this.count * SORT_BYTES >= buffer.length) return false;
    buffer[at++] = sign > 0 ? length : length | REMOVED;
    for (let i = 0; i < head.length; i++) buffer[at++] = head.charCodeAt(i);
    for (let i = 0; i < tail.length; i++) buffer[at++] = tail.charCodeAt(i);
    this.end = at;
    this.count++;
    return true;
  }

  /** Points the span at the text of a sorted change, and returns the change's sign. */
  read(index: number, span: Span): number {
    const position = this.order[index];
    this.point(span, position, 0);
    return this.buffer[position] < REMOVED ? 1 : -1;
  }

  *sort(): Generator<void, void, undefined> {
    const { count, buffer } = this;
    [this.order, this.spare, this.digits] = [new Uint32Array(count), new Uint32Array(count), new Uint16Array(count)];
    for (let i = 0, at = 0; i < count; i++, at += 1 + (buffer[at] & ~REMOVED)) {
      this.order[i] = at;
      if (i % STEP_CHANGES === 0) yield;
    }
    const ranges: Range[] = [{ from: 0, to: count, depth: 0 }];
    for (let seen = 0; ranges.length > 0;) {
      const range = ranges.pop()!;
      if (range.to - range.from > INSERTED_MAX) yield* this.divide(range, ranges);
      else this.sortByInsertion(range);
      seen += range.to - range.from;
      if (seen < STEP_CHANGES) continue;
      seen = 0;
      yield;
    }
  }

  /** Orders a range by the first byte in which its texts differ, and adds the parts to `ranges`. */
  private *divide({ from, to, depth: known }: Range, ranges: Range[]): Generator<void, void, undefined> {
    const { places } = this;
    const isLong = to - from > STEP_CHANGES;
    const first = this.order[from];
    let depth = this.buffer[first] & ~REMOVED;
    for (let at = from; at < to && depth > known; at += STEP_CHANGES) {
      depth = this.commonBytes(first, { from: at, to: Math.min(to, at + STEP_CHANGES), depth: known }, depth);
      if (isLong) yield;
    }
    places.fill(0);
    for (let at = from; at < to; at += STEP_CHANGES) {
      this.countDigits(at, Math.min(to, at + STEP_CHANGES), depth);
      if (isLong) yield;
    }
    for (let digit = 0, at = from; at < to; digit++) {
      const size = places[digit];
      if (size > 1 && digit > 0) ranges.push({ from: at, to: at + size, depth: depth + 1 });
      places[digit] = at;
      at += size;
    }
    for (let at = from; at < to; at += STEP_CHANGES) {
      this.distribute(at, Math.min(to, at + STEP_CHANGES));
      if (isLong) yield;
    }
  }

  /** Returns how many bytes, up to `most`, the range's texts have in common with the one at position `first`. */
  private commonBytes(first: number, { from, to, depth }: Range, most: number): number {
    const { buffer, order } = this;
    let common = most;
    for (let i = from; i < to && common > depth; i++) {
      const position = order[i];
      const limit = Math.min(common, buffer[position] & ~REMOVED);
      for (common = depth; common < limit && buffer[position + 1 + common] === buffer[first + 1 + common];) common++;
    }
    return common;
  }

  private countDigits(from: number, to: number, depth: number): void {
    const { buffer, order, spare, digits, places } = this;
    for (let i = from; i < to; i++) {
      const position = (spare[i] = order[i]);
      digits[i] = depth < (buffer[position] & ~REMOVED) ? buffer[position + 1 + depth] + 1 : 0;
      places[digits[i]]++;
    }
  }

  private distribute(from: number, to: number): void {
    const { order, spare, digits, places } = this;
    for (let i = from; i < to; i++) order[places[digits[i]]++] = spare[i];
  }

  private sortByInsertion({ from, to, depth }: Range): void {
    const { order, spans } = this;
    for (let i = from + 1; i < to; i++) {
      const position = order[i];
      const text = this.point(spans[0], position, depth);
      let at = i;
      for (; at > from && compareSpans(text, this.point(spans[1], order[at - 1], depth)) < 0; at--)
        order[at] = order[at - 1];
      order[at] = position;
    }
  }

  private point(span: Span, position: number, skippedBytes: number): Span {
    span.buffer = this.buffer;
    span.start = position + 1 + skippedBytes;
    span.end = position + 1 + (this.buffer[position] & ~REMOVED);
    return span;
  }
}
