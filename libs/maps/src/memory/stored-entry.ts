import { crc32 } from 'node:zlib';
import { WORD_COPY_BYTES_MAX, copyWords, hashKey, isHiddenKey, readU32, readU64, writeU32 } from '#kernel';
import { continuedCrc } from '#wire';
import type { ArenaChunk } from './arena.js';
import type { BlockedValue } from './blocked-value.js';

/**
 * An entry as it lies in an arena chunk and in a snapshot. Little endian, starts at a multiple of 4.
 *
 *     u8      flags          1 expires · 2 content type by number · 4 content type in place · 8 data type · 16 computed · 32 touched
 *                            128 details, only in compacted topics
 *     u64     offset
 *     u64     log time
 *     u64     expires at, by its own TTL          if 1
 *     u64     offset of the last touch            if 32
 *     u16     number of the content type          if 2
 *     u16     number of the data type             if 8
 *     varint  key length     then the key
 *     varint  value length   then the value
 *     varint  length, content type (UTF-8)        if 4
 *     varint  length, details (record-details.ts) if 128
 *     0–3     bytes of padding
 *
 * The fields from key length to value have the layout of most records, so they are copied in one call.
 *
 * The log time is that of the last write or touch. Numbers of content and data types refer to the view's name table (name-table.ts).
 * *Computed* marks a value that a command made rather than copied from its record. Details count neither for the digest nor for
 * size limits, so hosts may differ in them.
 *
 * In an arena, and never in a snapshot, a large collection may be in blocks (blocked-entries.ts). Flag 64 is then set, and the value is
 *
 *     u32     number of the blocked entry
 *     u32     length of the value
 */
export const EntryFlag = {
  Expires: 1,
  ContentTypeNumber: 2,
  ContentTypeInline: 4,
  DataType: 8,
  Computed: 16,
  Touched: 32,
  InBlocks: 64,
  Details: 128,
} as const;
/** Flags that a snapshot may have. */
const FLAGS_KNOWN = 255 - EntryFlag.InBlocks;
/** Bytes in the place of a value that lies in blocks. */
const BLOCKED_REFERENCE_BYTES = 8;

/** Bytes before the key length, by flags. */
export const KEY_LENGTH_AT = Uint8Array.from(
  { length: 2 * EntryFlag.Details },
  (_, flags) =>
    17 +
    (flags & EntryFlag.Expires ? 8 : 0) +
    (flags & EntryFlag.Touched ? 8 : 0) +
    (flags & EntryFlag.ContentTypeNumber ? 2 : 0) +
    (flags & EntryFlag.DataType ? 2 : 0),
);

export const ENTRY_ALIGNMENT = 4;
/** Bytes of the smallest entry: flags, offset, log time, key length and value length, padded. */
export const STORED_ENTRY_BYTES_MIN = 20;

/** The entry that is to be stored. Each view reuses one draft, so that nothing is allocated per record. */
export class EntryDraft {
  hash = 0;
  /** The buffer with the key and an inline content type. */
  bytes: Buffer = EMPTY;
  /** A DataView of `bytes`, for copying by words; null if there is none. */
  words: DataView | null = null;
  keyStart = 0;
  keyEnd = 0;
  valueBytes: Buffer = EMPTY;
  valueStart = 0;
  valueEnd = 0;
  offset = 0;
  logTime = 0;
  /** Offset of the last touch; −1: not touched since it was written. */
  touchedAt = -1;
  /** Log time at which the entry's own TTL ends; −1: never. */
  expiresAt = -1;
  /** Number of the content type; −1: none, or inline. */
  contentType = -1;
  /** Bounds of an inline content type in `bytes`; −1: none, or by number. */
  typeStart = -1;
  typeEnd = -1;
  /** Number of the data type; −1: a plain value. */
  dataType = -1;
  computed = false;
  /** The details of the entry's record; null: none are kept. */
  details: Buffer | null = null;
  /** Whether the key or value is in an arena chunk, perhaps in the very entry that this one replaces. */
  isInArena = false;
  /** The value, if it is in blocks; `valueBytes` and its bounds are then ignored. Storing the entry resets it to null. */
  blocks: BlockedValue | null = null;
  private readonly reference = Buffer.alloc(BLOCKED_REFERENCE_BYTES);

