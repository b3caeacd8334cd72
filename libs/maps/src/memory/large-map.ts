/** V8 copies a full Map in one turn, at about 50 ns for each entry, and refuses more than 16.7 million entries. */
const FIRST_ENTRIES_MAX = 65_536;
const PARTS = 256;

const partOf = (key: string): number => {
  let hash = 0;
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x9e3779b1);
  return hash >>> 24;
};

/** A map with texts as keys that never copies more than a small part of itself. No value is undefined, and entries have no order. */
export class LargeMap<Value> {
  size = 0;
  private readonly first = new Map<string, Value>();
  /** The entries that came after `first` was full, divided by the hashes of their keys. */
  private parts: readonly Map<string, Value>[] | null = null;

  get(key: string): Value | undefined {
    if (this.size === 0) return undefined;
    const value = this.first.get(key);
    return value !== undefined || this.parts === null ? value : this.parts[partOf(key)].get(key);
  }

  has(key: string): boolean {
    return this.get(key) !== undefined;
  }

  set(key: string, value: Value): void {
    const map = this.mapOf(key);
    this.size -= map.size;
    this.size += map.set(key, value).size;
    if (this.first.size >= FIRST_ENTRIES_MAX) this.parts ??= Array.from({ length: PARTS }, () => new Map());
  }

  delete(key: string): boolean {
    const wasThere = this.size > 0 && this.mapOf(key).delete(key);
    if (wasThere && --this.size === 0) this.parts = null;
    return wasThere;
  }

  /** Entries may be deleted meanwhile. */
  *[Symbol.iterator](): Generator<[string, Value], void, undefined> {
    for (const map of [this.first, ...(this.parts ?? [])]) yield* map;
  }

  *values(): Generator<Value, void, undefined> {
    for (const [, value] of this) yield value;
  }

  private mapOf(key: string): Map<string, Value> {
    const { first, parts } = this;
    return parts === null || first.has(key) ? first : parts[partOf(key)];
  }
}
