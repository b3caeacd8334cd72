import { WORD_COPY_BYTES_MAX, assert, copyWords, hashKey, partitionOfHash } from '#kernel';
import { NO_CHUNK, type ArenaChunk } from './arena.js';
import type { BlockedEntries } from './blocked-entries.js';
import type { Block } from './blocked-value.js';
import { bucketOfLocation, emptyBucket } from './bucket-table.js';
import { CapturedMemory } from './captured-memory.js';
import { ExpiryHeap } from './expiry-heap.js';
import { CapturedBlockedEntry, EntryStarts, FrozenSlot, type CapturedEntries } from './frozen-slot.js';
import { POSITION_BITS, POSITION_MASK, SlotIndex, type SlotContext } from './slot-index.js';
import { NO_SIZES, type SlotSizes } from './slot-totals.js';
import { type StoredEntry, copyBytes, digestLaneB, ENTRY_ALIGNMENT, type EntryDraft } from './stored-entry.js';

/**
 * The entries of one slot: an index (slot-index.ts) over append-only arena chunks of stored entries (stored-entry.ts).
 *
 * An entry is overwritten in place by one of the same size. Any other overwrite, and a removal, leaves dead bytes. A wholly dead chunk is
 * freed at once, and `reclaim` moves the live entries out of a partly dead one.
 *
 * A snapshot (`freeze`) captures the chunks and the starts of their live entries just before the slot changes. Until it is written, those
 * chunks are neither overwritten nor freed. Readers get copies (`ViewState.entryOf`), except of entries larger than
 * SHARED_ENTRY_BYTES_MAX, whose bytes never change because each has a region of its own.
 */
const CHUNK_BYTES_MIN = 512;
/** Maximum length of a shared chunk. It is a little less than a snapshot block, so that a chunk fits in one with its framing. */
export const CHUNK_BYTES_MAX = 1020 * 1024;
/** An entry larger than this gets a chunk of its own, and is never overwritten in place. */
export const SHARED_ENTRY_BYTES_MAX = 32 * 1024;
const CHUNKS_MAX = 2 ** 14;
const NO_BLOCKS: readonly Block[] = [];

export interface SlotPlace {
  readonly partition: number;
  readonly partitions: number;
}

export class Slot extends SlotIndex {
  private readonly chunks: ArenaChunk[] = [NO_CHUNK];
  /** The chunk that is being filled; NO_CHUNK: none yet. */
  private head = NO_CHUNK;
  private headNumber = 0;
  /** Snapshots that have not copied this slot yet; null: none. */
  private uncaptured: FrozenSlot[] | null = null;
  /** Number of snapshots that have not written this slot yet. */
  private frozen = 0;
  /** The memory that those snapshots have captured; null: none. */
  private captured: CapturedMemory | null = null;
  /** Number of the chunk whose live entries are being moved out; 0: none. */
  private reclaimingChunk = 0;
  /** Bytes of that chunk scanned so far. */
  private reclaimedTo = 0;
  /** Whether the expiry heap may have become too large since it was last tidied. */
  private expiriesChanged = false;
  /** Bytes of entries in the index. */
  liveBytes = 0;
  /** Bytes of entries that were removed or overwritten. */
  deadBytes = 0;
  /** Length of all chunks together. */
  chunkBytes = 0;
  /** Entries with an expiry. */
  expiring = 0;
  /** Entries with a hidden key. */
  hidden = 0;
  /** Entries with both. */
  hiddenExpiring = 0;
  /**
   * The digest: a sum over the entries that were put and neither overwritten nor deleted *while alive*. An expired entry stays in the sum
   * for ever, so it does not matter when, or whether, a host has removed it.
   */
  digestA = 0;
  digestB = 0;
  /** The part of the digest whose entries are gone from memory: digest = removed + sum over the indexed entries. */
  removedA = 0;
  removedB = 0;
  /** Entries whose keys belong to another partition. They are counted from `countMisplaced` on. */
  misplaced = 0;
  /** The slot's partition and the topic's count; null until `countMisplaced`. */
  place: SlotPlace | null = null;
  readonly expiries: ExpiryHeap;
  /** The sizes as the view's totals have them. */
  private counted = NO_SIZES;
  /** Whether the totals know that the sizes may have changed. */
  private isChangeNoted = false;
  private isDisposed = false;

  private readonly freeNumbers: number[] = [];
  private readonly blocked: BlockedEntries;
  /** Numbers of this slot's entries in `blocked`. */
  private readonly blockedNumbers = new Set<number>();

