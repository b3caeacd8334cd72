import type { LogTime } from '#kernel';
import type { Slot } from '../memory/slot.js';
import type { StoredEntry } from '../memory/stored-entry.js';
import { redisTypeOf } from '../types/any-entry.js';
import type { HashScanPage } from '../state/view-query.js';

/** Cursor positions in one slot. */
const SLOT_PLACES = 2 ** 24;

export interface HashScanRequest {
  /** The cursor: 0 for the first page, then `next` of the previous page. */
  readonly from: number;
  /** Keys in a page. A page may have more, because it never ends within a step. */
  readonly limit: number;
  readonly time: LogTime;
}

/**
 * Returns keys in cursor order: the slot in the highest 8 bits, the rest of the hash in the 24 below. A key has the same position at all
 * times and on every host, so a scan finds every key that exists throughout, as Redis's SCAN does.
 */
export const scanHashes = (
  slots: readonly (Slot | null)[],
  names: readonly string[],
  { from, limit, time }: HashScanRequest,
): HashScanPage => {
  const keys: HashScanPage['keys'][number][] = [];
  const add = (entry: StoredEntry): void => {
    if (entry.expiresAt <= time || entry.isHidden) return;
    const dataType = entry.dataType < 0 ? '' : names[entry.dataType];
    keys.push({ key: Buffer.from(entry.key), type: redisTypeOf(dataType) });
  };
  let start = from % SLOT_PLACES;
  for (let number = Math.floor(from / SLOT_PLACES); number < slots.length; number++, start = 0) {
    const slot = slots[number];
    if (slot === null || slot.count === slot.hidden) continue;
    // Hashes are evenly spread, so a step of this width holds about `limit` keys.
    const step = Math.ceil((SLOT_PLACES / (slot.count - slot.hidden)) * limit);
    for (; start < SLOT_PLACES; start += step) {
      if (keys.length >= limit) return { keys, next: number * SLOT_PLACES + start };
      const end = start + step;
      const hashes = slot.hashes().filter((hash) => hash >>> 8 >= start && hash >>> 8 < end);
      for (const hash of new Set(hashes)) slot.forEachOf(hash, add);
    }
  }
  return { keys, next: null };
};
