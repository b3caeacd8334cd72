import { SortedBytes, keyStartOf } from '#maps';

/** Items that each change remembers beside its own, until all are remembered. */
export const SLICE_ITEMS = 32;

const headOf = (key: string): string => `${key.length} ${key}`;

/** Returns the form in which an item is remembered. */
const turned = (item: string): string => {
  const keyStart = keyStartOf(item);
  return headOf(item.slice(keyStart)) + item.slice(0, keyStart);
};

/**
 * The items of an index by their keys, for a function that cannot give a state's former items. They are gathered from the index itself, a
 * slice with each change, so the function is not called. A key that changes before its turn leaves its former items in the index. Those are
 * *outdated*: readers skip them, and the slice that meets them removes them.
 */
export class RememberedItems {
  /** For each item: the key's length, a space, the key, and the item's prefix. */
  private readonly byKey = new SortedBytes();
  /** The first item of the next slice, and the keys that have changed since the first slice; null after the last. */
  private gathering: { next: string; readonly changed: SortedBytes } | null;

  constructor(private readonly items: SortedBytes) {
    this.gathering = items.size === 0 ? null : { next: '', changed: new SortedBytes() };
  }

  get bytes(): number {
    return this.byKey.bytes + (this.gathering?.changed.bytes ?? 0);
  }

  get heapBytes(): number {
    return this.byKey.heapBytes + (this.gathering?.changed.heapBytes ?? 0);
  }

  isOutdated(item: string): boolean {
    return this.gathering?.changed.has(item.slice(keyStartOf(item))) === true && !this.byKey.has(turned(item));
  }

  /** Gives the key the items with these prefixes. */
  set(key: string, prefixes: readonly string[]): void {
    const { items, byKey } = this;
    const head = headOf(key);
    const former: string[] = [];
    byKey.walk(head, (text) => text.startsWith(head) && former.push(text.slice(head.length)) > 0);
    for (const prefix of former)
      if (!prefixes.includes(prefix) && byKey.remove(head + prefix)) items.remove(prefix + key);
    for (const prefix of prefixes) if (!former.includes(prefix) && byKey.add(head + prefix)) items.add(prefix + key);
    this.gathering?.changed.add(key);
    // The slices must outrun the new items.
    this.gather(SLICE_ITEMS + prefixes.length);
  }

  private gather(count: number): void {
    const { gathering, items } = this;
    if (gathering === null) return;
    const slice: string[] = [];
    items.walk(gathering.next, (item) => slice.push(item) <= count);
    for (const item of slice.slice(0, count)) {
      if (this.isOutdated(item)) items.remove(item);
      else this.byKey.add(turned(item));
    }
    if (slice.length > count) gathering.next = slice[count];
    else this.gathering = null;
  }
}
