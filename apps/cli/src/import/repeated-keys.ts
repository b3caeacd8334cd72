import { shown } from './cell-types.js';

/** The most keys that are remembered. Each takes 16 bytes. */
const KEYS_MAX = 4_000_000;

/** Returns a hash of 53 bits that is not 0. */
const hashOf = (key: string): number => {
  let [low, high] = [0x811c9dc5, key.length];
  for (let i = 0; i < key.length; i++) {
    low = Math.imul(low ^ key.charCodeAt(i), 0x9e3779b1);
    low ^= low >>> 15;
    high = Math.imul(high ^ low, 0x85ebca6b);
    high ^= high >>> 13;
  }
  return (high >>> 11) * 2 ** 32 + (low >>> 0) || 1;
};

/** Counts the rows whose key an earlier row has. It keeps only the keys' hashes, in a table that is at most half full. */
export class RepeatedKeys {
  count = 0;
  private readonly hashes: Float64Array;
  private room: number;
  private isComplete = true;
  private first = '';

  constructor(
    rows: number,
    private readonly keysMax = KEYS_MAX,
  ) {
    this.room = Math.min(rows, keysMax);
    this.hashes = new Float64Array(2 * this.room + 1);
  }

  get notes(): string[] {
    const rows = this.count === 1 ? '1 row repeats' : `${this.count} rows repeat`;
    return [
      ...(this.count === 0 ? [] : [`${rows} an earlier key, first ${this.first}; a key's entry is its last row`]),
      ...(this.isComplete ? [] : [`only repeats of the first ${this.keysMax} keys were counted`]),
    ];
  }

  /** Forgets the keys, before the file is read again. */
  clear(): void {
    if (this.room < this.hashes.length >> 1) this.hashes.fill(0);
    [this.count, this.room, this.isComplete] = [0, this.hashes.length >> 1, true];
  }

  add(key: string, line: number): void {
    const { hashes } = this;
    const hash = hashOf(key);
    let at = hash % hashes.length;
    while (hashes[at] !== 0 && hashes[at] !== hash) at = (at + 1) % hashes.length;
    if (hashes[at] === hash) {
      if (this.count++ === 0) this.first = `${shown(key)} in line ${line}`;
    } else if (this.room === 0) this.isComplete = false;
    else {
      hashes[at] = hash;
      this.room--;
    }
  }
}
