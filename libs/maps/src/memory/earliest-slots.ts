import { SLOTS } from '#kernel';

/** The leftmost slot below each node, which wins while no slot has an expiry. */
const LEFTMOST_SLOTS = new Uint8Array(2 * SLOTS).map((_, node) => {
  let at = Math.max(node, 1);
  while (at < SLOTS) at *= 2;
  return at - SLOTS;
});

/**
 * Finds the slot whose entry expires first, with a tournament tree (Knuth, The Art of Computer Programming, volume 3, 5.4.1). Reading costs
 * nothing, and changing a slot costs at most eight comparisons. The lowest slot wins a tie.
 */
export class EarliestSlots {
  /** The earliest expiry of each slot; Infinity: none. */
  private readonly times = new Float64Array(SLOTS).fill(Infinity);
  /** The winning slot of each node. Node n has the children 2n and 2n + 1, and node SLOTS + s is the leaf of slot s. */
  private readonly winners = LEFTMOST_SLOTS.slice();

  /** The slot with the earliest expiry. */
  get first(): number {
    return this.winners[1];
  }

  /** The earliest expiry of all slots; Infinity: none. */
  get earliest(): number {
    return this.times[this.winners[1]];
  }

  set(slot: number, time: number): void {
    const { times, winners } = this;
    if (times[slot] === time) return;
    times[slot] = time;
    for (let node = (SLOTS + slot) >>> 1; node > 0; node >>>= 1) {
      const left = winners[2 * node];
      const right = winners[2 * node + 1];
      const winner = times[right] < times[left] ? right : left;
      // The changed slot neither was nor is the winner here, so no node above changes.
      if (winner === winners[node] && winner !== slot) return;
      winners[node] = winner;
    }
  }
}