  /** Makes the draft a copy of a stored entry, but for its log time. `blocks` is the entry's value if that is in blocks. */
  copy(hash: number, entry: StoredEntry, blocks: BlockedValue | null): void {
    this.hash = hash;
    this.bytes = this.valueBytes = entry.chunk;
    this.words = entry.words;
    this.isInArena = true;
    this.keyStart = entry.keyStart;
    this.keyEnd = entry.keyEnd;
    this.valueStart = entry.valueStart;
    this.valueEnd = entry.valueEnd;
    this.blocks = blocks;
    this.offset = entry.offset;
    this.touchedAt = entry.usedAt === entry.offset ? -1 : entry.usedAt;
    this.expiresAt = entry.ttlEnd === Infinity ? -1 : entry.ttlEnd;
    this.contentType = entry.contentType;
    this.typeStart = entry.typeStart;
    this.typeEnd = entry.typeEnd;
    this.dataType = entry.dataType;
    this.details = entry.details;
    this.computed = (entry.flags & EntryFlag.Computed) !== 0;
  }

  /** Makes the draft's value a reference to the blocked entry with this number. */
  refer(number: number, { length }: BlockedValue): void {
    writeU32(this.reference, 0, number);
    writeU32(this.reference, 4, length);
    this.valueBytes = this.reference;
    this.valueStart = 0;
    this.valueEnd = BLOCKED_REFERENCE_BYTES;
  }

  /** Returns what `StoredEntry.digestLaneA` gives once the draft is stored. */
  digestLaneA(): number {
    const { hash, offset, touchedAt, expiresAt, valueStart, valueEnd } = this;
    return digestLaneA(
      hash,
      offset,
      touchedAt < 0 ? offset : touchedAt,
      expiresAt < 0 ? Infinity : expiresAt,
      valueEnd - valueStart,
      this.computed ? hashValue(this.valueBytes, valueStart, valueEnd) : COPIED,
    );
  }

  get storedBytes(): number {
    const keyLength = this.keyEnd - this.keyStart;
    const valueLength = this.valueEnd - this.valueStart;
    let size = 17 + lengthSize(keyLength) + keyLength + lengthSize(valueLength) + valueLength;
    if (this.expiresAt >= 0) size += 8;
    if (this.touchedAt >= 0) size += 8;
    if (this.contentType >= 0) size += 2;
    if (this.typeStart >= 0) size += lengthSize(this.typeEnd - this.typeStart) + this.typeEnd - this.typeStart;
    if (this.dataType >= 0) size += 2;
    if (this.details !== null) size += lengthSize(this.details.length) + this.details.length;
    return (size + 3) & ~3;
  }

  get isHidden(): boolean {
    return isHiddenKey(this.bytes, this.keyStart, this.keyEnd);
  }

  /** Writes `storedBytes` bytes. It avoids `chunk.bytes` where possible, which saves a cache miss. */
  writeTo(chunk: ArenaChunk, start: number): void {
    const { words } = chunk;
    words.setUint8(
      start,
      (this.expiresAt >= 0 ? EntryFlag.Expires : 0) |
        (this.contentType >= 0 ? EntryFlag.ContentTypeNumber : 0) |
        (this.typeStart >= 0 ? EntryFlag.ContentTypeInline : 0) |
        (this.dataType >= 0 ? EntryFlag.DataType : 0) |
        (this.computed ? EntryFlag.Computed : 0) |
        (this.touchedAt >= 0 ? EntryFlag.Touched : 0) |
        (this.details !== null ? EntryFlag.Details : 0) |
        (this.blocks !== null ? EntryFlag.InBlocks : 0),
    );
    let at = writeNumber(words, start + 1, this.offset);
    at = writeNumber(words, at, this.logTime);
    if (this.expiresAt >= 0) at = writeNumber(words, at, this.expiresAt);
    if (this.touchedAt >= 0) at = writeNumber(words, at, this.touchedAt);
    if (this.contentType >= 0) at = writeShort(words, at, this.contentType);
    if (this.dataType >= 0) at = writeShort(words, at, this.dataType);
    at = writeLength(words, at, this.keyEnd - this.keyStart);
    const valueLength = this.valueEnd - this.valueStart;
    // Key and value are further apart if another field lies between them, or if the value's length is not encoded minimally.
    if (this.valueBytes === this.bytes && this.valueStart - this.keyEnd === lengthSize(valueLength)) {
      if (this.words !== null && this.valueEnd - this.keyStart <= WORD_COPY_BYTES_MAX) {
        at = copyWords(words, at, this.words, this.keyStart, this.valueEnd);
      } else at = copyBytes(chunk.bytes, at, this.bytes, this.keyStart, this.valueEnd);
    } else {
      at = copyBytes(chunk.bytes, at, this.bytes, this.keyStart, this.keyEnd);
      at = writeLength(words, at, valueLength);
      at = copyBytes(chunk.bytes, at, this.valueBytes, this.valueStart, this.valueEnd);
    }
    if (this.typeStart >= 0) {
      at = writeLength(words, at, this.typeEnd - this.typeStart);
      at = copyBytes(chunk.bytes, at, this.bytes, this.typeStart, this.typeEnd);
    }
    if (this.details !== null) {
      at = writeLength(words, at, this.details.length);
      at = copyBytes(chunk.bytes, at, this.details, 0, this.details.length);
    }
    while ((at & 3) !== 0) words.setUint8(at++, 0);
  }
}