  constructor(
    number: number,
    private readonly view: SlotContext,
  ) {
    super(number, view);
    this.blocked = view.blocked;
    this.expiries = new ExpiryHeap(view.earliestExpiries, number);
    this.noteChange();
  }

  /** Memory taken by chunks, index and heap, and kept for snapshots, without the part of the newest chunk that was never written to. */
  get bytes(): number {
    const { length, used } = this.head;
    const keptBytes = this.captured?.keptBytes ?? 0;
    return this.chunkBytes - (length - used) + this.indexChunk.length + this.expiries.bytes + keptBytes;
  }

  /** Every method that may change a size calls this first. */
  private noteChange(): void {
    if (this.isChangeNoted) return;
    this.isChangeNoted = true;
    this.view.totals.noteChange(this);
  }

  takeGrowth(): SlotSizes {
    const { counted } = this;
    const { bytes, liveBytes, deadBytes } = this.isDisposed ? NO_SIZES : this;
    this.counted = { bytes, liveBytes, deadBytes };
    this.isChangeNoted = false;
    return {
      bytes: bytes - counted.bytes,
      liveBytes: liveBytes - counted.liveBytes,
      deadBytes: deadBytes - counted.deadBytes,
    };
  }

  protected override resize(buckets: number): void {
    this.noteChange();
    super.resize(buckets);
  }

  /**
   * Stores the draft under its key, and returns its bucket. `bucket` is the result of `find`. An old entry whose expiry is at or before the
   * draft's log time counts as expired.
   */
  put(bucket: number, draft: EntryDraft): number {
    this.noteChange();
    if (this.uncaptured !== null) this.captureAll();
    if (draft.blocks !== null) {
      const number = this.blocked.add(this, draft.blocks, draft);
      this.blockedNumbers.add(number);
      draft.refer(number, draft.blocks);
    }
    const size = draft.storedBytes;
    let to = bucket;
    let oldExpiry = Infinity;
    let oldLocation = 0;
    let oldSize = 0;
    if (to >= 0) {
      const old = this.load(to);
      oldExpiry = old.expiresAt;
      oldLocation = this.index[this.indexStart + 2 * to + 1];
      this.removeFromTotals(draft.hash, oldLocation, old, old.expiresAt > draft.logTime, draft.blocks?.blocks);
      oldSize = old.end - old.start;
    } else {
      this.makeRoom();
      to = emptyBucket(this.index, this.indexStart, this.buckets, draft.hash);
      this.count++;
      if (draft.isHidden) this.hidden++;
      else if (this.isElsewhere(draft.hash)) this.misplaced++;
    }
    const inPlace =
      oldSize === size &&
      size <= SHARED_ENTRY_BYTES_MAX &&
      !draft.isInArena &&
      !this.isCaptured(this.chunks[oldLocation >>> POSITION_BITS]);
    const location = inPlace ? oldLocation : this.allocate(size);
    const ofHead = !inPlace && size <= SHARED_ENTRY_BYTES_MAX;
    const chunk = ofHead ? this.head : this.chunks[location >>> POSITION_BITS];
    draft.writeTo(chunk, chunk.start + (location & POSITION_MASK) * ENTRY_ALIGNMENT);
    if (!inPlace) {
      this.index[this.indexStart + 2 * to] = draft.hash;
      this.index[this.indexStart + 2 * to + 1] = location;
      this.liveBytes += size;
      // The old entry is dropped last, because the draft may lie in its chunk.
      if (oldSize > 0) this.drop(oldLocation, oldSize);
    }
    if (draft.blocks === null) this.addToDigest(draft.hash, location, draft.offset, draft.digestLaneA());
    draft.blocks = null;
    const expiresAt = this.entry.expiryOf(draft);
    if (expiresAt !== Infinity) {
      this.expiring++;
      if (draft.isHidden) this.hiddenExpiring++;
      // The heap may have an item for the same time already.
      if (expiresAt !== oldExpiry) {
        this.expiries.push(expiresAt, draft.hash);
        this.expiriesChanged = true;
      }
    }
    if (this.expiriesChanged) this.tidyExpiries();
    this.view.mirror?.stored(draft.hash, this.load(to));
    return to;
  }

