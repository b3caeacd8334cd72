import { asLogTime, slotOf } from '#kernel';
import type { Slot } from '../memory/slot.js';
import { SortedBytes } from '../memory/sorted-bytes.js';
import type { Entry } from '../state/entries.js';
import type { ViewState } from '../state/view-state.js';

/** The items that one call of `first` handles, where the hashes of one slot count as one. */
export const DUE_STEP_ITEMS = 1_000;
const OFFSET_BYTES = 6;
const offsetBytes = Buffer.alloc(OFFSET_BYTES);

/**
 * Finds the entries of a view in the order of their expiries, then of their offsets, then of their keys. All entries of one millisecond must
 * be known before the first one is, so they are gathered in steps. The order does not depend on where a host pauses.
 */
export class DueEntries {
  /** The offset and the key of each entry that expires at `time`. */
  readonly places = new SortedBytes();
  private time = 0;
  /** The slots and the hashes that are still to be gathered. */
  private slots: Slot[] = [];
  private readonly hashes: number[] = [];

  constructor(private readonly state: ViewState) {}

  /**
   * Returns the first entry that expires by `until`, null if there is none, or undefined if the search needs another call. The entry stays
   * the first until it is removed or expires later. No other entry may get that expiry, or an earlier one, until null is returned.
   */
  first(until: number): Entry | null | undefined {
    const { state, places } = this;
    for (let left = DUE_STEP_ITEMS; left > 0; left--) {
      if (this.hashes.length > 0) this.gather(this.hashes.pop()!);
      else if (this.slots.length > 0) this.slots.pop()!.expiries.forEachDue(this.time, this.list);
      else if (places.size > 0) {
        const place = places.first!;
        const key = Buffer.from(place.slice(OFFSET_BYTES), 'latin1');
        const stored = state.read(key, asLogTime(this.time - 1));
        if (stored?.expiresAt === this.time) return state.entryOf(stored, true, key);
        places.remove(place);
      } else if (state.earliestExpiries.earliest <= until) this.begin();
      else return null;
    }
    return undefined;
  }

  private readonly list = (_time: number, hash: number): void => void this.hashes.push(hash);

  /** Drops the earliest item of the expiry heaps if it is stale. Otherwise its millisecond is the next to be gathered. */
  private begin(): void {
    const { slots, earliestExpiries } = this.state;
    const first = slots[earliestExpiries.first]!;
    const { earliest, earliestHash } = first.expiries;
    if (first.findExpired(earliestHash, earliest) < 0) return first.expiries.pop();
    this.time = earliest;
    this.slots = slots.filter((slot): slot is Slot => slot?.expiries.earliest === earliest);
  }

  private gather(hash: number): void {
    this.state.slot(slotOf(hash)).forEachOf(hash, ({ expiresAt, offset, chunk, keyStart, keyEnd }) => {
      if (expiresAt !== this.time) return;
      offsetBytes.writeUIntBE(offset, 0, OFFSET_BYTES);
      this.places.add(offsetBytes.toString('latin1') + chunk.toString('latin1', keyStart, keyEnd));
    });
  }
}
