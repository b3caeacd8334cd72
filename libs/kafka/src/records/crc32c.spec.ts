import { expect, test } from '@jest/globals';
import { FOLD_BYTES, newFold } from './crc32c-fold.js';
import { crc32c } from './crc32c.js';

/** Returns the checksums of all prefixes of the bytes, computed bit by bit. */
const prefixSums = (bytes: Uint8Array): number[] => {
  const sums = [0];
  let sum = -1;
  for (const byte of bytes) {
    sum ^= byte;
    for (let bit = 0; bit < 8; bit++) sum = (sum >>> 1) ^ (sum & 1 ? 0x82f63b78 : 0);
    sums.push(~sum >>> 0);
  }
  return sums;
};

test('the checksum is the CRC-32C of RFC 3720', () => {
  expect(crc32c(Buffer.from('123456789'))).toBe(0xe3069283);
  expect(crc32c(Buffer.alloc(32))).toBe(0x8a9136aa);
});

test('long messages are folded, and have the checksum of the definition at every boundary of a piece', () => {
  expect(newFold()).not.toBeNull();
  const { min, max } = FOLD_BYTES;
  const bytes = Uint8Array.from({ length: 2 * max + 2 * min }, (_, i) => Math.imul(i * i, 0x9e3779b1) >>> 24).subarray(
    3,
  );
  const sums = prefixSums(bytes);
  // The longest come first, so that the shorter ones meet used memory.
  const lengths = [2 * max + min, 2 * max, max + min, max, 16_384, min, 20].flatMap((middle) =>
    Array.from({ length: 41 }, (_, i) => middle + 20 - i),
  );
  expect(lengths.map((length) => crc32c(bytes.subarray(0, length)))).toEqual(lengths.map((length) => sums[length]));
});
