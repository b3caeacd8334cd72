/** The heap of a key beside its characters. */
const KEY_BYTES = 64;

/** Keys in latin1, oldest first, with their memory. */
export class KeySet {
  private readonly keys = new Set<string>();
  bytes = 0;

  get size(): number {
    return this.keys.size;
  }

  has(key: string): boolean {
    return this.keys.has(key);
  }

  add(key: string): void {
    if (!this.keys.has(key)) this.bytes += KEY_BYTES + key.length;
    this.keys.add(key);
  }

  delete(key: string): void {
    if (this.keys.delete(key)) this.bytes -= KEY_BYTES + key.length;
  }

  /** Adds the keys of the other set, and empties that. */
  takeFrom(other: KeySet): void {
    for (const key of other.keys) this.add(key);
    other.clear();
  }

  clear(): void {
    this.keys.clear();
    this.bytes = 0;
  }

  first(max: number): string[] {
    const keys: string[] = [];
    for (const key of this.keys) if (keys.push(key) === max) break;
    return keys;
  }
}
