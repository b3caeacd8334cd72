import {
  SLOTS,
  WORD_COPY_BYTES_MAX,
  asLogTime,
  asOffset,
  copyWords,
  hashKey,
  slotOf,
  type LogTime,
  type Offset,
} from '#kernel';
import { Arena } from '../memory/arena.js';
import { BlockedEntries } from '../memory/blocked-entries.js';
import { isHuge, type BlockedValue } from '../memory/blocked-value.js';
import { EarliestSlots } from '../memory/earliest-slots.js';
import type { Entry } from './entries.js';
import { NameTable } from './name-table.js';
import { OutcomeRecord } from './outcome-record.js';
import { OutcomeRule } from './outcome-rule.js';
import { RESULTS_MAX, ResultRing } from './result-ring.js';
import type { SizeLimit } from '../memory/size-limit.js';
import { SlotTotals } from '../memory/slot-totals.js';
import { SHARED_ENTRY_BYTES_MAX, Slot } from '../memory/slot.js';
import type { EntryMirror, SlotContext } from '../memory/slot-index.js';
import { StoredEntry, copyBytes } from '../memory/stored-entry.js';
import type { Tombstones } from '../memory/tombstones.js';
import { OMITTED_VALUE } from './omitted-value.js';

const NO_BYTES = Buffer.alloc(0);

const blocksOfEntries = new WeakMap<Entry, BlockedValue>();

/** Returns the blocks of a large collection, shared with the view, or undefined for a value in one piece. `entry.value` joins them. */
export const blocksOf = (entry: Entry): BlockedValue | undefined => blocksOfEntries.get(entry);

const hex32 = (value: number): string => (value >>> 0).toString(16).padStart(8, '0');

/** Returns the two halves of a view's digest as the text that nodes compare. */
export const digestText = (a: number, b: number): string => hex32(a) + hex32(b);

export interface ViewStateOptions {
  /** The count of partitions that the topic was created with. Default 1. */
  readonly partitions?: number;
  /** Results of commands that are kept; older ones are `result-evicted`. */
  readonly resultsMax?: number;
  /** Entries expire when they were neither written nor touched for this long; null: no idle expiry. */
  readonly maxIdleMs?: number | null;
}

/** The last change of the default TTL that a view has applied. */
export interface ChangedTtl {
  /** See TtlChange in libs/kernel. */
  readonly atMs: number;
  /** −1: none. */
  readonly ttlMs: number;
  /** The log time up to which records had expired under the earlier TTLs; 0: none had. */
  readonly expiredUntil: number;
}

/** The whole state of one partition of a map view, as a snapshot holds it. */
export class ViewState implements SlotContext {
  offset: Offset = asOffset(0);
  logTime: LogTime = asLogTime(0);
  malformedCount = 0;
  /** Commands whose data type threw. This count is not in snapshots. */
  defectCount = 0;
  readonly contentTypes = new NameTable();
  readonly dataTypes = new NameTable();
  results: ResultRing;
  outcomes = new OutcomeRecord();
  readonly rule = new OutcomeRule();
  /** The deletions that readers of a compacted topic get; null if there are none. They are not in the digest. */
  tombstones: Tombstones | null = null;
  /** False if the tombstones are kept only for the present readers, and so stay out of snapshots. */
  storesTombstones = true;
  /** Whether the entries have their records' details, and the deletions their tombstones, as far as the log could still tell. */
  isConverted = false;
  /** Null while the TTL of the view's options holds. */
  changedTtl: ChangedTtl | null = null;
  /** The topic's count of partitions at the view's offset. */
  partitions: number;
  /** Whether the state is a share that was made at a fence, or comes from one. */
  isSplit = false;
  mirror: EntryMirror | null = null;
  /** The version of the snapshot that the state was read from; 0: none. */
  snapshotVersion = 0;
  /** Null if the view has no size limit, or until `orderUses` has run. */
  limit: SizeLimit | null = null;
  /** See `MapView.notes`. */
  readonly notes = new Map<string, Buffer>();
  readonly slots: (Slot | null)[] = Array.from({ length: SLOTS }, () => null);
  readonly arena = new Arena();
  readonly indexes = new Arena();
  readonly earliestExpiries = new EarliestSlots();
  readonly blocked = new BlockedEntries();
  readonly totals = new SlotTotals();
  /** The scratch cursor, on the entry that any slot loaded last. */
  readonly entry: StoredEntry;
  private readonly copies = new CopyPool();

  constructor({ resultsMax = RESULTS_MAX, maxIdleMs, partitions = 1 }: ViewStateOptions = {}) {
    this.partitions = partitions;
    this.entry = new StoredEntry(maxIdleMs ?? Infinity);
    this.results = new ResultRing(resultsMax);
  }

  /** Entries in memory, including expired ones that are not removed yet, but no hidden ones. */
  get entries(): number {
    let sum = 0;
    for (const slot of this.slots) if (slot) sum += slot.count - slot.hidden;
    return sum;
  }

  /** 16 hex digits; equal at equal offsets on all hosts (see Slot). */
  get digest(): string {
    this.blocked.digestAll();
    let a = 0;
    let b = 0;
    for (const slot of this.slots) {
      if (!slot) continue;
      a = (a + slot.digestA) | 0;
      b = (b + slot.digestB) | 0;
    }
    return digestText(a, b);
  }

  /** Returns the entry that is live at `time`, in the scratch. It is valid until any slot loads another entry. */
  read(key: Uint8Array, time: LogTime): StoredEntry | null {
    const hash = hashKey(key);
    const stored = this.slots[slotOf(hash)]?.lookUp(hash, key) ?? null;
    return stored !== null && stored.expiresAt > time ? stored : null;
  }

