import { hash } from 'node:crypto';

const FIRST_SLOTS = 4;
const LOAD_MAX = 3 / 4;

/** Each slot has two words of a hash. The first word is odd, so zero marks a free slot. */
interface Table {
  words: Int32Array;
  size: number;
}

const wordAt = (digest: string, at: number): number =>
  digest.charCodeAt(at) |
  (digest.charCodeAt(at + 1) << 8) |
  (digest.charCodeAt(at + 2) << 16) |
  (digest.charCodeAt(at + 3) << 24);

/** Returns the index of the slot that has these words, or else of the free slot for them. */
const indexOf = (words: Int32Array, first: number, second: number): number => {
  const mask = words.length - 2;
  let index = second & mask;
  while (words[index] !== 0 && (words[index] !== first || words[index + 1] !== second)) index = (index + 2) & mask;
  return index;
};

const put = (words: Int32Array, first: number, second: number): void => {
  const index = indexOf(words, first, second);
  words[index] = first;
  words[index + 1] = second;
};

const grow = (table: Table): void => {
  const former = table.words;
  table.words = new Int32Array(2 * former.length);
  for (let i = 0; i < former.length; i += 2) if (former[i] !== 0) put(table.words, former[i], former[i + 1]);
};

/**
 * A set of keys that keeps only their hashes. It takes 11 to 22 bytes for each, outside the heap. A text equals its bytes in UTF-8.
 *
 * Callers skip or keep a row by its answers, so it must not confuse two keys. A hash has 71 bits: among ten million keys and ten million
 * other ones, that happens once in twenty million sets. With 48 bits, it would happen in every third set.
 */
export class HashSet {
  size = 0;
  /** A hash's first byte chooses its table. The tables grow one at a time, so growing needs little room beside the set. */
  private readonly tables: Table[] = [];

  has(key: string | Uint8Array): boolean {
    if (this.size === 0) return false;
    const digest = hash('sha1', key, 'binary');
    const words = this.tables[digest.charCodeAt(0)]?.words;
    return words !== undefined && words[indexOf(words, wordAt(digest, 1) | 1, wordAt(digest, 5))] !== 0;
  }

  /** Returns false if the set had the key already. */
  add(key: string | Uint8Array): boolean {
    const digest = hash('sha1', key, 'binary');
    const table = (this.tables[digest.charCodeAt(0)] ??= { words: new Int32Array(2 * FIRST_SLOTS), size: 0 });
    const first = wordAt(digest, 1) | 1;
    const second = wordAt(digest, 5);
    if (table.words[indexOf(table.words, first, second)] !== 0) return false;
    if (++table.size > (LOAD_MAX * table.words.length) / 2) grow(table);
    put(table.words, first, second);
    this.size++;
    return true;
  }
}
