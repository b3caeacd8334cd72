import { crc32 } from 'node:zlib';
import { ByteWriter, assert, type LogTime, type Offset } from '#kernel';
import { continuedCrc, encodeResult } from '#wire';
import { EntryRun, type FrozenSlot } from '../memory/frozen-slot.js';
import type { KeptResult } from '../state/result-ring.js';
import { CHUNK_BYTES_MAX } from '../memory/slot.js';
import {
  CRC_BYTES,
  MAGIC,
  SECTION_HEAD_BYTES,
  Section,
  beginSection,
  endSection,
  writeEnd,
  type SlotPlace,
} from './snapshot-v2.js';
import type { SectionBody } from './snapshot-v3.js';
import { copyBytes } from '../memory/stored-entry.js';

/** Size of the blocks a writer yields, unless one entry is larger. */
export const SNAPSHOT_BLOCK_BYTES = 1024 * 1024;
/** About how many bytes a section of results has. */
const RESULTS_BYTES = 128 * 1024;
/** About how many bytes a stored result takes without its texts. */
const RESULT_BYTES = 48;

const NO_BYTES = Buffer.alloc(0);
const SECTION_OF_ENTRIES = Buffer.from([Section.Entries]);

/** Most bytes that the body of a slot section has. */
const SLOT_BYTES_MAX = 32;

/** The state of a view at one moment, which can be written while the view keeps changing. */
export interface FrozenView {
  readonly version: number;
  readonly optional: readonly { readonly kind: number; readonly body: SectionBody }[];
  readonly offset: Offset;
  readonly logTime: LogTime;
  readonly malformedCount: number;
  readonly contentTypes: readonly string[];
  readonly dataTypes: readonly string[];
  readonly evictedThrough: Offset;
  readonly results: readonly KeptResult[];
  readonly slots: readonly FrozenSlot[];
}

/**
 * Yields the bytes of a snapshot in blocks of about SNAPSHOT_BLOCK_BYTES, each made in bounded time. The next block reuses the memory of
 * the previous one. A writer can be iterated only once.
 */
export class SnapshotWriter implements Iterable<Buffer> {
  private readonly run = new EntryRun();
  private out = new ByteWriter(SNAPSHOT_BLOCK_BYTES);
  /** Bytes in the blocks already handed out. */
  private bytesYielded = 0;
  private written: Buffer | null = null;

  constructor(private readonly view: FrozenView) {}

  /** The view's position when it was frozen. */
  get offset(): Offset {
    return this.view.offset;
  }

  get logTime(): LogTime {
    return this.view.logTime;
  }

  get entries(): number {
    return this.view.slots.reduce((sum, slot) => sum + slot.count, 0);
  }

  /** The table of slots, for a catalog. It is available after the last block. */
  get table(): Buffer {
    assert(this.written !== null, 'a snapshot is not written to its end');
    return this.written;
  }

  /** Releases the frozen state. Call it when the writer is not iterated to the end. */
  release(): void {
    for (const slot of this.view.slots) slot.release();
    for (const { body } of this.view.optional) body.release?.();
  }

  *[Symbol.iterator](): Generator<Buffer, void, undefined> {
    const { view } = this;
    try {
      this.writeHead();
      const { results } = view;
      let at = 0;
      do {
        const until = endOfSection(results, at);
        this.writeResults(results.slice(at, until));
        at = until;
        if (this.out.position >= SNAPSHOT_BLOCK_BYTES / 2) yield* this.block();
      } while (at < results.length);
      for (const { kind, body } of view.optional) {
        const start = beginSection(this.out, kind);
        body(this.out);
        endSection(this.out, start);
        if (this.out.position >= SNAPSHOT_BLOCK_BYTES / 2) yield* this.block();
      }
      const preambleBytes = this.position;
      const places: SlotPlace[] = [];
      for (const slot of view.slots) {
        if (!this.fits(SLOT_BYTES_MAX)) yield* this.block();
        const { position } = this;
        this.writeSlot(slot);
        yield* this.entriesOf(slot);
        const { number, count: entries, digestA, digestB } = slot;
        places.push({ slot: number, position, bytes: this.position - position, entries, digestA, digestB });
      }
      this.written = writeEnd(this.out, this.position, { preambleBytes, places });
      yield* this.block();
    } finally {
      this.release();
    }
  }