  /** Removes the entry. If it is `alive` (not expired), it leaves the digest too. */
  remove(bucket: number, alive: boolean): void {
    this.noteChange();
    if (this.uncaptured !== null) this.captureAll();
    const old = this.load(bucket);
    const location = this.index[this.indexStart + 2 * bucket + 1];
    if (old.isHidden) this.hidden--;
    else if (this.misplaced > 0 && this.isElsewhere(this.index[this.indexStart + 2 * bucket])) this.misplaced--;
    this.view.mirror?.removing(this.index[this.indexStart + 2 * bucket], old);
    this.removeFromTotals(this.index[this.indexStart + 2 * bucket], location, old, alive);
    this.drop(location, old.end - old.start);
    this.vacateBucket(bucket);
    this.expiriesChanged = true;
    if (this.count === 0) this.expiries.clear();
  }

  private isElsewhere(hash: number): boolean {
    const { place } = this;
    return place !== null && partitionOfHash(hash, place.partitions) !== place.partition;
  }

  /** Begins to count the misplaced keys of a slot that is loaded. */
  countMisplaced(place: SlotPlace): void {
    this.place = place;
    this.misplaced = 0;
    for (let bucket = this.nextMisplaced(0); bucket >= 0; bucket = this.nextMisplaced(bucket + 1)) this.misplaced++;
  }

  /** Returns the first bucket from this one on that has a misplaced key, or −1. The hashes in the index tell, so few entries are read. */
  nextMisplaced(from: number): number {
    const { index, indexStart, buckets } = this;
    for (let bucket = from; bucket < buckets; bucket++) {
      const at = indexStart + 2 * bucket;
      if (index[at + 1] !== 0 && this.isElsewhere(index[at]) && !this.load(bucket).isHidden) return bucket;
    }
    return -1;
  }

  /**
   * Continues to move live entries out of the chunk with the most dead bytes, if at least a quarter of it is dead, and then frees it.
   * Returns the bytes scanned (about `bytesMax` at most), or 0 if no chunk qualifies. Snapshots are safe, since the old bytes stay intact.
   */
  reclaim(bytesMax: number): number {
    if (this.deadBytes === 0) return 0;
    if (this.reclaimingChunk === 0) this.chooseChunkToReclaim();
    if (this.reclaimingChunk === 0) return 0;
    this.noteChange();
    return this.moveLiveEntries(bytesMax);
  }

  private chooseChunkToReclaim(): void {
    let victim = 0;
    for (let n = 1; n < this.chunks.length; n++) {
      if (n !== this.headNumber && this.chunks[n].dead > this.chunks[victim].dead) victim = n;
    }
    const { head, headNumber } = this;
    if (victim === 0 || this.chunks[victim].dead * 4 < this.chunks[victim].used) {
      // The chunk that is being filled is reclaimed only when half of it is dead.
      if (head === NO_CHUNK || head.dead * 2 < head.used) return;
      victim = headNumber;
      this.closeHead();
    }
    this.reclaimingChunk = victim;
    this.reclaimedTo = 0;
  }

  private moveLiveEntries(bytesMax: number): number {
    const { entry, reclaimingChunk: number } = this;
    const chunk = this.chunks[number];
    const { bytes, words, start, used } = chunk;
    const from = start + this.reclaimedTo;
    const until = Math.min(from + bytesMax, start + used);
    let at = from;
    let moved = 0;
    // The scan stops as soon as the whole chunk is dead.
    for (; at < until && chunk.dead + moved < used; at = entry.end) {
      entry.read(bytes, at, words);
      const location = ((number << POSITION_BITS) | ((at - start) / ENTRY_ALIGNMENT)) >>> 0;
      // The hash is stored only in the index, so it is computed again to find the entry there.
      const hash = hashKey(bytes, entry.keyStart, entry.keyEnd);
      const bucket = bucketOfLocation(this.index, this.indexStart, this.buckets, hash, location);
      if (bucket < 0) continue;
      this.index[this.indexStart + 2 * bucket + 1] = this.copyIn(entry);
      moved += entry.end - entry.start;
    }
    this.reclaimedTo = at - start;
    chunk.dead += moved;
    this.deadBytes += moved;
    if (chunk.dead === used) this.releaseDead(number);
    // Freeing a wholly dead chunk scans nothing, but counts as work.
    return Math.max(at - from, 1);
  }

  /** Appends a copy of the entry, and returns its location. */
  private copyIn({ chunk, words, start, end }: StoredEntry): number {
    const size = end - start;
    const location = this.allocate(size);
    const to = this.chunks[location >>> POSITION_BITS];
    const at = to.start + (location & POSITION_MASK) * ENTRY_ALIGNMENT;
    if (words !== null && size <= WORD_COPY_BYTES_MAX) copyWords(to.words, at, words, start, end);
    else copyBytes(to.bytes, at, chunk, start, end);
    return location;
  }