  slot(number: number): Slot {
    return (this.slots[number] ??= this.newSlot(number));
  }

  /** Returns an empty slot that is not in `slots` yet. */
  newSlot(number: number): Slot {
    return new Slot(number, this);
  }

  dropSlot(number: number): void {
    this.slots[number]?.dispose();
    this.slots[number] = null;
  }

  /** Bytes that the arenas keep for future entries and indexes. */
  get idleBytes(): number {
    return this.arena.idleBytes + this.indexes.idleBytes;
  }

  /**
   * Frees memory when much is idle, by moving about `bytesMax` bytes of chunks out of the sparsest region. Returns the bytes moved, or 0 if
   * there is nothing to gain or a snapshot holds the chunks.
   */
  compact(bytesMax: number): number {
    const moved = this.arena.compact((region) =>
      this.moveSome(bytesMax, (slot, bytes) => slot.moveOutOfRegion(region, bytes)),
    );
    if (moved > 0) return moved;
    return this.indexes.compact((region) => this.moveSome(bytesMax, (slot) => slot.moveIndexOutOfRegion(region)));
  }

  private moveSome(bytesMax: number, move: (slot: Slot, bytesMax: number) => number): number {
    let bytes = 0;
    for (const slot of this.slots) {
      if (bytes >= bytesMax) break;
      const moved = slot === null ? 0 : move(slot, bytesMax - bytes);
      if (moved < 0) return -1;
      bytes += moved;
    }
    return bytes;
  }

  /** Returns the scratch entry as an object that may be kept. Its buffers are read-only and never change. `key` saves copying the key. */
  entryOf(stored: StoredEntry, withValue = true, key: Buffer | null = null): Entry {
    const { chunk, words, keyStart, keyEnd, valueStart, valueEnd } = stored;
    if (withValue && isHuge(stored.valueLength)) return this.hugeEntryOf(stored);
    // Blocks never change, and neither does a large entry, which has a region of its own. So they are not copied.
    if (stored.isInBlocks && withValue) return this.blockedEntryOf(stored, key ?? Buffer.from(stored.key));
    if (stored.end - stored.start > SHARED_ENTRY_BYTES_MAX) return this.viewOf(stored, withValue);
    return this.describe(
      stored,
      key ?? this.copies.take(chunk, words, keyStart, keyEnd),
      withValue ? this.copies.take(chunk, words, valueStart, valueEnd) : NO_BYTES,
    );
  }

  /** Returns the scratch entry without copying it. The result is valid until the view changes. */
  viewOf(stored: StoredEntry, withValue = true): Entry {
    if (stored.isInBlocks && withValue) return this.blockedEntryOf(stored, stored.key);
    return this.describe(stored, stored.key, withValue ? stored.value : NO_BYTES);
  }

  contentTypeOf({ contentType, chunk, typeStart, typeEnd }: StoredEntry): string | null {
    if (contentType >= 0) return this.contentTypes.names[contentType];
    return typeStart >= 0 ? chunk.toString('utf8', typeStart, typeEnd) : null;
  }

  private hugeEntryOf(stored: StoredEntry): Entry {
    const entry = { ...this.describe(stored, Buffer.from(stored.key), NO_BYTES), ...OMITTED_VALUE };
    if (stored.isInBlocks) blocksOfEntries.set(entry, this.blocked.valueOf(stored));
    return entry;
  }

  /** The blocks are joined only when `value` is read, which is safe at any later time. */
  private blockedEntryOf(stored: StoredEntry, key: Buffer): Entry {
    const blocked = this.blocked.valueOf(stored);
    let value: Buffer | null = null;
    const entry = {
      ...this.describe(stored, key, NO_BYTES),
      get value() {
        return (value ??= blocked.toBuffer());
      },
    };
    blocksOfEntries.set(entry, blocked);
    return entry;
  }

  private describe(stored: StoredEntry, key: Buffer, value: Buffer): Entry {
    const { expiresAt } = stored;
    return {
      key,
      value,
      contentType: this.contentTypeOf(stored),
      offset: asOffset(stored.offset),
      logTime: asLogTime(stored.logTime),
      expiresAt: expiresAt === Infinity ? null : asLogTime(expiresAt),
    };
  }
}

/** Size of a pool that small copies are cut from. A retained copy retains its whole pool. */
const POOL_BYTES = 32 * 1024;

/** The class of the buffers that `subarray` returns (`Symbol.species`). Constructing them directly takes half the time. */
const BufferPart = (
  Buffer as unknown as {
    readonly [Symbol.species]: new (memory: ArrayBufferLike, at: number, length: number) => Buffer;
  }
)[Symbol.species];

/** Copies parts of arena chunks for readers. Small copies share a pool, whose bytes are written only once. */
class CopyPool {
  private pool: ArrayBufferLike = new ArrayBuffer(0);
  private poolWords = new DataView(this.pool);
  private used = 0;

  take(chunk: Buffer, words: DataView | null, start: number, end: number): Buffer {
    const length = end - start;
    if (words === null || length > WORD_COPY_BYTES_MAX) {
      const copy = Buffer.allocUnsafe(length);
      copyBytes(copy, 0, chunk, start, end);
      return copy;
    }
    if (this.used + length > this.poolWords.byteLength) this.begin();
    const at = this.used;
    this.used = at + length;
    copyWords(this.poolWords, at, words, start, end);
    return new BufferPart(this.pool, at, length);
  }

  private begin(): void {
    // `allocUnsafeSlow` gives an ArrayBuffer of its own that is not zero-filled.
    const { buffer } = Buffer.allocUnsafeSlow(POOL_BYTES);
    this.pool = buffer;
    this.poolWords = new DataView(buffer);
    this.used = 0;
  }
}