  /** Hands out the block, whose memory the next one reuses. */
  private *block(): Generator<Buffer, void, undefined> {
    const { out } = this;
    yield out.finish();
    this.bytesYielded += out.position;
    // A buffer that had to grow for a large entry is not reused.
    if (out.buffer.length > SNAPSHOT_BLOCK_BYTES) this.out = new ByteWriter(SNAPSHOT_BLOCK_BYTES);
    else out.position = 0;
  }

  private get position(): number {
    return this.bytesYielded + this.out.position;
  }

  private writeHead(): void {
    const { view, out } = this;
    const start = beginSection(out, Section.Head);
    out.u32(MAGIC).u8(view.version).u64(view.offset).u64(view.logTime).u64(view.malformedCount);
    for (const names of [view.contentTypes, view.dataTypes]) {
      out.varint(names.length);
      for (const name of names) out.string(name);
    }
    endSection(out, start);
  }

  private writeResults(results: readonly KeptResult[]): void {
    const { view, out } = this;
    const start = beginSection(out, Section.Results);
    out.u64(view.evictedThrough).varint(results.length);
    for (const { firstOffset, lastOffset, result } of results) {
      out.u64(firstOffset).u64(lastOffset).bool(result.ok);
      const { value } = result;
      out.string(result.code).string(result.message).u64(result.entryOffset);
      out.lengthPrefixed(value === null ? NO_BYTES : Buffer.isBuffer(value) ? value : encodeResult(value));
    }
    endSection(out, start);
  }

  private writeSlot({ number, count, digestA, digestB, removedA, removedB }: FrozenSlot): void {
    const { out } = this;
    const start = beginSection(out, Section.Slot);
    out.u8(number).varint(count).u32(digestA).u32(digestB).u32(removedA).u32(removedB);
    endSection(out, start);
  }

  private *entriesOf(slot: FrozenSlot): Generator<Buffer, void, undefined> {
    const { run } = this;
    let bytes = 0;
    for (let more = slot.next(run); more;) {
      if (run.length > CHUNK_BYTES_MAX) {
        yield* this.largeEntry(run.length, piecesOf(run));
        bytes += run.length;
        more = slot.next(run);
        continue;
      }
      if (!this.fits(run.length)) yield* this.block();
      const { out } = this;
      const start = beginSection(out, Section.Entries);
      const bodyStart = out.position;
      do {
        out.ensure(run.length);
        out.position = copyBytes(out.buffer, out.position, run.bytes, run.start, run.end);
        bytes += run.length;
        more = slot.next(run);
      } while (more && out.position - bodyStart + run.length <= CHUNK_BYTES_MAX && this.fits(run.length));
      endSection(out, start);
    }
    for (const whole of slot.blocked) {
      yield* this.largeEntry(whole.length, whole.parts());
      bytes += whole.storedBytes;
    }
    assert(bytes === slot.liveBytes, 'a snapshot has other entries than its slot');
    slot.release();
  }

  /** Writes a section that has one entry, in as many blocks of the snapshot as it takes. */
  private *largeEntry(length: number, parts: Iterable<Buffer>): Generator<Buffer, void, undefined> {
    if (!this.fits(0)) yield* this.block();
    this.out.u32(length).u8(Section.Entries);
    let checksum = crc32(SECTION_OF_ENTRIES);
    for (const part of parts) {
      if (!this.fits(part.length)) yield* this.block();
      this.out.bytes(part);
      checksum = continuedCrc(part, checksum);
    }
    if (!this.fits(0)) yield* this.block();
    this.out.u32(checksum);
  }

  /** Whether a section with a body of this length still fits in the block. */
  private fits(bytes: number): boolean {
    return this.out.position + SECTION_HEAD_BYTES + bytes + CRC_BYTES <= SNAPSHOT_BLOCK_BYTES;
  }
}

const PIECE_BYTES = 64 * 1024;

function* piecesOf({ bytes, start, end }: EntryRun): Generator<Buffer, void, undefined> {
  for (let at = start; at < end; at += PIECE_BYTES) yield bytes.subarray(at, Math.min(at + PIECE_BYTES, end));
}

/** Returns where a section of results ends that has about RESULTS_BYTES, and at least one result. */
const endOfSection = (results: readonly KeptResult[], start: number): number => {
  let at = start;
  for (let bytes = 0; at < results.length && bytes < RESULTS_BYTES; at++) {
    const { message, value } = results[at].result;
    bytes += RESULT_BYTES + message.length + (Buffer.isBuffer(value) ? value.length : 0);
  }
  return at;
};