  /**
   * Moves whole chunks out of the arena region until about `bytesMax` bytes are moved. Returns the bytes moved, 0 if the slot has no chunk
   * there, or −1 if a snapshot still needs the chunk or no other region has room.
   */
  moveOutOfRegion(region: number, bytesMax: number): number {
    this.noteChange();
    const { arena } = this;
    let bytes = 0;
    for (let number = 1; number < this.chunks.length && bytes < bytesMax; number++) {
      const chunk = this.chunks[number];
      if (chunk === NO_CHUNK || chunk.region !== region) continue;
      const isHead = number === this.headNumber;
      const moved = this.isCaptured(chunk) ? null : arena.allocateElsewhere(isHead ? chunk.length : chunk.used, region);
      if (moved === null) return -1;
      moved.used = chunk.used;
      moved.dead = chunk.dead;
      chunk.bytes.copy(moved.bytes, moved.start, chunk.start, chunk.start + chunk.used);
      this.setChunk(number, moved);
      if (isHead) this.head = moved;
      this.chunkBytes += moved.length - chunk.length;
      bytes += chunk.length;
      arena.free(chunk);
    }
    return bytes;
  }

  /** Frees the slot's memory. Unfinished snapshots keep their chunks until they are released. */
  dispose(): void {
    this.noteChange();
    this.isDisposed = true;
    if (this.uncaptured !== null) this.captureAll();
    for (const number of this.blockedNumbers) this.blocked.remove(number, true);
    for (const chunk of this.chunks) if (chunk !== NO_CHUNK) this.freeChunk(chunk);
    this.indexes.free(this.indexChunk);
    this.expiries.clear();
  }

  /** Freezes the slot for a snapshot. The slot is captured before its next change, or when the snapshot reaches it. */
  freeze(): FrozenSlot {
    this.blocked.digestAll();
    const frozen = new FrozenSlot(this);
    (this.uncaptured ??= []).push(frozen);
    this.frozen++;
    return frozen;
  }

  /** Captures the slot for the snapshots that have not reached it yet. Every change calls this first. */
  captureAll(): void {
    const waiting = this.uncaptured ?? [];
    this.uncaptured = null;
    const captured = this.capture();
    (this.captured ??= new CapturedMemory()).add(this.chunks, captured.blocked);
    for (const frozen of waiting) frozen.take(captured);
  }

  /** Capturing is almost free if no entry is dead or in blocks. */
  private capture(): CapturedEntries {
    const { index, indexStart } = this;
    const liveStarts = this.chunks.map(({ used, dead }) =>
      dead === 0 ? null : new EntryStarts(used / ENTRY_ALIGNMENT),
    );
    const blockedAt: number[] = [];
    const blocked = [...this.blockedNumbers].map((number) => {
      const { hash, usedAt, value } = this.blocked.entry(number);
      const bucket = this.findUsedAt(hash, usedAt);
      const location = index[indexStart + 2 * bucket + 1];
      blockedAt.push(location);
      liveStarts[location >>> POSITION_BITS] ??= new EntryStarts(
        this.chunks[location >>> POSITION_BITS].used / ENTRY_ALIGNMENT,
      );
      return new CapturedBlockedEntry(this.load(bucket), value);
    });
    if (liveStarts.some((starts) => starts !== null)) {
      for (let bucket = 0; bucket < this.buckets; bucket++) {
        const location = index[indexStart + 2 * bucket + 1];
        if (location !== 0) liveStarts[location >>> POSITION_BITS]?.add(location & POSITION_MASK);
      }
    }
    for (const location of blockedAt) liveStarts[location >>> POSITION_BITS]!.delete(location & POSITION_MASK);
    const chunks = this.chunks.map(({ bytes, start, used }, n) => ({
      bytes,
      start,
      end: start + used,
      liveStarts: liveStarts[n],
    }));
    return { chunks, blocked };
  }

