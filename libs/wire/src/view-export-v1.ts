import { crc32 } from 'node:zlib';
import {
  otherVersion,
  BATCH_BYTES_MAX,
  HUGE_COLLECTION_BYTES_MAX,
  ByteReader,
  ByteWriter,
  TidelineError,
  isTidelineError,
  readU32,
  writeU32,
} from '#kernel';
import { bytes, list, logTime, message, offset, optional, text, u64, varint, type Decoded } from './codec.js';

/**
 * A view in one file, version 1: what `tideline export` writes and `tideline import` reads. Little endian. A row of sections, nothing
 * between, before or after them:
 *
 *     section  = u32 length of the body · u8 kind · body · u32 CRC-32 of kind and body
 *
 *     1 head     u32 magic "TLEX" · u8 version (1) · u64 createdAt · string clusterId · string view · varint entries there will be
 *                varint count × (varint partition · u64 offset · u64 logTime)                 each partition as it was at its offset
 *     2 entries  varint count × (varint length, key · varint length, value · optional u64 expiresAt
 *                optional string contentType · optional string dataType)                      the value of a data type: its state
 *     3 end      varint entries · u32 CRC-32 of all bytes before this section
 *
 * Order: head, entries (any number), end. Times are log time: milliseconds since the Unix epoch.
 */
const MAGIC = 0x58454c54;
const VERSION = 1;
const Section = { Head: 1, Entries: 2, End: 3 } as const;
const SECTION_HEAD_BYTES = 5;
const CRC_BYTES = 4;
const SECTION_BYTES_MAX = HUGE_COLLECTION_BYTES_MAX + BATCH_BYTES_MAX;
/** The approximate size of the entries in one section. A section with a larger entry is larger. */
export const EXPORT_SECTION_BYTES = 256 * 1024;

const exportHead = message({
  createdAt: u64,
  clusterId: text,
  view: text,
  entries: varint,
  partitions: list(message({ partition: varint, offset, logTime })),
});
export type ExportHead = Decoded<typeof exportHead>;

const exportedEntry = message({
  key: bytes,
  value: bytes,
  expiresAt: optional(logTime),
  contentType: optional(text),
  /** Null for a plain value. */
  dataType: optional(text),
});
export type ExportedEntry = Decoded<typeof exportedEntry>;
const exportedEntries = list(exportedEntry);

/** Encodes an export file section by section. */
export class ViewExportWriter {
  private crc = 0;
  private count = 0;

  head(head: ExportHead): Buffer {
    return this.section(Section.Head, (writer) => exportHead.write(writer.u32(MAGIC).u8(VERSION), head));
  }

  entries(entries: readonly ExportedEntry[]): Buffer {
    this.count += entries.length;
    return this.section(Section.Entries, (writer) => exportedEntries.write(writer, entries));
  }

  end(): Buffer {
    const { crc, count } = this;
    return this.section(Section.End, (writer) => writer.varint(count).u32(crc));
  }

  private section(kind: number, body: (writer: ByteWriter) => void): Buffer {
    const writer = new ByteWriter(1024).u32(0).u8(kind);
    body(writer);
    writeU32(writer.buffer, 0, writer.position - SECTION_HEAD_BYTES);
    writer.u32(crc32(writer.buffer.subarray(4, writer.position)));
    const bytes = writer.finish();
    this.crc = crc32(bytes, this.crc);
    return bytes;
  }
}

/** Reads an export file in pieces of any size. An error names the byte at which the damage was found. */
export class ViewExportReader {
  head: ExportHead | null = null;
  /** Number of entries read so far. */
  entries = 0;
  private waiting: Buffer = Buffer.alloc(0);
  /** File position of the first unparsed byte. */
  private at = 0;
  private crc = 0;
  private ended = false;

  /** Returns the entries that this piece completes. @throws TidelineError `storage-damaged` | `unsupported-version` */
  push(piece: Uint8Array): ExportedEntry[] {
    const bytes = this.waiting.length === 0 ? Buffer.from(piece) : Buffer.concat([this.waiting, piece]);
    const found: ExportedEntry[] = [];
    let at = 0;
    while (bytes.length - at >= SECTION_HEAD_BYTES) {
      if (this.ended) this.damaged(this.at + at, 'something follows its end');
      const length = readU32(bytes, at);
      if (length > SECTION_BYTES_MAX) this.damaged(this.at + at, `a section of ${length} bytes`);
      const end = at + SECTION_HEAD_BYTES + length + CRC_BYTES;
      if (end > bytes.length) break;
      if (crc32(bytes.subarray(at + 4, end - CRC_BYTES)) !== readU32(bytes, end - CRC_BYTES)) {
        this.damaged(this.at + at, 'a checksum does not match');
      }
      const body = bytes.subarray(at + SECTION_HEAD_BYTES, end - CRC_BYTES);
      this.section(this.at + at, bytes[at + 4], body, found);
      this.crc = crc32(bytes.subarray(at, end), this.crc);
      at = end;
    }
    this.waiting = bytes.subarray(at);
    this.at += at;
    if (this.ended && this.waiting.length > 0) this.damaged(this.at, 'something follows its end');
    return found;
  }

  /** Ends the input. @throws TidelineError `storage-damaged` if the file is truncated */
  finish(): ExportHead {
    if (!this.ended) this.damaged(this.at + this.waiting.length, 'it is cut off');
    return this.head!;
  }

  private section(position: number, kind: number, body: Buffer, found: ExportedEntry[]): void {
    if ((kind === Section.Head) !== (this.head === null)) this.damaged(position, 'it is not an export of a view');
    try {
      const reader = new ByteReader(body);
      if (kind === Section.Head) this.head = readHead(reader);
      else if (kind === Section.Entries) {
        const entries = exportedEntries.read(reader);
        for (const entry of entries) found.push(entry);
        this.entries += entries.length;
      } else if (kind === Section.End) this.readEnd(position, reader);
      else this.damaged(position, `a section of kind ${kind}`);
      if (reader.remaining > 0) this.damaged(position, 'a section is too long');
    } catch (error) {
      if (isTidelineError(error, 'malformed-frame')) this.damaged(position, error.message);
      throw error;
    }
  }

  private readEnd(position: number, reader: ByteReader): void {
    const entries = reader.varint();
    if (entries !== this.entries) this.damaged(position, `it has ${this.entries} entries and should have ${entries}`);
    if (reader.u32() !== this.crc) this.damaged(position, 'sections are missing or out of order');
    this.ended = true;
  }

  private damaged(position: number, what: string): never {
    throw new TidelineError('storage-damaged', `the export is damaged at byte ${position}: ${what}`, {
      details: { position },
    });
  }
}

const readHead = (reader: ByteReader): ExportHead => {
  if (reader.u32() !== MAGIC) throw new TidelineError('malformed-frame', 'it is not an export of a view');
  const version = reader.u8();
  if (version !== VERSION) throw otherVersion('the export', version, VERSION);
  return exportHead.read(reader);
};
