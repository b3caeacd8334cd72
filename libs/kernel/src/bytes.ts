import { asOffset, type Offset } from './brand.js';
import { TidelineError } from './errors.js';

/*
 * Numbers in a buffer are little-endian. Those of 64 bits are read as two halves, since a BigInt would cost more, and are at most 2^53 − 1.
 */
const TWO_32 = 0x1_0000_0000;

export const readU64 = (buffer: Uint8Array, at: number): number => {
  const low = (buffer[at] | (buffer[at + 1] << 8) | (buffer[at + 2] << 16) | (buffer[at + 3] << 24)) >>> 0;
  const high = (buffer[at + 4] | (buffer[at + 5] << 8) | (buffer[at + 6] << 16) | (buffer[at + 7] << 24)) >>> 0;
  return high * TWO_32 + low;
};

export const writeU64 = (buffer: Uint8Array, at: number, value: number): void => {
  writeU32(buffer, at, value >>> 0);
  writeU32(buffer, at + 4, Math.floor(value / TWO_32));
};

export const readU32 = (buffer: Uint8Array, at: number): number =>
  (buffer[at] | (buffer[at + 1] << 8) | (buffer[at + 2] << 16) | (buffer[at + 3] << 24)) >>> 0;

export const writeU32 = (buffer: Uint8Array, at: number, value: number): void => {
  buffer[at] = value;
  buffer[at + 1] = value >>> 8;
  buffer[at + 2] = value >>> 16;
  buffer[at + 3] = value >>> 24;
};

/** Up to this length, `copyWords` is faster than `Buffer.copy`. */
export const WORD_COPY_BYTES_MAX = 512;

/**
 * Copies up to WORD_COPY_BYTES_MAX bytes, eight at a time. It allocates nothing, whereas the runtime allocates an object for every partial
 * copy of a buffer. Returns the position after the last byte written.
 */
export const copyWords = (to: DataView, at: number, from: DataView, start: number, end: number): number => {
  let source = start;
  let target = at;
  for (const last = end - 8; source <= last; source += 8, target += 8) {
    const word = from.getFloat64(source, true);
    // Every double keeps its bits, except NaN.
    if (Number.isNaN(word)) break;
    to.setFloat64(target, word, true);
  }
  for (; source <= end - 4; source += 4, target += 4) to.setInt32(target, from.getInt32(source, true), true);
  for (; source < end; source++, target++) to.setUint8(target, from.getUint8(source));
  return target;
};

/** Up to this length, a loop is faster than `Buffer.copy`. */
const LOOP_COPY_BYTES_MAX = 48;

/** Copies the bytes `start` … `end` of `from`, and returns the position after the last byte written. @throws RangeError */
export const copyBytes = (to: Uint8Array, at: number, from: Uint8Array, start = 0, end = from.length): number => {
  if (!(start <= end && end <= from.length)) throw new RangeError('the bytes to copy are outside their buffer');
  const length = end - start;
  if (length <= LOOP_COPY_BYTES_MAX) for (let i = 0; i < length; i++) to[at + i] = from[start + i];
  else to.set(length === from.length ? from : new Uint8Array(from.buffer, from.byteOffset + start, length), at);
  return at + length;
};

/** Returns a DataView of the same bytes, for reading them by words. */
export const wordsOf = ({ buffer, byteOffset, byteLength }: Uint8Array): DataView =>
  new DataView(buffer, byteOffset, byteLength);

const malformed = (what: string): never => {
  throw new TidelineError('malformed-frame', what);
};

/** Bounded reader: reading past the end throws `malformed-frame`; it never allocates from a length it read without checking it. */
export class ByteReader {
  readonly buffer: Buffer;
  position: number;
  readonly end: number;
  /** The level of the message, which has the fields of all levels up to this one (libs/wire codec.ts). */
  level = 1;

  constructor(bytes: Uint8Array, start = 0, end = bytes.byteLength) {
    this.buffer = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    this.position = start;
    this.end = end;
  }

  get remaining(): number {
    return this.end - this.position;
  }

  private take(length: number): number {
    const at = this.position;
    if (length > this.end - at) malformed(`needs ${length} bytes, ${this.end - at} left`);
    this.position = at + length;
    return at;
  }

  u8(): number {
    return this.buffer[this.take(1)];
  }

  u16(): number {
    const at = this.take(2);
    return this.buffer[at] | (this.buffer[at + 1] << 8);
  }

  u32(): number {
    return readU32(this.buffer, this.take(4));
  }