  /** Whether the indexed entries and the removed ones add up to the digest. */
  matchesDigest(): boolean {
    this.blocked.digestAll();
    let a = this.removedA;
    let b = this.removedB;
    let count = 0;
    this.forEach((_hash, entry) => {
      const hash = hashKey(entry.chunk, entry.keyStart, entry.keyEnd);
      const lane = entry.isInBlocks ? this.blocked.entry(entry.blockedNumber).computeLaneA() : entry.digestLaneA(hash);
      a = (a + lane) | 0;
      b = (b + digestLaneB(hash, entry.offset, lane)) | 0;
      count++;
    });
    return count === this.count && a === this.digestA && b === this.digestB;
  }

  /** Frees a chunk that has only dead bytes. */
  private releaseDead(number: number): void {
    const chunk = this.chunks[number];
    this.deadBytes -= chunk.dead;
    this.chunkBytes -= chunk.length;
    this.chunks[number] = NO_CHUNK;
    this.freeNumbers.push(number);
    if (number === this.headNumber) this.closeHead();
    if (number === this.reclaimingChunk) this.reclaimingChunk = 0;
    this.freeChunk(chunk);
  }

  private isCaptured(chunk: ArenaChunk): boolean {
    return this.captured !== null && this.captured.has(chunk);
  }

  private freeChunk(chunk: ArenaChunk): void {
    if (this.isCaptured(chunk)) this.captured!.keep(chunk);
    else this.arena.free(chunk);
  }

  /** Ends a snapshot. After the last one, the chunks that were kept for snapshots are freed. */
  forget(frozen: FrozenSlot): void {
    this.frozen--;
    const waiting = this.uncaptured?.filter((other) => other !== frozen) ?? [];
    this.uncaptured = waiting.length > 0 ? waiting : null;
    if (this.frozen > 0) return;
    this.noteChange();
    this.captured?.release(this.arena);
    this.captured = null;
  }

  /* ---- loading a snapshot ---- */

  /**
   * Copies a run of entries, up to CHUNK_BYTES_MAX, in one call. Each enters the index only with `adopt`. Returns the location of the first
   * entry. A later entry's location is greater by its distance from the first, divided by ENTRY_ALIGNMENT.
   */
  append(entries: Buffer): number {
    this.noteChange();
    if (entries.length > this.head.length - this.head.used) this.addHead(entries.length);
    const { head } = this;
    const start = head.used;
    entries.copy(head.bytes, head.start + start);
    head.used = start + entries.length;
    return ((this.headNumber << POSITION_BITS) | (start / ENTRY_ALIGNMENT)) >>> 0;
  }

  /** Discards the last bytes that were appended. */
  discardAppended(bytes: number): void {
    this.noteChange();
    this.head.used -= bytes;
  }

  /** Indexes the scratch entry, which was checked and appended at this location. Returns false if its key is a duplicate. */
  adopt(hash: number, location: number): boolean {
    this.noteChange();
    const { entry } = this;
    if (this.find(hash, entry.chunk, entry.keyStart, entry.keyEnd) >= 0) return false;
    this.makeRoom();
    const { index, indexStart } = this;
    const bucket = emptyBucket(index, indexStart, this.buckets, hash);
    index[indexStart + 2 * bucket] = hash;
    index[indexStart + 2 * bucket + 1] = location;
    this.count++;
    if (entry.isHidden) this.hidden++;
    else if (entry.offset > entry.highestAdopted) entry.highestAdopted = entry.offset;
    this.liveBytes += entry.end - entry.start;
    if (entry.expiresAt !== Infinity) {
      this.expiring++;
      if (entry.isHidden) this.hiddenExpiring++;
      this.expiries.push(entry.expiresAt, hash);
    }
    this.addToDigest(hash, location, entry.offset, entry.digestLaneA(hash));
    return true;
  }

  /** Copies and indexes the checked scratch entry. Returns false if its key is a duplicate. */
  insert(hash: number): boolean {
    return this.adopt(hash, this.copyIn(this.entry));
  }

  /** Ends loading, after all entries are adopted. Returns false if they do not add up to the digest. */
  closeWith(digest: { a: number; b: number; removedA: number; removedB: number }): boolean {
    this.removedA = digest.removedA | 0;
    this.removedB = digest.removedB | 0;
    this.digestA = (this.digestA + digest.removedA) | 0;
    this.digestB = (this.digestB + digest.removedB) | 0;
    return this.digestA === (digest.a | 0) && this.digestB === (digest.b | 0);
  }

  /** Adds an entry to the digest. */
  private addToDigest(hash: number, location: number, offset: number, laneA: number): void {
    this.entry.newestHash = hash;
    this.entry.newestLocation = location;
    this.entry.newestOffset = offset;
    this.entry.newestLaneA = laneA;
    this.digestA = (this.digestA + laneA) | 0;
    this.digestB = (this.digestB + digestLaneB(hash, offset, laneA)) | 0;
  }

