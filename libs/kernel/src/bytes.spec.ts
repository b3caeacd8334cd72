import { copyWords, wordsOf } from './bytes.js';
import { expect, test } from '@jest/globals';

test('copyWords keeps every byte, also where the bytes are NaN, infinite, denormal or −0 as doubles', () => {
  const doubles = ['010000000000f07f', '010000000000f8ff', '000000000000f07f', '0100000000000000', '0000000000000080'];
  const to = Buffer.alloc(40);
  // The repetitions let the optimizing compiler take over.
  for (let i = 0; i < 20_000; i++) {
    const from = Buffer.from(`${'61'.repeat(8)}${doubles[i % doubles.length]}${'62'.repeat(i % 16)}`, 'hex');
    const end = copyWords(wordsOf(to), 3, wordsOf(from), 0, from.length);
    if (!to.subarray(3, end).equals(from)) expect(to.subarray(3, end)).toEqual(from);
  }
  expect(to.subarray(3, 11).toString()).toBe('aaaaaaaa');
});
