import { QueueMemory, hashKey, type LogTime } from '#kernel';
import type { EntryToArchive } from '#wire';
import type { Entry } from '../state/entries.js';
import { EVICTION_RANK_MIN, comparePlaces, type RemovalPlace } from './removal-place.js';

/** When an entry was evicted, and the offset of its last write or touch. */
export interface Eviction {
  readonly at: LogTime;
  readonly usedAt: number;
}

/** About how many bytes an entry takes in the queue besides its key and value. */
const ENTRY_OVERHEAD_BYTES = 256;

/** Copies key and value, so that a small entry does not retain a whole arena chunk. A copy that may wait for long needs `memory`. */
export const copyOfEntry = (entry: Entry, memory?: QueueMemory): EntryToArchive => ({
  evicted: false,
  ...entry,
  key: memory?.copy(entry.key) ?? Buffer.from(entry.key),
  value: memory?.copy(entry.value) ?? Buffer.from(entry.value),
});

export const sizeOfEntry = (entry: Entry): number => entry.key.length + entry.value.length + ENTRY_OVERHEAD_BYTES;

export interface Waiting extends RemovalPlace {
  readonly entry: EntryToArchive;
  readonly hash: number;
  /** Number of the previous entry with the same key hash, which may be archived by now; −1: none. */
  readonly before: number;
}

/**
 * Entries that have left the index but are not archived or forwarded yet, oldest first: evicted entries, and expired ones that were overwritten or
 * deleted. Applying a record cannot fail, so the view's host must bound the queue (`MapView.archiveQueueBytes`).
 */
export class ArchiveQueue {
  bytes = 0;
  private waiting: Waiting[] = [];
  /** Index of the first entry that is not archived yet. */
  private head = 0;
  /** Number of `waiting[0]`. Entries are numbered in the order of their arrival. */
  private firstNumber = 0;
  /** Number of the newest entry for each key hash. */
  private readonly last = new Map<number, number>();
  private readonly memory = new QueueMemory();

  get length(): number {
    return this.waiting.length - this.head;
  }

  /** Adds a copy of the entry. `eviction` is given for an entry that was evicted while alive. */
  push(removed: Entry, eviction?: Eviction): void {
    const copy = copyOfEntry(removed, this.memory);
    const entry = eviction === undefined ? copy : { ...copy, evicted: true, expiresAt: eviction.at };
    const rank = eviction === undefined ? entry.offset : EVICTION_RANK_MIN + eviction.usedAt;
    const hash = hashKey(entry.key);
    const before = this.last.get(hash) ?? -1;
    this.last.set(hash, this.firstNumber + this.waiting.length);
    this.waiting.push({ entry, hash, before, time: entry.expiresAt!, rank });
    this.bytes += sizeOfEntry(entry);
  }

  /** The earliest removal time in the queue, which need not be the oldest entry's; Infinity if it is empty. It reads all entries. */
  get earliest(): number {
    let earliest = Infinity;
    for (let at = this.head; at < this.waiting.length; at++) {
      earliest = Math.min(earliest, this.waiting[at].entry.expiresAt ?? Infinity);
    }
    return earliest;
  }

  get oldest(): Waiting | undefined {
    return this.waiting[this.head];
  }

  /** Returns all entries, oldest first. */
  all(): readonly Waiting[] {
    return this.waiting.slice(this.head);
  }

  /** Returns the oldest entries: at most `max`, of at most `bytesMax` bytes, but at least one; none after `until`. */
  first({ max, bytesMax }: { readonly max: number; readonly bytesMax: number }, until: RemovalPlace): EntryToArchive[] {
    const first: EntryToArchive[] = [];
    let bytes = 0;
    for (let at = this.head; at < this.waiting.length && first.length < max; at++) {
      const { entry } = this.waiting[at];
      bytes += sizeOfEntry(entry);
      if ((first.length > 0 && bytes > bytesMax) || comparePlaces(this.waiting[at], until) > 0) break;
      first.push(entry);
    }
    return first;
  }

  /** Returns the key's newest entry. The entries of one key arrive in the order in which they were written. */
  newest(hash: number, key: Uint8Array): EntryToArchive | null {
    return this.find(hash, (entry) => entry.key.equals(key));
  }

  /** Returns the newest entry with this key hash that matches. */
  find(hash: number, matches: (entry: EntryToArchive) => boolean): EntryToArchive | null {
    let at = (this.last.get(hash) ?? -1) - this.firstNumber;
    while (at >= this.head) {
      const { entry, before } = this.waiting[at];
      if (matches(entry)) return entry;
      at = before - this.firstNumber;
    }
    return null;
  }

  /** Drops the oldest entry, once it is archived. */
  shift(): void {
    const { entry, hash } = this.waiting[this.head];
    this.bytes -= sizeOfEntry(entry);
    if (this.last.get(hash) === this.firstNumber + this.head) this.last.delete(hash);
    this.head++;
    if (this.head * 2 < this.waiting.length) return;
    this.waiting = this.waiting.slice(this.head);
    this.firstNumber += this.head;
    this.head = 0;
  }
}