  /** `nextBlocks` are the blocks of the value that replaces the entry's. */
  private removeFromTotals(
    hash: number,
    location: number,
    entry: StoredEntry,
    alive: boolean,
    nextBlocks: readonly Block[] = NO_BLOCKS,
  ): void {
    if (entry.isInBlocks) {
      this.captured?.replaceBlocks(this.blocked.valueOf(entry).blocks, nextBlocks);
      this.blockedNumbers.delete(entry.blockedNumber);
      this.blocked.remove(entry.blockedNumber, alive);
    } else this.removeFromDigest(hash, location, entry, alive);
    if (entry.expiresAt === Infinity) return;
    this.expiring--;
    if (entry.isHidden) this.hiddenExpiring--;
    this.expiriesChanged = true;
  }

  private removeFromDigest(hash: number, location: number, entry: StoredEntry, alive: boolean): void {
    // The newest entry's lane is cached, because a collection is changed repeatedly and its checksum is the slowest part.
    // The offset alone does not identify that entry: a projection may write several at one offset.
    const { newestOffset, newestHash, newestLocation, newestLaneA } = this.entry;
    const isNewest = entry.offset === newestOffset && hash === newestHash && location === newestLocation;
    const a = isNewest ? newestLaneA : entry.digestLaneA(hash);
    const b = digestLaneB(hash, entry.offset, a);
    if (alive) {
      this.digestA = (this.digestA - a) | 0;
      this.digestB = (this.digestB - b) | 0;
    } else {
      this.removedA = (this.removedA + a) | 0;
      this.removedB = (this.removedB + b) | 0;
    }
  }

  private drop(location: number, size: number): void {
    const number = location >>> POSITION_BITS;
    this.liveBytes -= size;
    this.deadBytes += size;
    const chunk = this.chunks[number];
    chunk.dead += size;
    if (chunk.dead === chunk.used && chunk !== this.head) this.releaseDead(number);
  }

  private allocate(size: number): number {
    if (size > SHARED_ENTRY_BYTES_MAX) {
      const chunk = this.arena.allocateOwn(size);
      chunk.used = size;
      return (this.addChunk(chunk) << POSITION_BITS) >>> 0;
    }
    if (this.head.used + size > this.head.length) this.nextHead(size);
    const { head } = this;
    const start = head.used;
    head.used = start + size;
    return ((this.headNumber << POSITION_BITS) | (start / ENTRY_ALIGNMENT)) >>> 0;
  }

  private nextHead(size: number): void {
    let bytes = CHUNK_BYTES_MIN;
    // A new chunk is half the slot's live bytes, so that a slot has few chunks. The unwritten pages of a large chunk take no memory.
    while (bytes < CHUNK_BYTES_MAX && (bytes * 2 < this.liveBytes || bytes < size)) bytes *= 2;
    this.addHead(Math.min(bytes, CHUNK_BYTES_MAX));
  }

  private addHead(bytes: number): void {
    const { head: full, headNumber: fullNumber } = this;
    this.head = this.arena.allocate(bytes);
    this.headNumber = this.addChunk(this.head);
    if (full !== NO_CHUNK && full.dead === full.used) this.releaseDead(fullNumber);
  }

  private closeHead(): void {
    this.head = NO_CHUNK;
    this.headNumber = 0;
  }

  private addChunk(chunk: ArenaChunk): number {
    const number = this.freeNumbers.pop() ?? this.chunks.length;
    assert(number < CHUNKS_MAX, 'a slot has too many chunks');
    this.setChunk(number, chunk);
    this.chunkBytes += chunk.length;
    return number;
  }

  private setChunk(number: number, chunk: ArenaChunk): void {
    this.chunks[number] = chunk;
    this.arena.place(this.number, number, chunk);
  }

  private tidyExpiries(): void {
    this.expiriesChanged = false;
    const sizeMax = 2 * this.expiring + (this.count >>> 3) + 64;
    if (this.expiries.size <= sizeMax) return;
    // Entries that are renewed again and again would soon grow the heap back.
    this.expiries.clear(this.expiring > 0 ? 2 * sizeMax : 0);
    this.forEach((hash, { expiresAt }) => {
      if (expiresAt !== Infinity) this.expiries.push(expiresAt, hash);
    });
  }
}
