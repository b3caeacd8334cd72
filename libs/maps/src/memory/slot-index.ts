import { SLOTS, assert } from '#kernel';
import { NO_CHUNK, type Arena, type ArenaChunk } from './arena.js';
import { fillFrom, vacate } from './bucket-table.js';
import type { BlockedEntries } from './blocked-entries.js';
import type { EarliestSlots } from './earliest-slots.js';
import type { SlotTotals } from './slot-totals.js';
import { ENTRY_ALIGNMENT, KEY_LENGTH_AT, type StoredEntry } from './stored-entry.js';

/** A location is a chunk's number, and in the lowest bits where in the chunk the entry begins, in units of ENTRY_ALIGNMENT. */
export const POSITION_BITS = 18;
export const POSITION_MASK = 2 ** POSITION_BITS - 1;
const BUCKETS_MIN = 4;
const BUCKET_BYTES = 8;
/** Entries per bucket, in 32nds, above which the index doubles. */
const LOAD_MAX_32NDS = 26;
/** The index halves when it has more than this many buckets per entry. */
const SHRINK_BELOW = 8;
/** Largest number of buckets: the hash has 24 bits left beyond the slot's. */
const BUCKETS_MAX = 2 ** 24;

/** The memory and the scratch that the slots of a view share. */
export interface SlotContext {
  /** The scratch cursor, on the entry that any slot loaded last. */
  readonly entry: StoredEntry;
  /** The memory of entries. */
  readonly arena: Arena;
  /** The memory of indexes. It has few regions, so that their page table entries stay in the processor's cache too. */
  readonly indexes: Arena;
  readonly earliestExpiries: EarliestSlots;
  readonly blocked: BlockedEntries;
  readonly totals: SlotTotals;
  readonly mirror?: EntryMirror | null;
}

/** Follows every change of a view's entries. The entry is the view's scratch cursor. */
export interface EntryMirror {
  stored(hash: number, entry: StoredEntry): void;
  removing(hash: number, entry: StoredEntry): void;
  /** A key has got a tombstone. */
  buried(hash: number, tombstone: StoredEntry): void;
}

/**
 * Finds the entries of one slot by key hash, in a bucket table (bucket-table.ts) that has a chunk of its own.
 *
 *     location  chunk number (14 bits, from 1) · start / 4 within the chunk (18 bits)
 */
export class SlotIndex {
  // The fields that every read and write needs come first. With three million entries, not even the 256 slot objects stay in the cache.
  protected readonly arena: Arena;
  protected readonly entry: StoredEntry;
  /** The region that the index is in, as numbers. */
  protected index: Uint32Array;
  /** Start of the slot's table in `index`. */
  protected indexStart = 0;
  protected buckets = BUCKETS_MIN;
  protected indexChunk = NO_CHUNK;
  protected readonly indexes: Arena;
  /** Number of entries. */
  count = 0;

  constructor(
    readonly number: number,
    view: SlotContext,
  ) {
    this.entry = view.entry;
    this.arena = view.arena;
    this.indexes = view.indexes;
    this.index = NO_CHUNK.numbers;
    this.makeIndex(BUCKETS_MIN);
  }

  /** Returns the key's bucket, or −1. It does not move the scratch `entry`. */
  find(hash: number, bytes: Uint8Array, start: number, end: number): number {
    const { index, indexStart } = this;
    const mask = this.buckets - 1;
    const length = end - start;
    for (let bucket = (hash >>> 8) & mask; ; bucket = (bucket + 1) & mask) {
      const location = index[indexStart + 2 * bucket + 1];
      if (location === 0) return -1;
      if (index[indexStart + 2 * bucket] === hash) {
        const chunk = this.regionOf(location);
        let at = this.positionOf(location);
        at += KEY_LENGTH_AT[chunk[at]];
        let keyLength = chunk[at++];
        if (keyLength > 0x7f) {
          keyLength &= 0x7f;
          for (let shift = 7; ; shift += 7) {
            const byte = chunk[at++];
            keyLength |= (byte & 0x7f) << shift;
            if (byte < 0x80) break;
          }
        }
        if (keyLength === length) {
          let i = 0;
          while (i < length && chunk[at + i] === bytes[start + i]) i++;
          if (i === length) return bucket;
        }
      }
    }
  }

