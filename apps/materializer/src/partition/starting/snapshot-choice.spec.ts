import { expect, test } from '@jest/globals';
import { asOffset } from '#kernel';
import { fastestFirst } from './snapshot-choice.js';

const MB = 1_000_000;

/** Each snapshot is given as its host, offset and megabytes. Returns `host@offset` in the order of the choice. */
const orderOf = (...snapshots: readonly (readonly [string | null, number, number])[]): string[] =>
  fastestFirst(snapshots.map(([host, offset, size]) => ({ host, offset: asOffset(offset), bytes: size * MB }))).map(
    ({ host, offset }) => `${host ?? 'here'}@${offset}`,
  );

test('of each host the newer snapshot comes first, whatever the sizes', () => {
  expect(orderOf([null, 100, 1], [null, 200, 1000])).toEqual(['here@200', 'here@100']);
  expect(orderOf(['two', 100, 1], ['two', 200, 1000])).toEqual(['two@200', 'two@100']);
  expect(orderOf([null, 100, 1], [null, 200, 1000], ['two', 300, 10])).toEqual(['two@300', 'here@200', 'here@100']);
});

test("another host's snapshot comes first only if it saves a long replay", () => {
  expect(orderOf(['two', 1_001_000, 100], [null, 1_000_000, 100])[0]).toBe('here@1000000');
  expect(orderOf(['two', 9_000_000, 100], [null, 1_000_000, 100])[0]).toBe('two@9000000');
  expect(orderOf()).toEqual([]);
});
