import { expect, test } from '@jest/globals';
import { byteSearchFor, textSearchFor } from './text-search.js';

test('a search for a long pattern agrees with includes', () => {
  // A Fibonacci word repeats its own parts in many overlapping ways.
  let [text, former] = ['ab', 'a'];
  while (text.length < 3000) [text, former] = [text + former, text];
  for (let start = 0; start < 2000; start += 37)
    for (const end of ['', 'a', 'b', 'bb']) {
      const pattern = text.slice(start, start + 240 + (start % 700)) + end;
      const searched = text.slice(start % 500, 2500);
      expect(textSearchFor(pattern)(searched)).toBe(searched.includes(pattern));
      expect(byteSearchFor(Buffer.from(pattern))(Buffer.from(searched))).toBe(searched.includes(pattern));
    }
});

test('a pattern that nearly matches at every position is searched in one pass', () => {
  const half = 'a'.repeat(250_000);
  const isIn = textSearchFor(`${half}b${half}`);
  expect([isIn(half.repeat(6)), isIn(`${half.repeat(5)}b${half}`)]).toEqual([false, true]);
});
