import { expect, test } from '@jest/globals';
import { rowGroups } from './row-groups.js';

const groupsOf = (last: number, needs: Readonly<Record<number, readonly number[]>>): number[][] => [
  ...rowGroups({ first: 1, last }, (id, after) => needs[id]?.find((needed) => needed > after) ?? null),
];

test('rows keep their order, except that a row comes before one that needs it', () => {
  expect(groupsOf(5, { 2: [1, 5], 3: [2] })).toEqual([[1], [5], [2], [3], [4]]);
});

test('rows that need each other share a group, and no other row joins it', () => {
  expect(groupsOf(7, { 1: [6], 6: [3], 3: [4, 6], 4: [2, 3], 5: [7], 7: [1, 5] })).toEqual([
    [2],
    [3, 4, 6],
    [1],
    [5, 7],
  ]);
});

test('a chain may be longer than the call stack', () => {
  const last = 50_000;
  const groups = [...rowGroups({ first: 1, last }, (id, after) => (id < last && after <= id ? id + 1 : null))];
  expect([groups.length, groups[0], groups.at(-1)]).toEqual([last, [last], [1]]);
});
