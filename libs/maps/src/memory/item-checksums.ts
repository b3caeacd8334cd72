import { bytesOfTable, memoryOfFrame, readParts, readValue } from './frozen-state.js';
import type { FrozenState, Loading, SharedParts } from './frozen-state.js';

const BUCKETS_MIN = 8;
const TABLE_HEAP_BYTES = 250;
/** The first table is divided at this count, so that no later resize takes long. */
const UNDIVIDED_COUNT_MAX = 32_768;
const TABLES = 256;

const hashOf = (text: string, seed: number, factor: number): number => {
  let hash = seed;
  for (let i = 0; i < text.length; i++) {
    hash = Math.imul(hash ^ text.charCodeAt(i), factor);
    hash ^= hash >>> 15;
  }
  return hash;
};

/** Returns a hash of the key that is never 0. Its highest byte chooses the table. */
const tagOf = (key: string): number => hashOf(key, 1, 0x9e37_79b1) | 1;

/** Returns a hash of a key's items in any order. */
const checksumOf = (key: string, prefixes: readonly string[]): number => {
  const seed = hashOf(key, 2, 0x85eb_ca6b);
  return prefixes.reduce((sum, prefix) => (sum + hashOf(prefix, seed, 0xc2b2_ae35)) | 0, seed);
};

/** Pairs of tag and checksum, with linear probing. A pair may occur twice. The tag of a free bucket is 0. */
class PairTable {
  count = 0;
  pairs = new Int32Array(2 * BUCKETS_MIN);

  add(tag: number, checksum: number): void {
    if (++this.count > (this.pairs.length * 3) / 8) this.resize(2 * this.pairs.length);
    this.enter(tag, checksum);
  }

  /** Returns the pair's position, or −1. */
  find(tag: number, checksum: number): number {
    const { pairs } = this;
    const mask = pairs.length - 2;
    for (let at = tag & mask; pairs[at] !== 0; at = (at + 2) & mask)
      if (pairs[at] === tag && pairs[at + 1] === checksum) return at;
    return -1;
  }

  /** Later pairs move into the hole, unless that lies before their first bucket. */
  removeAt(position: number): void {
    const { pairs } = this;
    const mask = pairs.length - 2;
    let hole = position;
    for (let at = (hole + 2) & mask; pairs[at] !== 0; at = (at + 2) & mask) {
      if (((at - (pairs[at] & mask)) & mask) < ((at - hole) & mask)) continue;
      pairs.copyWithin(hole, at, at + 2);
      hole = at;
    }
    pairs[hole] = 0;
    if (--this.count < pairs.length / 16 && pairs.length > 2 * BUCKETS_MIN) this.resize(pairs.length / 2);
  }

  forEach(visit: (tag: number, checksum: number) => void, pairs = this.pairs): void {
    for (let at = 0; at < pairs.length; at += 2) if (pairs[at] !== 0) visit(pairs[at], pairs[at + 1]);
  }

  private enter(tag: number, checksum: number): void {
    const { pairs } = this;
    const mask = pairs.length - 2;
    let at = tag & mask;
    while (pairs[at] !== 0) at = (at + 2) & mask;
    pairs[at] = tag;
    pairs[at + 1] = checksum;
  }

  private resize(length: number): void {
    const { pairs } = this;
    this.pairs = new Int32Array(length);
    this.forEach((tag, checksum) => this.enter(tag, checksum), pairs);
  }
}

/** A checksum of each state's items in one index, outside the heap. A state takes 11 to 22 bytes while the index grows. */
export class ItemChecksums {
  private tables = [new PairTable()];
  private shared: SharedParts<PairTable['pairs']> | null = null;

  get bytes(): number {
    return this.tables.reduce((sum, { pairs }) => sum + pairs.byteLength, this.heapBytes);
  }

  get heapBytes(): number {
    return this.tables.length * TABLE_HEAP_BYTES;
  }

  /** Notes the prefixes of a key's items; null stands for no state. Returns false, and notes nothing, if `former` is not what it has noted last. */
  replace(key: string, former: readonly string[] | null, next: readonly string[] | null): boolean {
    const tag = tagOf(key);
    const table = this.tableOf(tag);
    if (this.shared?.giveUp(table.pairs) === true) table.pairs = table.pairs.slice();
    if (former === null) {
      if (next !== null) table.add(tag, checksumOf(key, next));
      if (this.tables.length === 1 && table.count > UNDIVIDED_COUNT_MAX) this.divide(table);
      return true;
    }
    const at = table.find(tag, checksumOf(key, former));
    if (at < 0) return false;
    if (next === null) table.removeAt(at);
    else table.pairs[at + 1] = checksumOf(key, next);
    return true;
  }

  freeze(state: FrozenState): void {
    const { tables } = this;
    state.value(tables.map(({ count }) => count));
    this.shared = state.share(
      tables.map(({ pairs }) => pairs),
      ({ byteLength }) => byteLength,
      bytesOfTable,
    );
  }

  *restore(): Loading {
    this.tables = (yield* readValue<number[]>()).map((count) => Object.assign(new PairTable(), { count }));
    yield* readParts((frame, number) => (this.tables[number].pairs = new Int32Array(memoryOfFrame(frame))));
  }

  private tableOf(tag: number): PairTable {
    return this.tables[(tag >>> 24) % this.tables.length];
  }

  private divide(first: PairTable): void {
    this.tables = Array.from({ length: TABLES }, () => new PairTable());
    first.forEach((tag, checksum) => this.tableOf(tag).add(tag, checksum));
  }
}
