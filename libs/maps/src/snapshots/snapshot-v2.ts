import { crc32 } from 'node:zlib';
import {
  BATCH_BYTES_MAX,
  ByteReader,
  ByteWriter,
  HUGE_COLLECTION_BYTES_MAX,
  SLOTS,
  TidelineError,
  isTidelineError,
  readU32,
  readU64,
  writeU32,
} from '#kernel';
import { continuedCrc } from '#wire';
import { digestText } from '../state/view-state.js';

/**
 * Snapshot of one partition of a map view, version 2. Little endian. A sequence of sections without gaps, and a footer:
 *
 *     file     = preamble · slot* · table · footer
 *     preamble = head section · results section, one or more
 *     slot     = slot section · entries section*                  for each slot that has ever been used, rising
 *     section  = u32 length of the body · u8 kind · body · u32 CRC-32 of kind and body
 *
 *     1 head     u32 magic "TLVS" · u8 version (2) · u64 offset · u64 logTime · u64 malformedCount
 *                varint count × string content type · varint count × string data type      (tables that stored entries refer to)
 *     2 results  u64 evictedThrough
 *                varint count × (u64 firstOffset · u64 lastOffset · bool ok · string code, message · u64 entryOffset
 *                    · varint length, result as #wire encodes it, if there is one)
 *     3 slot     u8 slot · varint entries · u32 × 2 digest · u32 × 2 removed digest (see Slot)
 *     4 entries  stored entries of the last slot (stored-entry.ts), as many as make up an arena chunk, or one
 *     6 table    u64 bytes of the preamble · u32 (0)
 *                varint count × (u8 slot · u64 position · u64 bytes · u32 (0) · varint entries · u32 × 2 digest)
 *     footer     u64 position of the table section · u32 its bytes · u32 CRC-32 of these twelve bytes · u32 magic "TLVE"
 *
 * The fields that are 0 hold checksums in snapshots of 0.1.0; no version reads them. This version reads only the counts and digests
 * from the table; 0.1.0 reads all of it.
 *
 * A snapshot is read sequentially (SnapshotReader). An entries section is copied as an arena chunk, so only the index is built.
 */
export const MAGIC = 0x53564c54;
const MAGIC_END = 0x45564c54;
export const VERSION = 2;
export const Section = { Head: 1, Results: 2, Slot: 3, Entries: 4, Table: 6 } as const;

export const SNAPSHOT_FOOTER_BYTES = 20;
/** Minimum bytes of a slot's row in the table. */
const SLOT_PLACE_BYTES_MIN = 30;

/** Where one slot lies in a snapshot, and what it holds. */
export interface SlotPlace {
  readonly slot: number;
  readonly position: number;
  readonly bytes: number;
  readonly entries: number;
  readonly digestA: number;
  readonly digestB: number;
}

export interface SnapshotTotals {
  /** Number of slots that have ever been used. */
  readonly slots: number;
  readonly entries: number;
  /** The digest of the whole view, which is the sum of its slots' digests. */
  readonly digest: string;
}

export const SECTION_HEAD_BYTES = 5;
export const CRC_BYTES = 4;
/** The largest entry, with room for names and headers. */
const SECTION_BYTES_MAX = HUGE_COLLECTION_BYTES_MAX + BATCH_BYTES_MAX;

/** Begins a section, and returns its start for `endSection`. */
export const beginSection = (out: ByteWriter, kind: number): number => {
  const start = out.position;
  out.u32(0).u8(kind);
  return start;
};

/** Writes the section's length, and after it the checksum of kind and body. */
export const endSection = (out: ByteWriter, start: number): void => {
  writeU32(out.buffer, start, out.position - start - SECTION_HEAD_BYTES);
  out.u32(crc32(out.buffer.subarray(start + 4, out.position)));
};

export const readTable = (reader: ByteReader): SnapshotTotals => {
  reader.u64();
  reader.u32();
  const slots = reader.varint();
  if (slots > SLOTS || slots * SLOT_PLACE_BYTES_MIN > reader.remaining) damaged('its table does not fit');
  let entries = 0;
  let digestA = 0;
  let digestB = 0;
  for (let left = slots; left > 0; left--) {
    // The slot's number, position and length are skipped.
    reader.u8();
    reader.u64();
    reader.u64();
    reader.u32();
    entries += reader.varint();
    digestA = (digestA + reader.u32()) | 0;
    digestB = (digestB + reader.u32()) | 0;
  }
  return { slots, entries, digest: digestText(digestA, digestB) };
};

