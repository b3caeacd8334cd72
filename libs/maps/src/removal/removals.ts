import { asLogTime, assert, hashKey, isHiddenKey, slotOf, type LogTime } from '#kernel';
import type { EntryToArchive } from '#wire';
import type { Entry } from '../state/entries.js';
import { ArchiveQueue, copyOfEntry, sizeOfEntry, type Eviction } from './archive-queue.js';
import { DueEntries } from './due-entries.js';
import { RemovalOutbox } from './removal-outbox.js';
import { LAST_PLACE, comparePlaces, type RemovalPlace } from './removal-place.js';
import type { Slot } from '../memory/slot.js';
import type { ViewState } from '../state/view-state.js';

export interface ArchiveBatchLimits {
  /** Limits on the entries of a batch, and roughly on their bytes. A single entry may exceed `bytesMax`. */
  readonly max: number;
  readonly bytesMax: number;
  /** The batch ends early when this returns true. */
  readonly isOverdue?: () => boolean;
}

/** An item taken from an expiry heap, and the bucket of its entry. */
interface Due {
  readonly slot: Slot;
  readonly bucket: number;
  readonly expiresAt: number;
  readonly hash: number;
}

/**
 * Removes expired and evicted entries from a view. If the view has an archive, they stay in memory, invisible, until they are archived:
 * expired entries in the index, and overwritten, deleted or evicted ones in a queue. If it has an outbox, they first stay until they have
 * been forwarded.
 */
export class Removals {
  private readonly queue = new ArchiveQueue();
  private outbox: RemovalOutbox | null = null;
  /** The timers of a stream. */
  readonly due: DueEntries;

  constructor(
    private readonly state: ViewState,
    readonly archives: boolean,
    /** Takes an expired entry out of the index, and notifies the listeners. */
    private readonly remove: (slot: Slot, bucket: number) => void,
  ) {
    this.due = new DueEntries(state);
  }

  /** Whether an entry that leaves the index must be queued. */
  get keeps(): boolean {
    return this.archives || this.outbox !== null;
  }

  /** Whether removed entries may still be on their way to the topic of `expiredTo`. */
  get isForwarding(): boolean {
    return this.outbox?.isBehind === true;
  }

  /** Keeps the entries that are removed from this log time on, until the returned outbox releases them. */
  openOutbox(since: number): RemovalOutbox {
    this.outbox = new RemovalOutbox(this.state, this.queue, since);
    return this.outbox;
  }

  closeOutbox(): void {
    this.outbox = null;
    this.dropForwarded();
  }

  /** The last removal that the outbox does not hold back. */
  private get forwarded(): RemovalPlace {
    return this.outbox?.forwarded ?? LAST_PLACE;
  }

  /** The log time up to which expired entries may leave the index. */
  get removableUntil(): number {
    return Math.min(this.state.logTime, this.forwarded.time);
  }

  /** Drops the queued entries that have been forwarded, unless they must be archived too. */
  dropForwarded(): void {
    const { queue, forwarded } = this;
    if (this.archives) return;
    while (queue.oldest !== undefined && comparePlaces(queue.oldest, forwarded) <= 0) queue.shift();
  }

  get queueBytes(): number {
    return this.queue.bytes;
  }

  /** The memory of the queue, and of the lists of entries that are due. */
  get bytes(): number {
    return this.queue.bytes + this.due.places.bufferBytes + this.heapBytes;
  }

  /** The part of those lists that is on the heap. */
  get heapBytes(): number {
    return this.due.places.heapBytes + (this.outbox?.bytes ?? 0);
  }

  /** Queues an entry that is about to leave the index. `eviction` is given for an entry that is evicted while alive. */
  push(entry: Entry, eviction?: Eviction): void {
    if (this.keeps && !isHiddenKey(entry.key)) this.queue.push(entry, eviction);
  }

  /**
   * Returns the newest entry that waits for the archive, for a key that has no live entry at `time`: the expired entry in the index, or
   * else one in the queue. Returns null if there is none, or the view has no archive. The key's other archived entries are older.
   */
  awaitingArchive(key: Uint8Array, time: LogTime): EntryToArchive | null {
    if (!this.archives || isHiddenKey(key)) return null;
    const hash = hashKey(key);
    const stored = this.state.slots[slotOf(hash)]?.lookUp(hash, key) ?? null;
    if (stored !== null && stored.expiresAt <= time) return { ...this.state.entryOf(stored), evicted: false };
    return this.queue.newest(hash, key);
  }