/** A reusable cursor over the fields of a stored entry. The fields are valid until the cursor moves or the entry's slot changes. */
export class StoredEntry {
  chunk: Buffer = EMPTY;
  /** A DataView of `chunk`; null if there is none. */
  words: DataView | null = null;
  start = 0;
  /** End of the entry, padding included. */
  end = 0;
  flags = 0;
  keyStart = 0;
  keyEnd = 0;
  offset = 0;
  logTime = 0;
  /** Offset of the last write or touch, which is unique in the view. */
  usedAt = 0;
  /** Log time at which the entry's own TTL ends; Infinity: it has none. */
  ttlEnd = Infinity;
  /** Log time at which the entry expires, by its TTL or by being idle; Infinity: never. */
  expiresAt = Infinity;
  contentType = -1;
  typeStart = -1;
  typeEnd = -1;
  dataType = -1;
  valueStart = 0;
  valueEnd = 0;
  /** Start of the details, if the flags say that there are any. They end where the padding begins. */
  private detailsStart = 0;
  /** End of the entry without its padding. */
  unpaddedEnd = 0;
  /** Offset, key hash, location and digest lane of the entry that was stored last, in any slot. */
  newestOffset = -1;
  newestHash = 0;
  newestLocation = 0;
  newestLaneA = 0;
  /** The highest offset of an entry that was loaded or copied into any slot, hidden ones aside. */
  highestAdopted = 0;

  /** Entries expire after `idleMs` without use. */
  constructor(private readonly idleMs = Infinity) {}

  /** Moves to the entry at `start`, which this process must have written or checked. */
  read(chunk: Buffer, start: number, words: DataView | null = null): this {
    this.chunk = chunk;
    this.words = words;
    this.start = start;
    const flags = chunk[start];
    this.flags = flags;
    if (words === null) {
      this.offset = readU64(chunk, start + 1);
      this.logTime = readU64(chunk, start + 9);
    } else {
      this.offset = readNumber(words, start + 1);
      this.logTime = readNumber(words, start + 9);
    }
    this.usedAt = this.offset;
    this.ttlEnd = Infinity;
    this.contentType = this.typeStart = this.typeEnd = this.dataType = -1;
    let at = start + KEY_LENGTH_AT[flags];
    if (flags !== 0) {
      const expires = flags & EntryFlag.Expires ? 8 : 0;
      if (expires) this.ttlEnd = readU64(chunk, start + 17);
      if (flags & EntryFlag.Touched) this.usedAt = readU64(chunk, start + 17 + expires);
      if (flags & EntryFlag.DataType) this.dataType = chunk[at - 2] | (chunk[at - 1] << 8);
      if (flags & EntryFlag.ContentTypeNumber) {
        const number = start + 17 + expires + (flags & EntryFlag.Touched ? 8 : 0);
        this.contentType = chunk[number] | (chunk[number + 1] << 8);
      }
    }
    const keyLength = this.readLength(at);
    this.keyStart = this.position;
    this.keyEnd = this.position + keyLength;
    const mayIdle = this.idleMs === Infinity || this.isHidden;
    this.expiresAt = mayIdle ? this.ttlEnd : Math.min(this.ttlEnd, this.logTime + this.idleMs);
    const valueLength = this.readLength(this.keyEnd);
    this.valueStart = this.position;
    at = this.position + valueLength;
    this.valueEnd = at;
    if (flags & EntryFlag.ContentTypeInline) {
      const length = this.readLength(at);
      this.typeStart = this.position;
      at = this.position + length;
      this.typeEnd = at;
    }
    if (flags & EntryFlag.Details) {
      const length = this.readLength(at);
      this.detailsStart = this.position;
      at = this.position + length;
    }
    this.unpaddedEnd = at;
    this.end = (at + 3) & ~3;
    return this;
  }

