import { expect, test } from '@jest/globals';
import { RepeatedKeys } from './repeated-keys.js';

test('similar keys are not taken for repeats', () => {
  const keys = new RepeatedKeys(200_000);
  for (let i = 0; i < 200_000; i++) keys.add(`order-${i}`, i);
  expect(keys.notes).toEqual([]);
});

test('beyond its limit it counts the repeats of the first keys, and says so', () => {
  const keys = new RepeatedKeys(6, 2);
  for (const [i, key] of ['a', 'b', 'c', 'b', 'c', 'a'].entries()) keys.add(key, i + 1);
  expect(keys.notes).toEqual([
    expect.stringMatching(/^2 rows .* "b" in line 4/),
    expect.stringContaining('first 2 keys'),
  ]);
});
