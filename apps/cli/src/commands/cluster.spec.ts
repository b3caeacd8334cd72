import { expect, test } from '@jest/globals';
import { summaryOf } from './cluster.js';

const summaryWith = (problems: readonly object[]): string =>
  summaryOf({
    id: 'c',
    topics: [{ partitions: [{ leader: 1 }, { leader: 0 }, { leader: 0 }] }],
    moves: [],
    problems,
  } as unknown as Parameters<typeof summaryOf>[0]);

test('says why partitions without a leader are no problem while no node has reported them', () => {
  expect(summaryWith([])).toMatch(/3 partitions, 2 without a leader while starting · no problems$/);
  expect(summaryWith([{ code: 'no-leader' }])).toMatch(/3 partitions, 2 without a leader · 1 problem$/);
});
