import { expect, test } from '@jest/globals';
import type { Introduction } from '#wire';
import { givesWay } from './other-clusters.js';

const restored = (suffix: string, since: number, standing: Introduction['standing'] = 'alone'): Introduction => ({
  clusterId: `tideline-1.${suffix}`,
  address: suffix,
  standing,
  since,
});

test('of two nodes that are alone, exactly one gives way: the one that was restored later', () => {
  for (const later of [restored('a', 2), restored('c', 1)])
    expect([givesWay(later, restored('b', 1)), givesWay(restored('b', 1), later)]).toEqual([true, false]);
});

test('a node that is alone gives way to an established cluster of any age, which never gives way', () => {
  const established = restored('b', 2, 'established');
  expect(givesWay(restored('a', 1), established)).toBe(true);
  expect(givesWay(established, restored('a', 1))).toBe(false);
  expect(givesWay(established, restored('a', 1, 'established'))).toBe(false);
});

test('no node gives way to one that has no leader, has other data, or tells nothing', () => {
  const unrelated = { ...restored('b', 1, 'established'), clusterId: 'tideline-2' };
  for (const other of [restored('b', 1, 'leaderless'), unrelated, { address: 'b' }])
    expect(givesWay(restored('a', 2), other)).toBe(false);
});
