import { expect, test } from '@jest/globals';
import { loadPlainZstd } from './zstd.js';

const TEXT = Buffer.from('a text that comes again much later');
const PLAIN = Buffer.concat([TEXT, Buffer.alloc(300_000), TEXT]);
/** The reference implementation has streamed this at level 19, with a window of 8 MiB. The second text refers to the first. */
const PACKED = Buffer.from(
  'KLUv/QBoZAEANAJhIHRleHQgdGhhdCBjb21lcyBhZ2FpbiBtdWNoIGxhdGVyAAEA0/7PwRMCABAAbQAACGECAAWUoFH+JzoAAg==',
  'base64',
);

test('a frame that refers further back than the first window is unpacked whole, within the limit', async () => {
  const unpack = await loadPlainZstd();
  expect(unpack(PACKED, PLAIN.length).equals(PLAIN)).toBe(true);
  expect(() => unpack(PACKED, PLAIN.length - 1)).toThrow(expect.objectContaining({ code: 'record-too-large' }));
});

test('the window that a frame declares is not allocated', async () => {
  const unpack = await loadPlainZstd();
  const almostTwoGibibytes = (20 << 3) | 7;
  const before = process.memoryUsage().arrayBuffers;
  expect(unpack(Buffer.from(PACKED).fill(almostTwoGibibytes, 5, 6), 2 ** 24).equals(PLAIN)).toBe(true);
  expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(2 ** 24);
});
