import { hash as digestOf } from 'node:crypto';

const HASH_DIGITS = 12;
/** The tables grow one at a time, so growing needs little room beside the set. */
const TABLES = 64;
const FIRST_SLOTS = 16;
const LOAD_MAX = 3 / 4;

/** Returns a number from 1 to 2^48. */
export const hashOf = (content: string | Uint8Array): number =>
  Number.parseInt(digestOf('sha1', content).slice(0, HASH_DIGITS), 16) + 1;

const slotOf = (slots: Float64Array, hash: number): number => {
  let slot = Math.floor(hash / TABLES) % slots.length;
  while (slots[slot] !== 0 && slots[slot] !== hash) slot = (slot + 1) % slots.length;
  return slot;
};

/** A set of the numbers of `hashOf`. It takes 11 to 22 bytes for each, outside the heap. */
export class HashSet {
  private readonly tables = Array.from({ length: TABLES }, () => ({ slots: new Float64Array(FIRST_SLOTS), size: 0 }));

  has(hash: number): boolean {
    const { slots } = this.tables[hash % TABLES];
    return slots[slotOf(slots, hash)] === hash;
  }

  add(hash: number): void {
    if (this.has(hash)) return;
    const table = this.tables[hash % TABLES];
    if (++table.size > LOAD_MAX * table.slots.length) {
      const former = table.slots;
      table.slots = new Float64Array(2 * former.length);
      for (const each of former) if (each !== 0) table.slots[slotOf(table.slots, each)] = each;
    }
    table.slots[slotOf(table.slots, hash)] = hash;
  }
}