  /** Moves to an entry in untrusted bytes that end at `end`. Returns false if no valid entry fits there. */
  readChecked(chunk: Buffer, start: number, end: number): boolean {
    // Reads beyond a buffer give undefined, and so zeros; lengths are checked before they are used, at the latest by `end`.
    if (end - start < STORED_ENTRY_BYTES_MIN || (chunk[start] & ~FLAGS_KNOWN) !== 0) return false;
    this.read(chunk, start);
    return (
      this.end <= end &&
      this.keyEnd <= end &&
      this.valueStart <= end &&
      Number.isSafeInteger(this.offset) &&
      Number.isSafeInteger(this.logTime) &&
      Number.isSafeInteger(this.usedAt) &&
      (this.ttlEnd === Infinity || Number.isSafeInteger(this.ttlEnd))
    );
  }

  /** `hash` is the hash of the entry's key. */
  digestLaneA(hash: number): number {
    const { offset, usedAt, ttlEnd, valueStart, valueEnd } = this;
    const valueHash = this.flags & EntryFlag.Computed ? hashValue(this.chunk, valueStart, valueEnd) : COPIED;
    return digestLaneA(hash, offset, usedAt, ttlEnd, valueEnd - valueStart, valueHash);
  }

  /** Returns the log time at which the draft's entry will expire; Infinity: never. */
  expiryOf(draft: EntryDraft): number {
    const { expiresAt, logTime } = draft;
    const ttlEnd = expiresAt < 0 ? Infinity : expiresAt;
    return this.idleMs === Infinity || draft.isHidden ? ttlEnd : Math.min(ttlEnd, logTime + this.idleMs);
  }

  get isHidden(): boolean {
    return isHiddenKey(this.chunk, this.keyStart, this.keyEnd);
  }

  hasKey(key: Uint8Array): boolean {
    const { chunk, words, keyStart } = this;
    const { length } = key;
    if (this.keyEnd - keyStart !== length) return false;
    let i = 0;
    if (words !== null) {
      for (; i < length - 3; i += 4) {
        const word = key[i] | (key[i + 1] << 8) | (key[i + 2] << 16) | (key[i + 3] << 24);
        if (words.getInt32(keyStart + i, true) !== word) return false;
      }
    }
    for (; i < length; i++) if (chunk[keyStart + i] !== key[i]) return false;
    return true;
  }

  get isInBlocks(): boolean {
    return (this.flags & EntryFlag.InBlocks) !== 0;
  }

  /** Number of the blocked entry that has the value. */
  get blockedNumber(): number {
    return readU32(this.chunk, this.valueStart);
  }

  /** Length of the value, also if it is in blocks. */
  get valueLength(): number {
    return this.isInBlocks ? readU32(this.chunk, this.valueStart + 4) : this.valueEnd - this.valueStart;
  }

  get valueText(): string {
    return this.chunk.toString('utf8', this.valueStart, this.valueEnd);
  }

  get key(): Buffer {
    return this.chunk.subarray(this.keyStart, this.keyEnd);
  }

  get value(): Buffer {
    return this.chunk.subarray(this.valueStart, this.valueEnd);
  }

  get details(): Buffer | null {
    return this.flags & EntryFlag.Details ? this.chunk.subarray(this.detailsStart, this.unpaddedEnd) : null;
  }

  private position = 0;

  private readLength(start: number): number {
    const { chunk } = this;
    const byte = chunk[start];
    if (byte < 0x80) {
      this.position = start + 1;
      return byte;
    }
    let at = start + 1;
    let value = byte & 0x7f;
    for (let shift = 7; shift < 28; shift += 7) {
      const next = chunk[at++];
      value |= (next & 0x7f) << shift;
      if (next < 0x80) break;
    }
    this.position = at;
    return value;
  }
}

