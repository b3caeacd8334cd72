import { hashKey } from '#kernel';
import type { Block } from '../../memory/blocked-value.js';
import { BLOCK_SIZES, type RowIndex, type Steps } from '../row.js';
import { ScoredItems } from './scored-items.js';

/** A member takes two numbers of 8 bytes. */
const MEMBER_BYTES = 16;
const HASH_BITS = 32;
/** The blocks or buckets in one step of a build. */
const STEP_BLOCKS = 256;

interface Bucket {
  /** Alternating hash and score of each member, unordered. */
  readonly numbers: Float64Array;
  /** Number of leading bits that the hashes of all its members have in common. */
  readonly depth: number;
}

const placeOf = ({ numbers }: Bucket, hash: number, score: number): number => {
  let at = 0;
  while (numbers[at] !== hash || numbers[at + 1] !== score) at += 2;
  return at;
};

const withMember = ({ numbers, depth }: Bucket, hash: number, score: number): Bucket => {
  const more = new Float64Array(numbers.length + 2);
  more.set(numbers);
  more[numbers.length] = hash;
  more[numbers.length + 1] = score;
  return { numbers: more, depth };
};

const withoutMembers = (
  { numbers, depth }: Bucket,
  gone: readonly (readonly [hash: number, score: number])[],
): Bucket => {
  const copy = { numbers: numbers.slice(), depth };
  let end = numbers.length;
  for (const [hash, score] of gone) {
    // The last member fills the gap.
    end -= 2;
    copy.numbers.copyWithin(placeOf(copy, hash, score), end, end + 2);
  }
  return { numbers: gone.length === 1 ? copy.numbers.subarray(0, end) : copy.numbers.slice(0, end), depth };
};

const withOtherScore = (bucket: Bucket, hash: number, before: number, score: number): Bucket => {
  const numbers = bucket.numbers.slice();
  numbers[placeOf(bucket, hash, before) + 1] = score;
  return { numbers, depth: bucket.depth };
};

/** Splits a bucket by the next bit of its hashes. */
const halves = ({ numbers, depth }: Bucket): [Bucket, Bucket] => {
  const parts: [number[], number[]] = [[], []];
  for (let i = 0; i < numbers.length; i += 2) {
    parts[(numbers[i] >>> (HASH_BITS - 1 - depth)) & 1].push(numbers[i], numbers[i + 1]);
  }
  return [
    { numbers: Float64Array.from(parts[0]), depth: depth + 1 },
    { numbers: Float64Array.from(parts[1]), depth: depth + 1 },
  ];
};

/**
 * Maps a member's hash to its candidate scores in a large sorted set. The set's order then finds the item. The index uses extendible
 * hashing: the first `depth` bits of a hash select a directory element, and neighbouring elements may share a bucket.
 */
export class MemberIndex implements RowIndex {
  private constructor(
    private readonly depth: number,
    private readonly directory: readonly Bucket[],
    private readonly members: number,
  ) {}

  /** Returns null if a member is a duplicate. */
  static *of(blocks: readonly Block[]): Steps<MemberIndex | null> {
    const members = blocks.reduce((sum, { items }) => sum + items, 0);
    const depth = Math.max(1, Math.ceil(Math.log2((2 * members) / BLOCK_SIZES.bucketMembersMax)));
    const hashes = new Uint32Array(members);
    const counts = new Uint32Array(2 ** depth);
    let number = 0;
    for (const [i, block] of blocks.entries()) {
      if (i % STEP_BLOCKS === 0) yield;
      for (const item = new ScoredItems(block); item.next(); number++) {
        hashes[number] = item.hash;
        counts[hashes[number] >>> (HASH_BITS - depth)]++;
      }
    }
    const directory = Array.from(counts, (count): Bucket => ({ numbers: new Float64Array(2 * count), depth }));
    number = 0;
    for (const [i, block] of blocks.entries()) {
      if (i % STEP_BLOCKS === 0) yield;
      for (const item = new ScoredItems(block); item.next(); number++) {
        const place = hashes[number] >>> (HASH_BITS - depth);
        const at = 2 * --counts[place];
        directory[place].numbers[at] = hashes[number];
        directory[place].numbers[at + 1] = item.score;
      }
    }
    return (yield* hasDuplicates(blocks, hashes, directory)) ? null : new MemberIndex(depth, directory, members);
  }