  /** Returns a lower bound of the next expiry, or null if no entry expires. */
  nextExpiry(): LogTime | null {
    const earliest = this.state.earliestExpiries.earliest;
    return earliest === Infinity ? null : asLogTime(earliest);
  }

  /** Returns the log time before which all removals are archived, and no more will happen. Null if nothing is queued or will expire. */
  earliestToArchive(): LogTime | null {
    const earliest = Math.min(this.state.earliestExpiries.earliest, this.queue.earliest);
    return earliest === Infinity ? null : asLogTime(earliest);
  }

  /**
   * Removes entries that are due by the view's log time, earliest first, and returns the number of visible ones. It takes at most `max` heap items, stale
   * ones included, so `nextExpiry` tells whether more is due.
   */
  expire(request: { readonly until: LogTime; readonly max: number }): number {
    assert(!this.archives, 'an entry would go before its archive has it');
    const until = Math.min(request.until, this.removableUntil);
    let removed = 0;
    for (let scanned = 0; scanned < request.max && this.state.earliestExpiries.earliest <= until; scanned++) {
      const due = this.nextDue();
      if (due.bucket < 0) continue;
      if (!due.slot.load(due.bucket).isHidden) removed++;
      this.remove(due.slot, due.bucket);
    }
    return removed;
  }

  /** Removes one expired entry to make room. Returns false if none has expired. */
  makeRoom(until: LogTime): boolean {
    while (this.state.earliestExpiries.earliest <= until) {
      const { slot, bucket } = this.nextDue();
      if (bucket < 0) continue;
      this.push(this.state.viewOf(slot.load(bucket)));
      this.remove(slot, bucket);
      return true;
    }
    return false;
  }

  /** Pops the earliest expiry. The bucket is −1 if the item is stale: its entry is gone, or has another expiry by now. */
  private nextDue(besides?: ReadonlySet<number>): Due {
    const { slots, earliestExpiries } = this.state;
    const slot = slots[earliestExpiries.first]!;
    const { earliest, earliestHash } = slot.expiries;
    slot.expiries.pop();
    return { slot, bucket: slot.findExpired(earliestHash, earliest, besides), expiresAt: earliest, hash: earliestHash };
  }

  /**
   * Returns copies of the next entries to archive: first from the queue, then from the index, earliest first. Entries of one key are in the
   * order in which they were written. They stay in memory, and are returned again, until `archived` is called with them.
   * Expired hidden entries leave memory in the same way, but the caller does not store them.
   */
  toArchive({ max, bytesMax, isOverdue }: ArchiveBatchLimits): readonly EntryToArchive[] {
    assert(this.archives, 'a view without an archive');
    const { state } = this;
    const batch = this.queue.first({ max, bytesMax }, this.forwarded);
    const until = this.removableUntil;
    let bytes = batch.reduce((sum, entry) => sum + sizeOfEntry(entry), 0);
    const found: Due[] = [];
    const places = new Set<number>();
    while (batch.length < max && bytes < bytesMax && state.earliestExpiries.earliest <= until) {
      const due = this.nextDue(places);
      if (due.bucket >= 0) {
        const entry = copyOfEntry(state.viewOf(due.slot.load(due.bucket)));
        batch.push(entry);
        bytes += sizeOfEntry(entry);
        found.push(due);
        places.add(due.slot.placeOfBucket(due.bucket));
      }
      if (isOverdue?.() === true) break;
    }
    for (const { slot, expiresAt, hash } of found) slot.expiries.push(expiresAt, hash);
    return batch;
  }

  /** Drops the last batch of `toArchive` from memory, once it is archived. Returns how many of the dropped entries had expired. */
  archived(batch: readonly EntryToArchive[]): number {
    let expired = 0;
    for (const entry of batch) {
      if (this.queue.oldest?.entry === entry) this.queue.shift();
      else {
        const hash = hashKey(entry.key);
        const slot = this.state.slots[slotOf(hash)]!;
        const bucket = slot.find(hash, entry.key, 0, entry.key.length);
        // An entry that was overwritten or evicted meanwhile is in the queue. It is archived a second time, which is idempotent.
        if (bucket < 0 || slot.load(bucket).offset !== entry.offset) continue;
        this.remove(slot, bucket);
      }
      if (!entry.evicted && !isHiddenKey(entry.key)) expired++;
    }
    return expired;
  }
}
