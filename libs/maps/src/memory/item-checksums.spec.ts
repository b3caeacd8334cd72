import { expect, test } from '@jest/globals';
import { ItemChecksums } from './item-checksums.js';

test('the checksums know the last items of every key, and no others, while they grow and shrink', () => {
  const checksums = new ItemChecksums();
  const keys = Array.from({ length: 40_000 }, (_, n) => `key-${n}`);
  const accepted = (former: (key: string) => string[] | null, next: (key: string) => string[] | null): number =>
    keys.filter((key) => checksums.replace(key, former(key), next(key))).length;
  const none = () => null;
  expect(accepted(none, (key) => ['a', key])).toBe(keys.length);
  expect(checksums.bytes / keys.length).toBeLessThan(22);
  for (const wrong of [[], ['a'], ['a', 'key-']]) expect(accepted(() => wrong, none)).toBe(0);
  expect(
    accepted(
      (key) => [key, 'a'],
      () => [],
    ),
  ).toBe(keys.length);
  expect(accepted(() => [], none)).toBe(keys.length);
  expect(accepted(() => [], none)).toBe(0);
  expect(checksums.bytes - checksums.heapBytes).toBeLessThan(20_000);
});
