/**
 * Keys under which clients keep bookkeeping beside a topic's entries, so that one transaction changes both.
 *
 *     hidden key = "\0tideline:" · kind (one letter) · the owner's key
 *
 * A hidden key is in the partition of its *owner*, whatever the count of partitions, and has its owner's access rules. Only a read that
 * names it finds it. It is written only once the cluster has LEVEL_OF.hiddenKeys.
 */
const PREFIX = Buffer.from('\0tideline:');
/** Bytes in front of the owner's key. */
export const HIDDEN_HEAD_BYTES = PREFIX.length + 1;

const KINDS = {
  /** The last record whose effect a consumer group has applied. */
  position: 'p',
  /** The idempotency keys of the recent calls of `update` and `decide`. */
  receipts: 'r',
} as const;

export const hiddenKey = (kind: keyof typeof KINDS, owner: Uint8Array): Buffer =>
  Buffer.concat([PREFIX, Buffer.from(KINDS[kind]), owner]);

export const isHiddenKey = (key: Uint8Array, start = 0, end = key.length): boolean =>
  key[start] === 0 && end - start > HIDDEN_HEAD_BYTES && PREFIX.compare(key, start, start + PREFIX.length) === 0;

/** Returns the owner of a hidden key, and any other key as it is. */
export const ownerKeyOf = <Key extends Uint8Array>(key: Key): Key =>
  isHiddenKey(key) ? (key.subarray(HIDDEN_HEAD_BYTES) as Key) : key;
