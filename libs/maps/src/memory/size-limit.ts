import { ENTRY_FIXED_BYTES } from '#kernel';
import type { StoredEntry } from './stored-entry.js';
import { UseOrder } from './eviction.js';

/** Returns the bytes that an entry counts towards `maxBytes`. They are the same on every host, whatever the memory layout. */
export const countedBytes = (keyLength: number, valueLength: number): number =>
  keyLength + valueLength + ENTRY_FIXED_BYTES;

/** Counts the entries of a size-limited view, and keeps them in the order of use. Hidden entries are neither counted nor evicted. */
export class SizeLimit {
  entries = 0;
  bytesCounted = 0;
  readonly order = new UseOrder();

  constructor(
    /** Infinity: no limit. */
    private readonly entriesMax: number,
    private readonly bytesMax: number,
  ) {}

  get exceeded(): boolean {
    return this.isExceededBy(this.entries, this.bytesCounted);
  }

  isExceededBy(entries: number, bytes: number): boolean {
    // A single entry stays, whatever its size.
    return (entries > this.entriesMax || bytes > this.bytesMax) && entries > 1;
  }

  /** Adds an entry that was just written or touched, as the most recently used. */
  enter(hash: number, entry: StoredEntry): void {
    if (entry.isHidden) return;
    this.count(entry, 1);
    this.order.add(entry.usedAt, hash);
  }

  leave(entry: StoredEntry): void {
    if (entry.isHidden) return;
    this.count(entry, -1);
    this.order.remove(entry.usedAt);
  }

  /** Counts an entry in or out, without its place in the order. */
  count(entry: StoredEntry, sign: 1 | -1): void {
    this.entries += sign;
    this.bytesCounted += sign * countedBytes(entry.keyEnd - entry.keyStart, entry.valueLength);
  }
}