/** Writes table and footer after `position` bytes of the snapshot. Returns a copy of the table. */
export const writeEnd = (
  out: ByteWriter,
  position: number,
  { preambleBytes, places }: { readonly preambleBytes: number; readonly places: readonly SlotPlace[] },
): Buffer => {
  const start = beginSection(out, Section.Table);
  out.u64(preambleBytes).u32(0).varint(places.length);
  for (const { slot, position, bytes, entries, digestA, digestB } of places)
    out.u8(slot).u64(position).u64(bytes).u32(0).varint(entries).u32(digestA).u32(digestB);
  endSection(out, start);
  const footer = out.position;
  out.u64(position).u32(footer - start);
  out.u32(crc32(out.buffer.subarray(footer, out.position))).u32(MAGIC_END);
  return Buffer.from(out.buffer.subarray(start, footer));
};

/** @throws TidelineError `storage-damaged` */
export const checkFooter = (footer: Buffer, fileBytes: number): void => {
  if (footer.length !== SNAPSHOT_FOOTER_BYTES || readU32(footer, 16) !== MAGIC_END) damaged('it has no end');
  if (crc32(footer.subarray(0, 12)) !== readU32(footer, 12)) damaged('a checksum does not match at its end');
  if (readU64(footer, 0) + readU32(footer, 8) + SNAPSHOT_FOOTER_BYTES !== fileBytes)
    damaged('its end is not where it says');
};

/** Reads a table's whole section. @throws TidelineError `storage-damaged` */
export const decodeSnapshotTable = (section: Buffer): SnapshotTotals =>
  asDamage(() => {
    let totals: SnapshotTotals | null = null;
    new SectionReader().push(section, (kind, body) => {
      if (kind === Section.Table) totals = readWhole(body, readTable);
    });
    return totals ?? damaged('its table is cut off');
  });

export const damaged = (what: string): never => {
  throw new TidelineError('storage-damaged', `the snapshot is damaged: ${what}`);
};

/** Calls `read`, and reports bytes that do not parse as `storage-damaged`. */
export const asDamage = <T>(read: () => T): T => {
  try {
    return read();
  } catch (error) {
    if (!isTidelineError(error, 'malformed-frame')) throw error;
    throw new TidelineError('storage-damaged', `the snapshot is damaged: ${error.message}`, { cause: error });
  }
};

export const readWhole = <T>(body: Buffer, read: (reader: ByteReader) => T): T => {
  const reader = new ByteReader(body);
  const value = read(reader);
  if (reader.remaining > 0) damaged('a section is too long');
  return value;
};

const NO_BYTES = Buffer.alloc(0);

/** Splits a byte stream into sections, and checks their checksums. A body is valid until the next push or the next section. */
export class SectionReader {
  private readonly head = Buffer.alloc(SECTION_HEAD_BYTES);
  private readonly crc = Buffer.alloc(CRC_BYTES);
  private body: Buffer | null = null;
  /** The buffer that all bodies reuse. */
  private memory = NO_BYTES;
  /** Bytes of the current section received so far. */
  private received = 0;

  /** Returns the bytes consumed, which are all of the piece unless `visit` returns false. */
  push(piece: Uint8Array, visit: (kind: number, body: Buffer) => boolean | void): number {
    let at = 0;
    while (at < piece.length) {
      if (this.received < SECTION_HEAD_BYTES) {
        at = this.copy(piece, at, this.head, 0);
        if (this.received < SECTION_HEAD_BYTES) continue;
        const length = readU32(this.head, 0);
        if (length > SECTION_BYTES_MAX) damaged(`a section of ${length} bytes`);
        if (length > this.memory.length) this.memory = Buffer.allocUnsafeSlow(length);
        this.body = this.memory.subarray(0, length);
        continue;
      }
      const body = this.body!;
      const bodyEnd = SECTION_HEAD_BYTES + body.length;
      if (this.received < bodyEnd) {
        at = this.copy(piece, at, body, SECTION_HEAD_BYTES);
        continue;
      }
      at = this.copy(piece, at, this.crc, bodyEnd);
      if (this.received < bodyEnd + CRC_BYTES) continue;
      if (continuedCrc(body, crc32(this.head.subarray(4))) !== readU32(this.crc, 0))
        damaged('a checksum does not match');
      this.body = null;
      this.received = 0;
      if (visit(this.head[4], body) === false) break;
    }
    return at;
  }

  /** Continues to fill `to`, which starts at `base` of the section. Returns the next position in the piece. */
  private copy(piece: Uint8Array, start: number, to: Buffer, base: number): number {
    const have = this.received - base;
    const end = Math.min(piece.length, start + to.length - have);
    to.set(piece.subarray(start, end), have);
    this.received += end - start;
    return end;
  }
}
