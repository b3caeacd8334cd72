import { SLOTS, hashKey, isHiddenKey, slotOf, type ByteWriter } from '#kernel';
import { Arena } from './arena.js';
import { BlockedEntries } from './blocked-entries.js';
import { EarliestSlots } from './earliest-slots.js';
import { EntryRun } from './frozen-slot.js';
import { SlotTotals } from './slot-totals.js';
import { Slot } from './slot.js';
import type { SlotContext } from './slot-index.js';
import { EntryDraft, StoredEntry } from './stored-entry.js';

/** Bytes scanned for dead entries in each slot that loses a tombstone. */
const RECLAIM_BYTES = 1024;

export interface Deletion {
  readonly key: Buffer;
  readonly offset: number;
  readonly logTime: number;
  /** See record-details.ts. */
  readonly details: Buffer | null;
}

/**
 * The latest deletion of each key that has no entry. Tombstones are stored like entries with empty values, in slots of their own. Each
 * "expires" at its log time, so that the expiry heaps list them by age.
 */
export class Tombstones implements SlotContext {
  readonly slots: (Slot | null)[] = Array.from({ length: SLOTS }, () => null);
  readonly entry = new StoredEntry();
  readonly arena = new Arena();
  readonly indexes = new Arena();
  readonly earliestExpiries = new EarliestSlots();
  readonly totals = new SlotTotals();
  readonly blocked = new BlockedEntries();
  private readonly draft = new EntryDraft();
  /** The highest offset of a tombstone that readers get, and its log time. */
  newestOffset = 0;
  newestTime = 0;

  get bytes(): number {
    return this.totals.sizes.bytes + this.arena.idleBytes + this.indexes.idleBytes;
  }

  get isEmpty(): boolean {
    return this.earliestExpiries.earliest === Infinity;
  }

  /** The result is valid until the next call. */
  find(key: Uint8Array): StoredEntry | null {
    const hash = hashKey(key);
    return this.slots[slotOf(hash)]?.lookUp(hash, key) ?? null;
  }

  add({ key, offset, logTime, details }: Deletion): void {
    const { draft } = this;
    draft.hash = hashKey(key);
    draft.bytes = key;
    draft.keyEnd = key.length;
    draft.offset = offset;
    draft.logTime = draft.expiresAt = logTime;
    draft.details = details;
    if (offset > this.newestOffset && !isHiddenKey(key)) {
      this.newestOffset = offset;
      this.newestTime = logTime;
    }
    const number = slotOf(draft.hash);
    const slot = (this.slots[number] ??= new Slot(number, this));
    slot.put(slot.find(draft.hash, key, 0, key.length), draft);
    slot.reclaim(RECLAIM_BYTES);
  }

  remove(key: Uint8Array): void {
    const hash = hashKey(key);
    const slot = this.slots[slotOf(hash)];
    const bucket = slot?.find(hash, key, 0, key.length) ?? -1;
    if (bucket >= 0) slot!.remove(bucket, true);
  }

  /** Drops tombstones up to a log time, but not the one at `keptOffset`. It looks at no more than `max`, and returns whether more may be due. */
  dropUntil(time: number, max: number, keptOffset: number): boolean {
    let keptItem: { readonly slot: Slot; readonly earliest: number; readonly hash: number } | null = null;
    let left = max;
    for (; left > 0 && this.earliestExpiries.earliest <= time; left--) {
      const slot = this.slots[this.earliestExpiries.first]!;
      const { earliest, earliestHash: hash } = slot.expiries;
      slot.expiries.pop();
      const bucket = slot.findExpired(hash, earliest);
      if (bucket >= 0 && slot.load(bucket).offset === keptOffset) keptItem = { slot, earliest, hash };
      else if (bucket >= 0) slot.remove(bucket, true);
      slot.reclaim(RECLAIM_BYTES);
    }
    keptItem?.slot.expiries.push(keptItem.earliest, keptItem.hash);
    return left === 0;
  }

  dropEach(isWanted: (tombstone: StoredEntry) => boolean): void {
    for (const slot of this.slots) {
      slot?.changeEach(isWanted, (bucket) => slot.remove(bucket, true));
      slot?.reclaim(Infinity);
    }
  }

  /** Returns the bodies of its sections in a snapshot (snapshot-v3.ts). Each holds the memory of a slot until it is released. */
  freeze(): (((out: ByteWriter) => void) & { release(): void })[] {
    return this.slots.flatMap((slot) => {
      if (slot === null || slot.count === 0) return [];
      const frozen = slot.freeze();
      const write = (out: ByteWriter): void => {
        for (const run = new EntryRun(); frozen.next(run);) out.bytes(run.bytes.subarray(run.start, run.end));
        frozen.release();
      };
      return [Object.assign(write, { release: () => frozen.release() })];
    });
  }

  /** Reads the body of one section. Returns false if it does not parse. */
  read(body: Buffer): boolean {
    const stored = new StoredEntry();
    for (let at = 0; at < body.length; at = stored.end) {
      if (!stored.readChecked(body, at, body.length)) return false;
      this.add(stored);
    }
    return true;
  }
}
