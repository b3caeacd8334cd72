import { expect, test } from '@jest/globals';
import { asOffset } from '#kernel';
import { EmptyRanges } from './empty-ranges.js';

test('a fetch skips an offset range that is already known to have no records', () => {
  const emptyRanges = new EmptyRanges();
  const skip = (offset: number): number => emptyRanges.skipFrom('t/0', asOffset(offset));
  const add = (from: number, next: number): void =>
    emptyRanges.add('t/0', { from: asOffset(from), next: asOffset(next) });
  add(5, 8);
  add(8, 12);
  expect([4, 5, 8, 11, 12, 13].map(skip)).toEqual([4, 12, 12, 12, 12, 13]);
  // A record came at 12.
  add(13, 15);
  expect([5, 12, 13].map(skip)).toEqual([5, 12, 15]);
  expect(emptyRanges.skipFrom('t/1', asOffset(13))).toBe(13);
});