  /** The region that the entry is in. */
  private regionOf(location: number): Buffer {
    return this.arena.bytes[this.arena.places[this.placeOf(location)]];
  }

  /** Where the entry begins in its region. */
  private positionOf(location: number): number {
    return this.arena.places[this.placeOf(location) + 1] + (location & POSITION_MASK) * ENTRY_ALIGNMENT;
  }

  /** Returns the index of the entry's chunk in `Arena.places`. */
  private placeOf(location: number): number {
    return 2 * ((location >>> POSITION_BITS) * SLOTS + this.number);
  }

  /** Puts the fields of the bucket's entry into the view's scratch. */
  load(bucket: number): StoredEntry {
    return this.loadAt(this.index[this.indexStart + 2 * bucket + 1]);
  }

  /** Loads the key's entry into the view's scratch. Returns null if the key is absent. */
  lookUp(hash: number, key: Uint8Array): StoredEntry | null {
    const { index, indexStart } = this;
    const mask = this.buckets - 1;
    let bucket = (hash >>> 8) & mask;
    while (index[indexStart + 2 * bucket] !== hash && index[indexStart + 2 * bucket + 1] !== 0)
      bucket = (bucket + 1) & mask;
    if (index[indexStart + 2 * bucket + 1] === 0) return null;
    const entry = this.load(bucket);
    if (entry.hasKey(key)) return entry;
    // Another key has the same hash.
    bucket = this.find(hash, key, 0, key.length);
    return bucket < 0 ? null : this.load(bucket);
  }

  private loadAt(location: number): StoredEntry {
    const { bytes, words, places } = this.arena;
    const place = this.placeOf(location);
    const region = places[place];
    const start = places[place + 1] + (location & POSITION_MASK) * ENTRY_ALIGNMENT;
    return this.entry.read(bytes[region], start, words[region]);
  }

  /** Returns a number for the bucket that is unique among all slots of the view. */
  placeOfBucket(bucket: number): number {
    return bucket * SLOTS + this.number;
  }

  /** Returns the bucket of an entry with this hash that expires by `until`, or −1. `besides` excludes buckets by `placeOfBucket`. */
  findExpired(hash: number, until: number, besides?: ReadonlySet<number>): number {
    const { index, indexStart } = this;
    const mask = this.buckets - 1;
    for (let bucket = (hash >>> 8) & mask; index[indexStart + 2 * bucket + 1] !== 0; bucket = (bucket + 1) & mask) {
      if (index[indexStart + 2 * bucket] !== hash || this.load(bucket).expiresAt > until) continue;
      if (besides?.has(this.placeOfBucket(bucket)) !== true) return bucket;
    }
    return -1;
  }

  /** Bucket of the entry with this hash that was last used at this offset, −1 if there is none. */
  findUsedAt(hash: number, offset: number): number {
    const { index, indexStart } = this;
    const mask = this.buckets - 1;
    for (let bucket = (hash >>> 8) & mask; index[indexStart + 2 * bucket + 1] !== 0; bucket = (bucket + 1) & mask) {
      if (index[indexStart + 2 * bucket] === hash && this.load(bucket).usedAt === offset) return bucket;
    }
    return -1;
  }

  /** Visits all entries in index order. The slot must not change meanwhile. */
  forEach(visit: (hash: number, entry: StoredEntry) => void): void {
    const { index, indexStart } = this;
    for (let bucket = 0; bucket < this.buckets; bucket++) {
      if (index[indexStart + 2 * bucket + 1] !== 0) visit(index[indexStart + 2 * bucket], this.load(bucket));
    }
  }

