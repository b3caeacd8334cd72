import { HIDDEN_HEAD_BYTES, isHiddenKey } from './hidden-keys.js';

/**
 * Maps a key to its partition and slot. The whole system has one hash, which is part of the format of logs and snapshots.
 *
 *     partition = murmur2(key) without its sign bit, mod partitions      (like Kafka's default partitioner; a hidden key counts as its owner)
 *     slot      = hashKey(key) mod 256                                   (only within a view)
 *
 * `hashKey` remixes murmur2: keys of one partition have some bits of murmur2 in common, and would otherwise share a few slots.
 */
export const SLOTS = 256;
/** The most partitions that a topic may have. Each is a Raft group with a log of its own. */
export const PARTITIONS_MAX = 1024;

/** 32-bit MurmurHash2 (Appleby, public domain) with Kafka's seed, signed as in Java. */
export const murmur2 = (key: Uint8Array, start = 0, end = key.length): number => {
  const length = end - start;
  const body = start + (length & ~3);
  let h = 0x9747b28c ^ length;
  for (let i = start; i < body; i += 4) {
    const k = Math.imul(key[i] | (key[i + 1] << 8) | (key[i + 2] << 16) | (key[i + 3] << 24), 0x5bd1e995);
    h = Math.imul(h, 0x5bd1e995) ^ Math.imul(k ^ (k >>> 24), 0x5bd1e995);
  }
  switch (length & 3) {
    case 3:
      h ^= key[body + 2] << 16;
    // falls through
    case 2:
      h ^= key[body + 1] << 8;
    // falls through
    case 1:
      h = Math.imul(h ^ key[body], 0x5bd1e995);
  }
  h = Math.imul(h ^ (h >>> 13), 0x5bd1e995);
  return h ^ (h >>> 15);
};

export const partitionOf = (key: Uint8Array, partitions: number, start = 0, end = key.length): number =>
  (murmur2(key, isHiddenKey(key, start, end) ? start + HIDDEN_HEAD_BYTES : start, end) & 0x7fffffff) % partitions;

/** Returns the owner of the hidden keys that gateways keep in a partition. No access rule for a prefix of text covers it. */
export const ownerIn = (partition: number, partitions: number): Buffer => {
  for (let i = 0; ; i++) {
    const owner = Buffer.from(`\0${i}`);
    if (partitionOf(owner, partitions) === partition) return owner;
  }
};

/** Hashes a key for a view's slots and indexes, 0 … 2^32 − 1. It applies MurmurHash3's finalizer, which adds no collisions. */
export const hashKey = (key: Uint8Array, start = 0, end = key.length): number => {
  let h = murmur2(key, start, end);
  h = Math.imul(h ^ (h >>> 16), 0x85ebca6b);
  h = Math.imul(h ^ (h >>> 13), 0xc2b2ae35);
  return (h ^ (h >>> 16)) >>> 0;
};

/** Returns `partitionOf` a key that is not hidden, from its `hashKey` alone. Each step of the finalizer can be undone. */
export const partitionOfHash = (keyHash: number, partitions: number): number => {
  let h = Math.imul(keyHash ^ (keyHash >>> 16), 0x7ed1b41d);
  h = Math.imul(h ^ (h >>> 13) ^ (h >>> 26), 0xa5cb9243);
  return ((h ^ (h >>> 16)) & 0x7fffffff) % partitions;
};

export const slotOf = (keyHash: number): number => keyHash & (SLOTS - 1);
