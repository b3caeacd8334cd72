import { expect, test } from '@jest/globals';
import { LargeMap } from './large-map.js';

test('a map that has outgrown its first part has each key once, through changes and deletions', () => {
  const map = new LargeMap<number>();
  for (let n = 0; n < 80_000; n++) map.set(`k${n}`, n);
  for (let n = 0; n < 80_000; n += 2) map.delete(`k${n}`);
  for (let n = 0; n < 80_000; n += 5) map.set(`k${n}`, -1);
  const entries = [...map];
  expect([map.size, entries.length, new Map(entries).size]).toEqual([48_000, 48_000, 48_000]);
  expect(['k1', 'k2', 'k5', 'k79990', 'k79999'].map((key) => map.get(key))).toEqual([1, undefined, -1, -1, 79_999]);
  for (const [key] of map) map.delete(key);
  expect([map.size, [...map]]).toEqual([0, []]);
});
