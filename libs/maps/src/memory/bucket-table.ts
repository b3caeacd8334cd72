/**
 * An open-addressing hash table in a part of a Uint32Array. Bucket b is the two numbers at `start + 2 · b`: a key's hash and its location
 * (0: empty). The bucket count is a power of two, and probing is linear from the home bucket, (hash >>> 8) mod buckets. Removal shifts
 * later buckets back, so there are no tombstones. The table is not an object, because that would add a cache miss.
 */

/** Returns the first empty bucket from the hash's home on. The table must not be full. */
export const emptyBucket = (table: Uint32Array, start: number, buckets: number, hash: number): number => {
  const mask = buckets - 1;
  let bucket = (hash >>> 8) & mask;
  while (table[start + 2 * bucket + 1] !== 0) bucket = (bucket + 1) & mask;
  return bucket;
};

/** Returns the bucket with this location and hash, or −1. */
export const bucketOfLocation = (
  table: Uint32Array,
  start: number,
  buckets: number,
  hash: number,
  location: number,
): number => {
  const mask = buckets - 1;
  for (let bucket = (hash >>> 8) & mask; table[start + 2 * bucket + 1] !== 0; bucket = (bucket + 1) & mask) {
    if (table[start + 2 * bucket + 1] === location) return bucket;
  }
  return -1;
};

export const vacate = (table: Uint32Array, start: number, buckets: number, bucket: number): void => {
  const mask = buckets - 1;
  let hole = bucket;
  for (let next = (hole + 1) & mask; table[start + 2 * next + 1] !== 0; next = (next + 1) & mask) {
    const home = (table[start + 2 * next] >>> 8) & mask;
    // A later bucket may move into the hole unless its home lies after the hole.
    if (((next - home) & mask) < ((next - hole) & mask)) continue;
    table[start + 2 * hole] = table[start + 2 * next];
    table[start + 2 * hole + 1] = table[start + 2 * next + 1];
    hole = next;
  }
  table[start + 2 * hole] = table[start + 2 * hole + 1] = 0;
};

/** Copies all buckets of `from` into an empty table. */
export const fillFrom = (
  table: Uint32Array,
  start: number,
  buckets: number,
  from: { readonly table: Uint32Array; readonly start: number; readonly buckets: number },
): void => {
  for (let at = from.start; at < from.start + 2 * from.buckets; at += 2) {
    const location = from.table[at + 1];
    if (location === 0) continue;
    const hash = from.table[at];
    const bucket = emptyBucket(table, start, buckets, hash);
    table[start + 2 * bucket] = hash;
    table[start + 2 * bucket + 1] = location;
  }
};
