import type { LogTime } from '#kernel';
import type { Slot } from '../memory/slot.js';
import type { StoredEntry } from '../memory/stored-entry.js';

/** Cursor positions in one slot. */
const SLOT_PLACES = 2 ** 24;

export interface HashScanRequest {
  /** The cursor: 0 for the first page, then `next` of the previous page. */
  readonly from: number;
  /** Keys in a page. A page may have more, because it never ends within a step. */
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
  const add = (entry: StoredEntry): void => {
    if (entry.expiresAt > time && !entry.isHidden) items.push(itemOf(entry));
  };
  let start = from % SLOT_PLACES;
  for (let number = Math.floor(from / SLOT_PLACES); number < slots.length; number++, start = 0) {
    const slot = slots[number];
    if (slot === null || slot.count === slot.hidden) continue;
    // Hashes are evenly spread, so a step of this width holds about `limit` keys.
    const step = Math.ceil((SLOT_PLACES / (slot.count - slot.hidden)) * limit);
    for (; start < SLOT_PLACES; start += step) {
      if (items.length >= limit) return { items, next: number * SLOT_PLACES + start };
      slot.forEachBetween(start, start + step, add);
    }
  }
  return { items, next: null };
};