  get memoryBytes(): number {
    return this.members * MEMBER_BYTES;
  }

  /** Returns the member's score, and those of other members with the same hash. */
  scoresOf(member: Buffer): number[] {
    const hash = hashKey(member);
    const { numbers } = this.directory[hash >>> (HASH_BITS - this.depth)];
    const scores: number[] = [];
    for (let i = 0; i < numbers.length; i += 2) if (numbers[i] === hash) scores.push(numbers[i + 1]);
    return scores;
  }

  changed(removed: readonly Buffer[], added: readonly Buffer[]): MemberIndex {
    let { depth, members } = this;
    let directory = this.directory.slice();
    /** Stores the bucket in all directory elements that lead to it. */
    const put = (hash: number, bucket: Bucket): void => {
      const shared = depth - bucket.depth;
      const first = ((hash >>> (HASH_BITS - depth)) >>> shared) << shared;
      directory.fill(bucket, first, first + 2 ** shared);
    };
    const bucketOf = (hash: number): Bucket => directory[hash >>> (HASH_BITS - depth)];
    // Most changes only give a member another score, so a removal waits for a matching addition.
    const scoresRemoved = new Map<number, number>();
    for (const { hash, score } of hashedScores(removed)) {
      const sameHashScore = scoresRemoved.get(hash);
      if (sameHashScore !== undefined) put(hash, withoutMembers(bucketOf(hash), [[hash, sameHashScore]]));
      scoresRemoved.set(hash, score);
      members--;
    }
    for (const { hash, score } of hashedScores(added)) {
      members++;
      const before = scoresRemoved.get(hash);
      if (before !== undefined) {
        scoresRemoved.delete(hash);
        put(hash, withOtherScore(bucketOf(hash), hash, before, score));
        continue;
      }
      const bucket = withMember(bucketOf(hash), hash, score);
      put(hash, bucket);
      if (bucket.numbers.length <= 2 * BLOCK_SIZES.bucketMembersMax || bucket.depth === HASH_BITS) continue;
      if (bucket.depth === depth) {
        directory = directory.flatMap((each) => [each, each]);
        depth++;
      }
      const bit = 2 ** (HASH_BITS - 1 - bucket.depth);
      const [low, high] = halves(bucket);
      put((hash & ~bit) >>> 0, low);
      put((hash | bit) >>> 0, high);
    }
    // The removal of a long range copies each bucket once.
    const removals = new Map<Bucket, [hash: number, score: number][]>();
    for (const member of scoresRemoved) {
      const bucket = bucketOf(member[0]);
      if (removals.get(bucket)?.push(member) === undefined) removals.set(bucket, [member]);
    }
    for (const [bucket, gone] of removals) put(gone[0][0], withoutMembers(bucket, gone));
    return new MemberIndex(depth, directory, members);
  }
}

const hashedScores = (runs: readonly Buffer[]): { readonly hash: number; readonly score: number }[] =>
  runs.flatMap((bytes) => {
    const found = [];
    for (const item = new ScoredItems({ bytes, start: 0 }); item.next();) {
      found.push({ hash: item.hash, score: item.score });
    }
    return found;
  });

/** Whether any member is a duplicate. `hashes` has the members' hashes, in order. */
function* hasDuplicates(blocks: readonly Block[], hashes: Uint32Array, buckets: readonly Bucket[]): Steps<boolean> {
  const repeated = new Set<number>();
  for (const [i, { numbers }] of buckets.entries()) {
    if (i % STEP_BLOCKS === 0) yield;
    const ascending = new Uint32Array(numbers.length / 2).map((_, at) => numbers[2 * at]).sort();
    for (let at = 1; at < ascending.length; at++) if (ascending[at] === ascending[at - 1]) repeated.add(ascending[at]);
  }
  if (repeated.size === 0) return false;
  const names = new Set<string>();
  let number = 0;
  for (const [i, block] of blocks.entries()) {
    if (i % STEP_BLOCKS === 0) yield;
    for (const item = new ScoredItems(block); item.next();) {
      if (!repeated.has(hashes[number++])) continue;
      const name = item.member.toString('latin1');
      if (names.has(name)) return true;
      names.add(name);
    }
  }
  return false;
}
