import { expect, test } from '@jest/globals';
import { HashSet, hashOf } from './hash-set.js';

test('a set that has grown many times has each hash that was added, and no other', () => {
  const set = new HashSet();
  const hashes = Array.from({ length: 40_000 }, (_, n) => hashOf(`key ${n}`));
  for (const hash of hashes.slice(0, 20_000)) set.add(hash);
  expect(hashes.map((hash) => set.has(hash))).toEqual(hashes.map((_, n) => n < 20_000));
});
