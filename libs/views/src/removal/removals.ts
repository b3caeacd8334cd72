import { asLogTime, assert, hashKey, slotOf, type LogTime } from '#kernel';
import type { EntryToArchive } from '#wire';
import { ArchiveQueue, copyOfEntry, sizeOfEntry } from './archive-queue.js';
import type { Slot } from '../memory/slot.js';
import type { Entry } from '../state/view-query.js';
import type { ViewState } from '../state/view-state.js';

export interface ArchiveBatchLimits {
  /** Entries, and about the bytes they take (or one entry). */
  readonly max: number;
  readonly bytesMax: number;
  /** True: it ends with what it has. */
  readonly isOverdue?: () => boolean;
}

/** An entry whose time of expiry has come. */
interface Due {
  readonly slot: Slot;
  readonly bucket: number;
  readonly expiresAt: number;
  readonly hash: number;
}

/**
 * Entries that leave a view since they have expired or had to make room. With an archive they stay, invisible, until the archive has them: those in the index
 * there, and those that were overwritten, deleted or evicted in a queue.
 */
export class Removals {
  private readonly queue: ArchiveQueue | null;

  constructor(
    private readonly state: ViewState,
    archives: boolean,
    /** Takes an expired entry out of the index, and tells who wants to know. */
    private readonly remove: (slot: Slot, bucket: number) => void,
  ) {
    this.queue = archives ? new ArchiveQueue() : null;
  }

  get archives(): boolean {
    return this.queue !== null;
  }

  get queueBytes(): number {
    return this.queue?.bytes ?? 0;
  }

  /** An entry that is about to leave the index. `evictedAt`: it was alive until then. */
  push(entry: Entry, evictedAt?: LogTime): void {
    this.queue?.push(entry, evictedAt);
  }

  /**
   * What was written last under the key of all that is on its way to the archive, where nothing is live at `time`: the entry in the index, if that
   * has expired by then, or else in the queue. Null: nothing is, or the view has no archive. What the archive has of the key is older, unless it is
   * this one.
   */
  awaitingArchive(key: Uint8Array, time: LogTime): EntryToArchive | null {
    if (this.queue === null) return null;
    const hash = hashKey(key);
    const stored = this.state.slots[slotOf(hash)]?.lookUp(hash, key) ?? null;
    if (stored !== null && stored.expiresAt <= time) return { ...this.state.entryOf(stored), evicted: false };
    return this.queue.newest(hash, key);
  }

  /** When the first entry expires, or may do so; null: none will. */
  nextExpiry(): LogTime | null {
    const earliest = this.state.earliestExpiries.earliest;
    return earliest === Infinity ? null : asLogTime(earliest);
  }

  /** Before this log time nothing departed that the archive does not have, nor will any; null: nothing is there that will depart. */
  earliestToArchive(): LogTime | null {
    const earliest = Math.min(this.state.earliestExpiries.earliest, this.queue?.earliest ?? Infinity);
    return earliest === Infinity ? null : asLogTime(earliest);
  }

  /**
   * Removes entries that are due, earliest first. Nothing beyond the view's own log time is due. Looks at `max` times when something expires,
   * or did before it was overwritten, so that as much may be due yet as `nextExpiry` says. Returns how many went.
   */
  expire(request: { readonly until: LogTime; readonly max: number }): number {
    assert(this.queue === null, 'an entry would go before its archive has it');
    const until = Math.min(request.until, this.state.logTime);
    let removed = 0;
    for (let looked = 0; looked < request.max && this.state.earliestExpiries.earliest <= until; looked++) {
      const due = this.nextDue();
      if (due.bucket < 0) continue;
      this.remove(due.slot, due.bucket);
      removed++;
    }
    return removed;
  }

  /** Takes an entry out of the index that has expired, for another to have its place. False: none has expired. */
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

  /** Takes the earliest time of expiry off its heap. Bucket −1: its entry is gone, or has another expiry by now. */
  private nextDue(besides?: ReadonlySet<number>): Due {
    const { slots, earliestExpiries } = this.state;
    const slot = slots[earliestExpiries.first]!;
    const { earliest, earliestHash } = slot.expiries;
    slot.expiries.pop();
    return { slot, bucket: slot.findExpired(earliestHash, earliest, besides), expiresAt: earliest, hash: earliestHash };
  }

  /**
   * Copies of entries that the archive is to have next: first those in the queue, then those in the index, earliest first; of one key in the order in which
   * they were written. All of them stay until `archived` is called with them, and are given again if it is not.
   */
  toArchive({ max, bytesMax, isOverdue }: ArchiveBatchLimits): readonly EntryToArchive[] {
    assert(this.queue !== null, 'a view without an archive');
    const { state } = this;
    const batch = this.queue.first({ max, bytesMax });
    let bytes = batch.reduce((sum, entry) => sum + sizeOfEntry(entry), 0);
    const found: Due[] = [];
    const places = new Set<number>();
    while (batch.length < max && bytes < bytesMax && state.earliestExpiries.earliest <= state.logTime) {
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

  /** The archive has these, which `toArchive` gave last. Returns how many left memory because they had expired, and not to make room. */
  archived(batch: readonly EntryToArchive[]): number {
    let expired = 0;
    for (const entry of batch) {
      if (this.queue!.oldest === entry) this.queue!.shift();
      else {
        const hash = hashKey(entry.key);
        const slot = this.state.slots[slotOf(hash)]!;
        const bucket = slot.find(hash, entry.key, 0, entry.key.length);
        // An entry that was overwritten or had to make room meanwhile waits in the queue, and is archived a second time, which changes nothing.
        if (bucket < 0 || slot.load(bucket).offset !== entry.offset) continue;
        this.remove(slot, bucket);
      }
      if (!entry.evicted) expired++;
    }
    return expired;
  }
}
