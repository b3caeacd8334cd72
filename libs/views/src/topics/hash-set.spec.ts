import { hash } from 'node:crypto';
import { expect, test } from '@jest/globals';
import { HashSet } from './hash-set.js';

test('a set that has grown many times has each key that was added, as a text or as bytes, and no other', () => {
  const set = new HashSet();
  const keys = Array.from({ length: 40_000 }, (_, n) => `kéy ${n}`);
  expect(keys.slice(0, 20_000).every((key) => set.add(key))).toBe(true);
  expect([set.add(keys[7]), set.size]).toEqual([false, 20_000]);
  expect(keys.map((key) => set.has(Buffer.from(key)))).toEqual(keys.map((_, n) => n < 20_000));
});

test('a set tells apart two keys whose hashes begin with the same 48 bits', () => {
  const [one, other] = ['216168917014279', '135486378583874'];
  expect(hash('sha1', one).slice(0, 12)).toBe(hash('sha1', other).slice(0, 12));
  const set = new HashSet();
  set.add(one);
  expect([set.has(one), set.has(other)]).toEqual([true, false]);
});