  /** A 64-bit unsigned number; more than 2^53 − 1 is malformed. */
  u64(): number {
    const value = readU64(this.buffer, this.take(8));
    if (!Number.isSafeInteger(value)) malformed('64-bit number out of range');
    return value;
  }

  offset(): Offset {
    return asOffset(this.u64());
  }

  /** LEB128, at most 53 bits. */
  varint(): number {
    let value = 0;
    let scale = 1;
    for (let i = 0; i < 8; i++) {
      const byte = this.u8();
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        if (!Number.isSafeInteger(value)) malformed('varint out of range');
        return value;
      }
      scale *= 128;
    }
    return malformed('varint too long');
  }

  bool(): boolean {
    return this.u8() !== 0;
  }

  /** A view, not a copy. */
  bytes(length: number): Buffer {
    const at = this.take(length);
    return this.buffer.subarray(at, at + length);
  }

  /** varint length, then that many bytes; a view, not a copy. */
  lengthPrefixed(): Buffer {
    return this.bytes(this.varint());
  }

  /** varint length, then UTF-8. */
  string(): string {
    const length = this.varint();
    const at = this.take(length);
    return this.buffer.toString('utf8', at, at + length);
  }

  rest(): Buffer {
    return this.bytes(this.end - this.position);
  }
}

/** A growing writer. `finish()` returns a view of the written bytes, valid until `position` is set back and they are overwritten. */
export class ByteWriter {
  buffer: Buffer;
  position = 0;
  /** The level of the message. The fields of all levels up to this one are written. */
  level = 1;
  /** A view of the buffer's bytes; null until bytes are first copied by words. */
  private words: DataView | null = null;

  constructor(capacity = 256) {
    this.buffer = Buffer.allocUnsafe(capacity);
  }

  ensure(more: number): void {
    const needed = this.position + more;
    if (needed <= this.buffer.length) return;
    const grown = Buffer.allocUnsafe(Math.max(needed, this.buffer.length * 2));
    this.buffer.copy(grown, 0, 0, this.position);
    this.buffer = grown;
    this.words = null;
  }

  u8(value: number): this {
    this.ensure(1);
    this.buffer[this.position++] = value;
    return this;
  }

  u16(value: number): this {
    this.ensure(2);
    this.buffer[this.position++] = value;
    this.buffer[this.position++] = value >>> 8;
    return this;
  }

  u32(value: number): this {
    this.ensure(4);
    writeU32(this.buffer, this.position, value);
    this.position += 4;
    return this;
  }

  u64(value: number): this {
    this.ensure(8);
    writeU64(this.buffer, this.position, value);
    this.position += 8;
    return this;
  }

  varint(value: number): this {
    this.ensure(8);
    this.position = writeVarint(this.buffer, this.position, value);
    return this;
  }

  bool(value: boolean): this {
    return this.u8(value ? 1 : 0);
  }

  bytes(value: Uint8Array): this {
    this.ensure(value.length);
    this.buffer.set(value, this.position);
    this.position += value.length;
    return this;
  }

  lengthPrefixed(value: Uint8Array): this {
    return this.varint(value.length).bytes(value);
  }

  /** Like `lengthPrefixed`, for a part of a buffer. `words` is an optional DataView of `bytes`, which speeds up short copies. */
  lengthPrefixedPart(bytes: Buffer, words: DataView | null, start: number, end: number): this {
    const length = end - start;
    this.varint(length).ensure(length);
    if (words !== null && length <= WORD_COPY_BYTES_MAX) {
      this.words ??= wordsOf(this.buffer);
      copyWords(this.words, this.position, words, start, end);
    } else bytes.copy(this.buffer, this.position, start, end);
    this.position += length;
    return this;
  }

  string(value: string): this {
    const length = Buffer.byteLength(value);
    this.varint(length);
    this.ensure(length);
    this.buffer.write(value, this.position, length, 'utf8');
    this.position += length;
    return this;
  }

  finish(): Buffer {
    return this.buffer.subarray(0, this.position);
  }
}

/** Writes a LEB128 number of at most 53 bits, and returns the position after it. The buffer must have room for it. */
export const writeVarint = (buffer: Uint8Array, at: number, value: number): number => {
  let end = at;
  let rest = value;
  while (rest > 0x7f) {
    buffer[end++] = (rest % 128) | 0x80;
    rest = Math.floor(rest / 128);
  }
  buffer[end++] = rest;
  return end;
};

/** Bytes a varint of this value takes, 1 … 8. */
export const varintSize = (value: number): number => {
  let size = 1;
  for (let rest = value; rest > 0x7f; rest = Math.floor(rest / 128)) size++;
  return size;
};
