/*
 * One page of a `SortedBytes`, in one buffer:
 *
 *     item … | free | position …      items in their order of arrival; positions in the items' order, from the buffer's end downwards
 *
 *     item       varint length, that many bytes, and in a counted set a u32 count
 *     position   u16, where an item begins
 *
 * A removed item leaves its bytes until the page is copied. A page above PAGE_BYTES has one item, whose position is 0.
 */
export const PAGE_BYTES = 8192;
const POSITION_BYTES = 2;
/** A page's frame in a cache file begins with its capacity and its count of items, each as u32. */
const FRAME_HEAD_BYTES = 8;
/** Longer texts are copied by a native call, which costs more than a loop over a short one. */
const LOOPED_BYTES_MAX = 96;

/** Returns the text of these bytes, with one character for each. */
export const latin1Of = (bytes: Uint8Array): string =>
  (Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes)).toString('latin1');

const varintBytesOf = (value: number): number => (value < 0x80 ? 1 : 1 + varintBytesOf(value >>> 7));

/** A text where it lies. Its holder points it at one text after another. */
export interface Span {
  buffer: Buffer;
  start: number;
  end: number;
}

export const emptySpan = (): Span => ({ buffer: Buffer.alloc(0), start: 0, end: 0 });

export const compareSpans = ({ buffer, start, end }: Span, other: Span): number => {
  const { buffer: otherBuffer, start: otherStart, end: otherEnd } = other;
  const common = Math.min(end - start, otherEnd - otherStart);
  for (let i = 0; i < common; i++) {
    const order = buffer[start + i] - otherBuffer[otherStart + i];
    if (order !== 0) return order;
  }
  return end - start - (otherEnd - otherStart);
};

/** The text that is being searched for. Bytes compare faster than the characters of a string that was joined from parts. */
class Probe {
  bytes = Buffer.allocUnsafeSlow(PAGE_BYTES);
  length = 0;

  set(text: string): void {
    const { length } = text;
    if (length > this.bytes.length || (length <= PAGE_BYTES && this.bytes.length > PAGE_BYTES))
      this.bytes = Buffer.allocUnsafeSlow(Math.max(length, PAGE_BYTES));
    const { bytes } = this;
    this.length = length;
    if (length > LOOPED_BYTES_MAX) bytes.write(text, 'latin1');
    else for (let i = 0; i < length; i++) bytes[i] = text.charCodeAt(i);
  }

  isBelow(text: string): boolean {
    const { bytes, length } = this;
    const common = Math.min(length, text.length);
    for (let i = 0; i < common; i++) {
      const order = bytes[i] - text.charCodeAt(i);
      if (order !== 0) return order < 0;
    }
    return length < text.length;
  }
}

export const probe = new Probe();

const frameMemory = Buffer.allocUnsafeSlow(FRAME_HEAD_BYTES + PAGE_BYTES);

/** The bounds of the text that `locate` has found last. Returning both would allocate. */
let textStart = 0;
let textEnd = 0;

export class SortedPage {
  count = 0;
  /** The bytes of the present items and their positions. */
  usedBytes = 0;
  readonly buffer: Buffer;
  private freeStart = 0;
  /** The result of `sumOfCounts`; 0 if it is not known. */
  private knownSum = 0;

  constructor(
    /** A text above all items of earlier pages, and not above any item of this one. */
    public low: string,
    /** The capacity in bytes, or the memory itself. */
    memory: number | Buffer,
    /** The bytes of an item's count: 0 or 4. */
    private readonly countBytes: number,
  ) {
    this.buffer = typeof memory === 'number' ? Buffer.allocUnsafeSlow(memory) : memory;
  }

  /** Returns what a text of this length takes of a page. */
  static bytesOf(length: number, countBytes: number): number {
    return POSITION_BYTES + varintBytesOf(length) + length + countBytes;
  }

  get freeBytes(): number {
    return this.positionAt(this.count - 1) - this.freeStart;
  }

  /** The sum of the items' counts. Whoever changes the page must call `forgetSum`. */
  get sumOfCounts(): number {
    if (this.knownSum === 0) for (let index = 0; index < this.count; index++) this.knownSum += this.countAt(index);
    return this.knownSum;
  }

  forgetSum(): void {
    this.knownSum = 0;
  }

  /** Returns the probe's index. If it is absent, returns the complement (`~`) of the index that it would get. */
  search(): number {
    const { buffer } = this;
    const { bytes, length } = probe;
    let low = 0;
    let high = this.count;
    while (low < high) {
      const middle = (low + high) >>> 1;
      this.locate(middle);
      const start = textStart;
      const common = Math.min(textEnd - start, length);
      let i = 0;
      while (i < common && buffer[start + i] === bytes[i]) i++;
      const order = i < common ? buffer[start + i] - bytes[i] : textEnd - start - length;
      if (order === 0) return middle;
      if (order < 0) low = middle + 1;
      else high = middle;
    }
    return ~low;
  }

  textAt(index: number): string {
    this.locate(index);
    return this.buffer.toString('latin1', textStart, textEnd);
  }

  countAt(index: number): number {
    if (this.countBytes === 0) return 1;
    this.locate(index);
    return this.buffer.readUInt32LE(textEnd);
  }

  /** Points the span at an item's text, and returns its count. */
  read(index: number, span: Span): number {
    this.locate(index);
    span.buffer = this.buffer;
    span.start = textStart;
    span.end = textEnd;
    return this.countBytes === 0 ? 1 : this.buffer.readUInt32LE(textEnd);
  }

