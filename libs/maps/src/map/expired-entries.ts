import type { Slot } from '../memory/slot.js';
import type { StoredEntry } from '../memory/stored-entry.js';

/* The entries that have expired, and are still in memory. */

type Slots = readonly (Slot | null)[];

/** Expired entries that a count visits before it estimates the rest. */
const COUNTED_EXPIRED_MAX = 20_000;

const forEachExpired = (slot: Slot, time: number, visit: (entry: StoredEntry) => void): void => {
  for (const hash of slot.expiries.dueHashes(time))
    slot.forEachOf(hash, (entry) => {
      if (entry.expiresAt <= time && !entry.isHidden) visit(entry);
    });
};

/** Returns how many of the view's `entries` have not expired by `time`. While very many have, it is estimated from some slots. */
export const countLive = (slots: Slots, entries: number, time: number): number => {
  let [seen, expired] = [0, 0];
  for (const slot of slots) {
    if (slot === null) continue;
    if (expired >= COUNTED_EXPIRED_MAX) return Math.round((entries * (seen - expired)) / seen);
    seen += slot.count - slot.hidden;
    forEachExpired(slot, time, () => expired++);
  }
  return entries - expired;
};

/** Returns the keys, with one character per byte, or null if there are more than `max`. */
export const expiredKeysOf = (slots: Slots, time: number, max: number): string[] | null => {
  const keys: string[] = [];
  for (const slot of slots) {
    if (slot !== null) forEachExpired(slot, time, ({ key }) => keys.push(key.toString('latin1')));
    if (keys.length > max) return null;
  }
  return keys;
};
