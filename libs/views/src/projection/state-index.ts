import { SortedTexts } from './sorted-texts.js';

/**
 * Secondary lookups of a projection: each declared index has the keys of the states, sorted by value. Indexes are not replicated:
 * they are a function of the states, and are rebuilt from them after a restart.
 *
 *     item     value, NUL as NUL SOH, then NUL NUL, then the key; a byte is one UTF-16 unit (latin1), so text sorts as bytes do
 *
 * An item costs about 100 bytes plus its text. Each key's index values are kept, so that a state can be removed without being read.
 */
const END = '\0\0';

/** Returns the key of an item. */
export const keyOfItem = (item: string): Buffer => Buffer.from(item.slice(item.indexOf(END) + END.length), 'latin1');

/** Returns the text that the items of a value begin with. */
export const prefixOf = (value: string): string => {
  const text = Buffer.from(value).toString('latin1');
  return (text.includes('\0') ? text.replaceAll('\0', '\0\u0001') : text) + END;
};

/** All indexes of one partition of a projection. */
export class StateIndexes {
  private readonly byName = new Map<string, SortedTexts>();
  private readonly sets: SortedTexts[];
  /** For each key, its items in all indexes, as a flat list of pairs: index number, prefix. */
  private readonly indexed = new Map<string, readonly (number | string)[]>();

  constructor(names: readonly string[]) {
    this.sets = names.map((name) => {
      const set = new SortedTexts();
      this.byName.set(name, set);
      return set;
    });
  }

  /** `values` is the result of `ProjectionDefinition.indexedBy`. */
  set(key: Buffer, values: readonly (readonly string[])[]): void {
    if (this.sets.length === 0) return;
    this.remove(key);
    const text = key.toString('latin1');
    const kept: (number | string)[] = [];
    for (const [number, ofIndex] of values.entries()) {
      for (const value of ofIndex) {
        const prefix = prefixOf(value);
        this.sets[number].add(prefix + text);
        kept.push(number, prefix);
      }
    }
    if (kept.length > 0) this.indexed.set(text, kept);
  }

  remove(key: Buffer): void {
    if (this.sets.length === 0) return;
    const text = key.toString('latin1');
    const kept = this.indexed.get(text);
    if (kept === undefined) return;
    for (let i = 0; i < kept.length; i += 2) this.sets[kept[i] as number].remove((kept[i + 1] as string) + text);
    this.indexed.delete(text);
  }

  itemsOf(name: string): SortedTexts {
    return this.byName.get(name)!;
  }

  /** Visits the keys with this value that are above `after`, ascending, until `visit` returns false. */
  walk(name: string, value: string, after: Buffer | null, visit: (key: Buffer) => boolean): void {
    const prefix = prefixOf(value);
    const last = after === null ? '' : after.toString('latin1');
    this.byName.get(name)!.walk(prefix + last, (item) => {
      if (!item.startsWith(prefix)) return false;
      const key = item.slice(prefix.length);
      return after !== null && key === last ? true : visit(Buffer.from(key, 'latin1'));
    });
  }
}