  setCount(index: number, count: number): void {
    this.locate(index);
    this.buffer.writeUInt32LE(count, textEnd);
  }

  /** Inserts the probe with a count of 1. The page must have room. */
  insert(index: number): void {
    const { buffer } = this;
    const first = this.positionAt(this.count - 1);
    if (index < this.count) buffer.copyWithin(first - POSITION_BYTES, first, this.positionAt(index - 1));
    this.write(index, { buffer: probe.bytes, start: 0, end: probe.length }, 1);
  }

  /** Writes an item whose position is free, as that behind the last item is. The page must have room. */
  write(index: number, text: Span, count: number): void {
    const { buffer, freeStart: start } = this;
    let at = start;
    let rest = text.end - text.start;
    for (; rest >= 0x80; rest >>>= 7) buffer[at++] = rest | 0x80;
    buffer[at++] = rest;
    at = copy(text.buffer, text.start, text.end, buffer, at);
    if (this.countBytes > 0) at = buffer.writeUInt32LE(count, at);
    this.enter(index, start, at);
  }

  remove(index: number): void {
    this.locate(index);
    this.usedBytes -= SortedPage.bytesOf(textEnd - textStart, this.countBytes);
    const first = this.positionAt(--this.count);
    if (index < this.count) this.buffer.copyWithin(first + POSITION_BYTES, first, this.positionAt(index));
  }

  /** Appends the items of another page from `from` to before `to`. They must sort after this page's, and fit. */
  append(other: SortedPage, from: number, to: number): this {
    for (let index = from; index < to; index++) {
      const start = other.locate(index);
      const end = copy(other.buffer, start, textEnd + this.countBytes, this.buffer, this.freeStart);
      this.enter(this.count, this.freeStart, end);
    }
    return this;
  }

  clone(): SortedPage {
    const clone = new SortedPage(this.low, this.buffer.length, this.countBytes);
    this.buffer.copy(clone.buffer);
    [clone.count, clone.usedBytes, clone.freeStart] = [this.count, this.usedBytes, this.freeStart];
    return clone;
  }

  /**
   * Returns the items and their positions, for a cache file. It leaves out all that may be part of an erased value: the bytes of removed
   * items, the free bytes, which were never cleared, and `low`. The next call reuses the result's memory.
   */
  toFrame(): Buffer {
    const { buffer, count, usedBytes, freeStart } = this;
    const bytes = FRAME_HEAD_BYTES + usedBytes;
    const page = new SortedPage(
      '',
      bytes > frameMemory.length ? bytes : frameMemory.subarray(0, bytes),
      this.countBytes,
    );
    if (freeStart + POSITION_BYTES * count > usedBytes) page.append(this, 0, count);
    else {
      buffer.copy(page.buffer, 0, 0, freeStart);
      buffer.copy(page.buffer, page.positionAt(count - 1), this.positionAt(count - 1));
    }
    const itemsEnd = usedBytes - POSITION_BYTES * count;
    page.buffer.copyWithin(FRAME_HEAD_BYTES, 0, itemsEnd).writeUInt32LE(buffer.length, 0);
    page.buffer.writeUInt32LE(count, 4);
    return page.buffer;
  }

  /** The caller must set `low`. */
  static ofFrame(frame: Buffer, countBytes: number): SortedPage {
    const page = new SortedPage('', frame.readUInt32LE(0), countBytes);
    page.count = frame.readUInt32LE(4);
    page.usedBytes = frame.length - FRAME_HEAD_BYTES;
    page.freeStart = page.usedBytes - POSITION_BYTES * page.count;
    frame.copy(page.buffer, 0, FRAME_HEAD_BYTES, FRAME_HEAD_BYTES + page.freeStart);
    frame.copy(page.buffer, page.positionAt(page.count - 1), FRAME_HEAD_BYTES + page.freeStart);
    return page;
  }

  /** Returns what the items before `to` take of a page. */
  bytesBefore(to: number): number {
    let bytes = 0;
    for (let index = 0; index < to; index++) bytes += POSITION_BYTES + this.countBytes - this.locate(index) + textEnd;
    return bytes;
  }

  private enter(index: number, start: number, end: number): void {
    const at = this.positionAt(index);
    this.buffer[at] = start;
    this.buffer[at + 1] = start >>> 8;
    this.count++;
    this.freeStart = end;
    this.usedBytes += POSITION_BYTES + end - start;
  }

  private positionAt(index: number): number {
    return this.buffer.length - POSITION_BYTES * (index + 1);
  }

  /** Sets `textStart` and `textEnd`, and returns where the item begins. */
  private locate(index: number): number {
    const { buffer } = this;
    const position = this.positionAt(index);
    const start = buffer[position] | (buffer[position + 1] << 8);
    let at = start;
    let length = 0;
    for (let shift = 0; ; shift += 7) {
      const byte = buffer[at++];
      length |= (byte & 0x7f) << shift;
      if (byte < 0x80) break;
    }
    textStart = at;
    textEnd = at + length;
    return start;
  }
}

/** Returns the end of the copy. */
const copy = (from: Buffer, start: number, end: number, to: Buffer, at: number): number => {
  if (end - start > LOOPED_BYTES_MAX) return at + from.copy(to, at, start, end);
  let next = at;
  for (let i = start; i < end; i++) to[next++] = from[i];
  return next;
};
