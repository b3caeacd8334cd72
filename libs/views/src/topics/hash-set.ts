import { createHash } from 'node:crypto';

const HASH_BYTES = 6;
const FIRST_SLOTS = 1024;

/** Returns a number from 1 to 2^48. */
export const hashOf = (content: string | Uint8Array): number =>
  createHash('sha1').update(content).digest().readUIntBE(0, HASH_BYTES) + 1;

/** A set of the numbers of `hashOf`. It takes 16 to 32 bytes for each, outside the heap. */
export class HashSet {
  private slots = new Float64Array(FIRST_SLOTS);
  private size = 0;

  has(hash: number): boolean {
    return this.slots[this.slotOf(hash)] === hash;
  }

  add(hash: number): void {
    if (this.has(hash)) return;
    if (++this.size * 2 > this.slots.length) {
      const former = this.slots;
      this.slots = new Float64Array(2 * former.length);
      for (const each of former) if (each !== 0) this.slots[this.slotOf(each)] = each;
    }
    this.slots[this.slotOf(hash)] = hash;
  }

  private slotOf(hash: number): number {
    const { slots } = this;
    let slot = hash % slots.length;
    while (slots[slot] !== 0 && slots[slot] !== hash) slot = (slot + 1) % slots.length;
    return slot;
  }
}
