import type { Slot } from '../memory/slot.js';
import type { StoredEntry } from '../memory/stored-entry.js';

/** The offsets of one slot's entries, rising, with the hashes of their keys. */
interface SortedRun {
  readonly slot: Slot;
  readonly offsets: Float64Array;
  readonly hashes: Uint32Array;
}

/** An entry as it was when its slot was sorted. It may have been overwritten or removed since. */
export interface OrderedItem {
  readonly slot: Slot;
  readonly offset: number;
  readonly hash: number;
}

/**
 * The entries of some slots in the order of their offsets, at 12 bytes each. Each slot is sorted once, and pages merge the slots. Writes
 * update nothing: an entry that has changed has another offset, so its item fails its lookup.
 */
export class OffsetOrder {
  private readonly runs: SortedRun[] = [];
  private readonly unsorted: Slot[];
  bytes = 0;

  /** The order will have every entry up to the offset `through`. */
  constructor(
    slots: readonly (Slot | null)[],
    readonly through: number,
    /** Returns the offset by which an entry is ordered, or Infinity to leave it out. */
    private readonly offsetOf = ({ offset }: StoredEntry): number => offset,
  ) {
    this.unsorted = slots.filter((slot) => slot !== null);
  }

  /** Sorts one more slot. Returns true once all are sorted. */
  prepare(): boolean {
    const slot = this.unsorted.pop();
    if (slot !== undefined && slot.count > 0) this.runs.push(this.sorted(slot));
    return this.unsorted.length === 0;
  }

  private sorted(slot: Slot): SortedRun {
    const offsets = new Float64Array(slot.count);
    const hashes = new Uint32Array(slot.count);
    let count = 0;
    slot.forEach((hash, entry) => {
      offsets[count] = this.offsetOf(entry);
      hashes[count++] = hash;
    });
    const order = Uint32Array.from(offsets.keys()).sort((a, b) => offsets[a] - offsets[b]);
    this.bytes += offsets.byteLength + hashes.byteLength;
    return { slot, offsets: offsets.map((_, i) => offsets[order[i]]), hashes: order.map((place) => hashes[place]) };
  }

  /** Yields the items from an offset on. */
  *from(offset: number): Generator<OrderedItem, void, undefined> {
    const { runs } = this;
    const places = runs.map(({ offsets }) => firstNotBelow(offsets, offset));
    const heads = Float64Array.from(runs, ({ offsets }, i) => offsets[places[i]] ?? Infinity);
    while (runs.length > 0) {
      let least = 0;
      for (let i = 1; i < heads.length; i++) if (heads[i] < heads[least]) least = i;
      if (heads[least] === Infinity) return;
      const { slot, offsets, hashes } = runs[least];
      yield { slot, offset: heads[least], hash: hashes[places[least]++] };
      heads[least] = offsets[places[least]] ?? Infinity;
    }
  }
}

const firstNotBelow = (offsets: Float64Array, offset: number): number => {
  let [low, high] = [0, offsets.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (offsets[middle] < offset) low = middle + 1;
    else high = middle;
  }
  return low;
};