  /** Calls `change` for each entry that is wanted. It may replace or remove that entry. */
  changeEach(isWanted: (entry: StoredEntry) => boolean, change: (bucket: number, hash: number) => void): void {
    const found: number[] = [];
    this.forEach((hash, entry) => isWanted(entry) && found.push(hash, entry.usedAt));
    for (let i = 0; i < found.length; i += 2) change(this.findUsedAt(found[i], found[i + 1]), found[i]);
  }

  /** Returns the hashes of all keys, in no order. */
  hashes(): Uint32Array {
    const { index, indexStart } = this;
    const hashes = new Uint32Array(this.count);
    let at = 0;
    for (let bucket = 0; bucket < this.buckets; bucket++) {
      if (index[indexStart + 2 * bucket + 1] !== 0) hashes[at++] = index[indexStart + 2 * bucket];
    }
    return hashes;
  }

  /** Visits the entries whose keys have this hash. The slot must not change meanwhile. */
  forEachOf(hash: number, visit: (entry: StoredEntry) => void): void {
    const { index, indexStart } = this;
    const mask = this.buckets - 1;
    for (let bucket = (hash >>> 8) & mask; index[indexStart + 2 * bucket + 1] !== 0; bucket = (bucket + 1) & mask) {
      if (index[indexStart + 2 * bucket] === hash) visit(this.load(bucket));
    }
  }

  /** Visits the entries whose hashes, without the slot's bits, are at least `start` and below `end`. The slot must not change meanwhile. */
  forEachBetween(start: number, end: number, visit: (entry: StoredEntry) => void): void {
    const { index, indexStart } = this;
    for (let bucket = 0; bucket < this.buckets; bucket++) {
      const place = index[indexStart + 2 * bucket] >>> 8;
      if (index[indexStart + 2 * bucket + 1] !== 0 && place >= start && place < end) visit(this.load(bucket));
    }
  }

  /** Makes room for this many entries at once, so that loading does not double the index again and again. */
  reserve(entries: number): void {
    let buckets = this.buckets;
    while (entries * 32 > buckets * LOAD_MAX_32NDS) buckets *= 2;
    if (buckets !== this.buckets) this.resize(buckets);
  }

  /** Makes room for one more entry. */
  protected makeRoom(): void {
    if ((this.count + 1) * 32 > this.buckets * LOAD_MAX_32NDS) this.resize(this.buckets * 2);
  }

  protected resize(buckets: number): void {
    const { index: table, indexStart: start, indexChunk, buckets: before } = this;
    this.makeIndex(buckets);
    fillFrom(this.index, this.indexStart, buckets, { table, start, buckets: before });
    this.indexes.free(indexChunk);
  }

  /** Allocates an empty table. */
  private makeIndex(buckets: number): void {
    assert(buckets <= BUCKETS_MAX, 'a slot has too many entries');
    this.useIndex(this.indexes.allocate(buckets * BUCKET_BYTES));
    this.index.fill(0, this.indexStart, this.indexStart + 2 * buckets);
    this.buckets = buckets;
  }

  /** Moves the index out of this region of `indexes`. Returns the bytes moved, 0 if it is elsewhere, or −1 if there is no room. */
  moveIndexOutOfRegion(region: number): number {
    const { indexes, indexChunk: chunk } = this;
    if (chunk.region !== region) return 0;
    const moved = indexes.allocateElsewhere(chunk.length, region);
    if (moved === null) return -1;
    chunk.bytes.copy(moved.bytes, moved.start, chunk.start, chunk.start + chunk.length);
    this.useIndex(moved);
    indexes.free(chunk);
    return chunk.length;
  }

  private useIndex(chunk: ArenaChunk): void {
    this.indexChunk = chunk;
    this.index = chunk.numbers;
    this.indexStart = chunk.start / Uint32Array.BYTES_PER_ELEMENT;
  }

  /** Takes the bucket out of the index, which shrinks when it has become much too large. */
  protected vacateBucket(bucket: number): void {
    vacate(this.index, this.indexStart, this.buckets, bucket);
    this.count--;
    if (this.count * SHRINK_BELOW < this.buckets && this.buckets > BUCKETS_MIN) this.resize(this.buckets / 2);
  }
}
