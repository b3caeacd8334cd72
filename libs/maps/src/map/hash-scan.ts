import { SLOTS, hashKey, slotOf, type LogTime } from '#kernel';
import type { Slot } from '../memory/slot.js';
import type { StoredEntry } from '../memory/stored-entry.js';
import { PASSED_ENTRIES_MAX } from './filling-page.js';

/** Cursor positions in one slot. */
const SLOT_PLACES = 2 ** 24;
export const HASH_POSITIONS = SLOTS * SLOT_PLACES;

/** Returns the cursor position of a key. */
export const hashPositionOf = (key: Uint8Array): number => {
  const hash = hashKey(key);
  return slotOf(hash) * SLOT_PLACES + (hash >>> 8);
};

export interface HashScanRequest {
  /** The cursor: 0 for the first page, then `next` of the previous page. */
  readonly from: number;
  /** Keys in a page. A page may have more, because it never ends within a step. Among expired entries it may end with none. */
  readonly limit: number;
  readonly time: LogTime;
}

export interface HashScanItems<Item> {
  readonly items: Item[];
  /** The cursor of the next page, or null after the last. */
  readonly next: number | null;
}

/**
 * Returns an item for each live entry, in cursor order: the slot in the highest 8 bits, the rest of the hash in the 24 below. A key has the
 * same position at all times and on every host, so a scan finds every key that exists throughout, as Redis's SCAN does.
 */
export const scanHashes = <Item>(
  slots: readonly (Slot | null)[],
  { from, limit, time }: HashScanRequest,
  itemOf: (entry: StoredEntry) => Item,
): HashScanItems<Item> => {
  const items: Item[] = [];
  let passed = 0;
  const add = (entry: StoredEntry): void => {
    if (entry.expiresAt <= time) passed++;
    else if (!entry.isHidden) items.push(itemOf(entry));
  };
  let start = from % SLOT_PLACES;
  for (let number = Math.floor(from / SLOT_PLACES); number < slots.length; number++, start = 0) {
    const slot = slots[number];
    if (slot === null || slot.count === slot.hidden) continue;
    for (let step = 0; start < SLOT_PLACES; start += step) {
      // Hashes are evenly spread, so this width holds about `limit` keys. Each step reads the slot's whole index, so they widen among expired keys.
      step = Math.ceil((SLOT_PLACES / (slot.count - slot.hidden)) * Math.max(limit, passed / 4));
      if (items.length >= limit || passed >= PASSED_ENTRIES_MAX) return { items, next: number * SLOT_PLACES + start };
      slot.forEachBetween(start, start + step, add);
    }
  }
  return { items, next: null };
};
