/** LZ4 and Snappy compress blocks of this size each by itself, so that a distance fits into two bytes. */
const BLOCK_BYTES = 64 * 1024;
export const MATCH_MIN = 4;
/** LZ4 forbids matches near the end of a block. */
const TAIL_BYTES = 12;
const HASH_BITS = 13;
const HASH_FACTOR = 0x9e3779b1;

export const blocksOf = (bytes: Buffer): Buffer[] =>
  Array.from({ length: Math.ceil(bytes.length / BLOCK_BYTES) }, (_, i) =>
    bytes.subarray(i * BLOCK_BYTES, (i + 1) * BLOCK_BYTES),
  );

/**
 * Divides a block into sequences. Each has the literal bytes from `start` to `end`, and then a match: `length` bytes that repeat those
 * `distance` bytes earlier. Only the last sequence has no match, and its length is 0.
 */
export const forEachSequence = (
  block: Buffer,
  visit: (start: number, end: number, distance: number, length: number) => void,
): void => {
  const lastSeenAt = new Uint16Array(1 << HASH_BITS);
  const limit = block.length - TAIL_BYTES;
  let start = 0;
  for (let at = 1; at + MATCH_MIN <= limit;) {
    const hash = Math.imul(block.readInt32LE(at), HASH_FACTOR) >>> (32 - HASH_BITS);
    const earlier = lastSeenAt[hash];
    lastSeenAt[hash] = at;
    let length = 0;
    while (at + length < limit && block[earlier + length] === block[at + length]) length++;
    if (length < MATCH_MIN) at++;
    else {
      visit(start, at, at - earlier, length);
      start = at += length;
    }
  }
  visit(start, block.length, 0, 0);
};