const EMPTY = Buffer.alloc(0);
/** Up to this length, a loop is faster than `Buffer.copy`. */
const LOOP_COPY_BYTES_MAX = 32;

const lengthSize = (length: number): number => (length < 0x80 ? 1 : length < 0x4000 ? 2 : length < 0x200000 ? 3 : 4);

const writeLength = (chunk: DataView, start: number, length: number): number => {
  let at = start;
  let rest = length;
  while (rest > 0x7f) {
    chunk.setUint8(at++, (rest & 0x7f) | 0x80);
    rest >>>= 7;
  }
  chunk.setUint8(at++, rest);
  return at;
};

const writeShort = (chunk: DataView, at: number, value: number): number => {
  chunk.setUint16(at, value, true);
  return at + 2;
};

const writeNumber = (chunk: DataView, at: number, value: number): number => {
  chunk.setInt32(at, value, true);
  chunk.setInt32(at + 4, value / 0x1_0000_0000, true);
  return at + 8;
};

/** Reads a number as `readU64` does, with a fourth of the accesses to memory. */
const readNumber = (chunk: DataView, at: number): number =>
  chunk.getUint32(at + 4, true) * 0x1_0000_0000 + chunk.getUint32(at, true);

export const copyBytes = (to: Buffer, at: number, from: Buffer, start: number, end: number): number => {
  const length = end - start;
  if (length > LOOP_COPY_BYTES_MAX) from.copy(to, at, start, end);
  else for (let i = 0; i < length; i++) to[at + i] = from[start + i];
  return at + length;
};

/** From this length on, zlib's CRC-32 is faster than `hashKey`, by far for collections. */
const CHECKSUM_BYTES_MIN = 256;

const hashValue = (bytes: Buffer, start: number, end: number): number =>
  end - start < CHECKSUM_BYTES_MIN ? hashKey(bytes, start, end) : crc32(bytes.subarray(start, end));

/** Returns what `hashValue` gives for the value in one piece. */
export const hashBlocks = (value: BlockedValue): number => {
  if (value.length < CHECKSUM_BYTES_MIN) return hashKey(value.toBuffer());
  let checksum = crc32(value.head);
  for (const { bytes } of value.blocks) checksum = continuedCrc(bytes, checksum);
  return checksum;
};

/** The value hash of a value that was copied from its record. */
const COPIED = -1;

/**
 * An entry's share of its slot's digest, in two lanes of 32 bits. An entry copied from the log is identified by its key and offset, since
 * the log is checksummed and equal everywhere. A computed value is hashed too, since hosts could compute differently.
 */
export const digestLaneA = (
  hash: number,
  offset: number,
  usedAt: number,
  ttlEnd: number,
  valueLength: number,
  valueHash: number,
): number => {
  let h = Math.imul(hash ^ Math.imul(offset | 0, 0x9e3779b1), 0x85ebca6b);
  h ^= Math.imul((offset / 0x1_0000_0000) | 0, 0x27d4eb2f) ^ Math.imul(valueLength, 0xc2b2ae35);
  if (ttlEnd !== Infinity) h = Math.imul(h ^ (h >>> 15), 0x2c1b3c6d) ^ (ttlEnd | 0) ^ (ttlEnd / 0x1_0000_0000);
  if (usedAt !== offset) h = Math.imul(h ^ (h >>> 14), 0x9e3779b1) ^ (usedAt | 0) ^ (usedAt / 0x1_0000_0000);
  if (valueHash !== COPIED) h = Math.imul(h ^ (h >>> 13), 0x297a2d39) ^ valueHash;
  return finish(h);
};

export const digestLaneB = (hash: number, offset: number, laneA: number): number =>
  finish(Math.imul(hash, 0x165667b1) + Math.imul(offset | 0, 0x7feb352d) + Math.imul(laneA, 0x846ca68b));

const finish = (value: number): number => {
  let h = value ^ (value >>> 16);
  h = Math.imul(h, 0x7feb352d);
  h ^= h >>> 15;
  h = Math.imul(h, 0x846ca68b);
  return h ^ (h >>> 16);
};
