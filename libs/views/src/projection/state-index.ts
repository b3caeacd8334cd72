import { SortedBytes } from '../memory/sorted-bytes.js';
import { prefixOf } from './index-items.js';
import { RememberedItems } from './remembered-items.js';

/** The values of a state in each index, as `ProjectionDefinition.indexedBy` returns them. */
export type IndexedValues = readonly (readonly string[])[];

const NO_VALUES: readonly string[] = [];

const hashOf = (text: string, seed: number, factor: number): number => {
  let hash = seed;
  for (let i = 0; i < text.length; i++) {
    hash = Math.imul(hash ^ text.charCodeAt(i), factor);
    hash ^= hash >>> 15;
  }
  return Math.imul(hash ^ text.length, factor);
};

/** Returns eight bytes: a hash of the key, so that a change stays within one page, and a hash of the items in any order. */
const checksumOf = (key: string, prefixes: readonly string[]): string => {
  const a = hashOf(key, 1, 0x9e37_79b1);
  const seed = hashOf(key, 2, 0x85eb_ca6b);
  let b = seed;
  for (const prefix of prefixes) b = (b + hashOf(prefix, seed, 0xc2b2_ae35)) | 0;
  // prettier-ignore
  return String.fromCharCode(
    a >>> 24, (a >>> 16) & 0xff, (a >>> 8) & 0xff, a & 0xff,
    b >>> 24, (b >>> 16) & 0xff, (b >>> 8) & 0xff, b & 0xff,
  );
};

/**
 * One index of a partition: the keys of the states, sorted by value (index-items.ts). It is not replicated, but built from the states.
 *
 * A state's items are not kept by key. The function runs again on the former state, and a checksum for each state shows whether it has given
 * what it gave then. If it has not, the index remembers its items from then on. So it is right whatever the function reads.
 */
export class StateIndex {
  readonly items = new SortedBytes();
  private known: SortedBytes | RememberedItems = new SortedBytes();

  constructor(readonly name: string) {}

  /** The sets that take the index's memory. */
  get sets(): SortedBytes[] {
    const { items, known } = this;
    return known instanceof RememberedItems ? [items, ...known.sets] : [items, known];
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
    const before = former && checksumOf(key, removed);
    const after = next && checksumOf(key, added);
    if (before !== null && !(before === after ? known.has(before) : known.remove(before))) {
      this.remember().set(key, added);
      return false;
    }
    if (after !== null && after !== before) known.add(after);
    for (const prefix of removed) if (!added.includes(prefix)) items.remove(prefix + key);
    for (const prefix of added) if (!removed.includes(prefix)) items.add(prefix + key);
    return true;
  }
}
