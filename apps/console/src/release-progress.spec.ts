import { expect, test } from '@jest/globals';
import { progressOf, type Report } from './release-progress';

const reports: Report[] = [
  { by: 'node 10', step: 'building', text: 'totals 40 %' },
  { by: 'node 1', step: 'ready', text: '' },
];

test('the progress of a release lists the nodes by number, with the hosts that have not reported', () => {
  expect(progressOf({ state: 'staged', reports }, ['node 1', 'node 2', 'node 10'])).toEqual([
    reports[1],
    { by: 'node 2', step: 'waiting', text: 'has not reported' },
    reports[0],
  ]);
});

test.each(['replaced', 'abandoned'] as const)('a release that is %s has no progress', (state) => {
  expect(progressOf({ state, reports }, ['node 1'])).toEqual([]);
});
