import { assert } from '#kernel';
import type { BlockedValue } from './blocked-value.js';
import { digestLaneA, digestLaneB, hashBlocks, type EntryDraft, type StoredEntry } from './stored-entry.js';

/** The digest fields of an entry's slot. */
interface DigestedSlot {
  digestA: number;
  digestB: number;
  removedA: number;
  removedB: number;
}

/** An entry whose value lies in blocks. */
class BlockedEntry {
  /** The entry's share of its slot's digest; null until it is added to the digest. */
  laneA: number | null = null;

  constructor(
    readonly slot: DigestedSlot,
    readonly hash: number,
    readonly offset: number,
    readonly usedAt: number,
    readonly ttlEnd: number,
    readonly value: BlockedValue,
  ) {}

  /** Reads all bytes of the value. */
  computeLaneA(): number {
    const { hash, offset, usedAt, ttlEnd, value } = this;
    return digestLaneA(hash, offset, usedAt, ttlEnd, value.length, hashBlocks(value));
  }
}

/**
 * The values of a view that are stored in blocks. An entry in the arena holds the number of its value here. Checksumming such a value takes
 * longer than changing it, so the entry is added to its slot's digest only when the digest is read.
 */
export class BlockedEntries {
  /** Memory taken by all values. */
  bytes = 0;
  private readonly entries: (BlockedEntry | null)[] = [];
  private readonly freeNumbers: number[] = [];
  private readonly undigested = new Set<BlockedEntry>();

  /** Stores the value of a draft whose other fields are set, and returns the value's number. */
  add(slot: DigestedSlot, value: BlockedValue, { hash, offset, touchedAt, expiresAt }: EntryDraft): number {
    const usedAt = touchedAt < 0 ? offset : touchedAt;
    const entry = new BlockedEntry(slot, hash, offset, usedAt, expiresAt < 0 ? Infinity : expiresAt, value);
    const number = this.freeNumbers.pop() ?? this.entries.length;
    this.entries[number] = entry;
    this.undigested.add(entry);
    this.bytes += value.memoryBytes;
    return number;
  }

  entry(number: number): BlockedEntry {
    const entry = this.entries[number];
    assert(entry !== null && entry !== undefined, 'an entry has lost its blocks');
    return entry;
  }

  valueOf(stored: StoredEntry): BlockedValue {
    return this.entry(stored.blockedNumber).value;
  }

  /** Removes the entry. An expired entry stays in the slot's digest, in the part for removed entries. */
  remove(number: number, alive: boolean): void {
    const entry = this.entry(number);
    const { slot, hash, offset, value } = entry;
    if (!alive) this.digest(entry);
    if (entry.laneA !== null) {
      const laneB = digestLaneB(hash, offset, entry.laneA);
      if (alive) {
        slot.digestA = (slot.digestA - entry.laneA) | 0;
        slot.digestB = (slot.digestB - laneB) | 0;
      } else {
        slot.removedA = (slot.removedA + entry.laneA) | 0;
        slot.removedB = (slot.removedB + laneB) | 0;
      }
    }
    this.undigested.delete(entry);
    this.entries[number] = null;
    this.freeNumbers.push(number);
    this.bytes -= value.memoryBytes;
  }

  /** Adds all undigested entries to the digests of their slots. */
  digestAll(): void {
    for (const entry of this.undigested) this.digest(entry);
    this.undigested.clear();
  }

  private digest(entry: BlockedEntry): void {
    if (entry.laneA !== null) return;
    const { slot, hash, offset } = entry;
    entry.laneA = entry.computeLaneA();
    slot.digestA = (slot.digestA + entry.laneA) | 0;
    slot.digestB = (slot.digestB + digestLaneB(hash, offset, entry.laneA)) | 0;
  }
}
