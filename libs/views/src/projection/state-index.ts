import { ItemChecksums, SortedBytes, prefixOf } from '#maps';
import { RememberedItems } from './remembered-items.js';

/** The values of a state in each index, as `ProjectionDefinition.indexedBy` returns them. */
export type IndexedValues = readonly (readonly string[])[];

const NO_VALUES: readonly string[] = [];

/**
 * One index of a partition: the keys of the states, sorted by value (index-items.ts). It is not replicated, but built from the states.
 *
 * A state's items are not kept by key. The function runs again on the former state, and a checksum for each state shows whether it has given
 * what it gave then. If it has not, the index remembers its items from then on. So it is right whatever the function reads.
 */
export class StateIndex {
  readonly items = new SortedBytes();
  private known: ItemChecksums | RememberedItems = new ItemChecksums();

  constructor(readonly name: string) {}

  get bytes(): number {
    return this.items.bytes + this.known.bytes;
  }

  get heapBytes(): number {
    return this.items.heapBytes + this.known.heapBytes;
  }

  get remembers(): boolean {
    return this.known instanceof RememberedItems;
  }

  /** Makes the index independent of the former values that `change` is given. */
  remember(): RememberedItems {
    return this.known instanceof RememberedItems ? this.known : (this.known = new RememberedItems(this.items));
  }

  /** Whether a reader must skip this item. */
  isOutdated(item: string): boolean {
    return this.known instanceof RememberedItems && this.known.isOutdated(item);
  }

  /**
   * Replaces the values of a key, which has one character per byte. Null stands for no state. Returns false if `former` has just turned out
   * to be other than the values that the key was given last.
   */
  change(key: string, former: readonly string[] | null, next: readonly string[] | null): boolean {
    const { items, known } = this;
    const added = (next ?? NO_VALUES).map(prefixOf);
    if (known instanceof RememberedItems) {
      known.set(key, added);
      return true;
    }
    const removed = (former ?? NO_VALUES).map(prefixOf);
    if (!known.replace(key, former && removed, next && added)) {
      this.remember().set(key, added);
      return false;
    }
    for (const prefix of removed) if (!added.includes(prefix)) items.remove(prefix + key);
    for (const prefix of added) if (!removed.includes(prefix)) items.add(prefix + key);
    return true;
  }
}
