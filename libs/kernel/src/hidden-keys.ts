/**
 * Keys under which clients keep bookkeeping beside a topic's entries, so that one transaction changes both.
 *
 *     hidden key = "\0tideline:" · kind (one letter) · id (16 bytes, which tell an owner's keys of one kind apart) · the owner's key
 *
 * A hidden key is in the partition of its *owner*, whatever the count of partitions, and has its owner's access rules. Only a read that
 * names it finds it. It is written only in a transaction with conditions, and only once the cluster has LEVEL_OF.hiddenKeys. Only its own
 * TTL ends its entry: a view's default TTL, idle limit and size limits do not apply.
 * ¶ A transaction has its hidden records first. Otherwise a reader that has all records would lag behind a log that was trimmed to its end.
 */
const PREFIX = Buffer.from('\0tideline:');
const ID_BYTES = 16;
const NO_ID = Buffer.alloc(ID_BYTES, '0');
/** Bytes in front of the owner's key. */
export const HIDDEN_HEAD_BYTES = PREFIX.length + 1 + ID_BYTES;

const KINDS = {
  /** The last record whose effect a consumer group has applied. */
  position: 'p',
  /** A plain entry with a time to live, which proves that a call of `update` or `decide` with an idempotency key has taken effect. */
  receipts: 'r',
  /** A plain entry with a time to live, which proves that a Redis script has taken effect. */
  scripts: 's',
  /** A plain entry, which says that Redis clients use several keys of the topic in one step. */
  joined: 'j',
  /** The gap windows that a stream has sent lately for a key. The entry is only in the stream's own map. */
  sentSessions: 'w',
} as const;

/** `id` has at least 16 bytes, of which the first 16 count. */
export const hiddenKey = (kind: keyof typeof KINDS, owner: Uint8Array, id: Uint8Array = NO_ID): Buffer =>
  Buffer.concat([PREFIX, Buffer.from(KINDS[kind]), id.subarray(0, ID_BYTES), owner]);

export const isHiddenKey = (key: Uint8Array, start = 0, end = key.length): boolean => {
  if (key[start] !== 0 || end - start <= HIDDEN_HEAD_BYTES) return false;
  for (let i = 1; i < PREFIX.length; i++) if (key[start + i] !== PREFIX[i]) return false;
  return true;
};

const RECEIPT_KINDS = Buffer.from(KINDS.receipts + KINDS.scripts);

/** Whether the key is that of a receipt, which proves that a write has taken effect. Time that its log has lost does not age a receipt. */
export const isReceiptKey = (key: Uint8Array, start = 0, end = key.length): boolean =>
  isHiddenKey(key, start, end) && RECEIPT_KINDS.includes(key[start + PREFIX.length]);

/** Returns the owner of a hidden key, and any other key as it is. */
export const ownerKeyOf = <Key extends Uint8Array>(key: Key): Key =>
  isHiddenKey(key) ? (key.subarray(HIDDEN_HEAD_BYTES) as Key) : key;
