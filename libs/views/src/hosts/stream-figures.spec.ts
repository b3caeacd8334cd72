import { expect, test } from '@jest/globals';
import { asOffset } from '#kernel';
import type { StreamFigures } from '#wire';
import { mergeStreamFigures } from './stream-figures.js';

const idle: StreamFigures = { to: 'out', lookups: [], lag: 1, lateEvents: 0, problem: '' };
const part = (partition: number, time: number | null, seconds: number, countedAt: number): StreamFigures => ({
  ...idle,
  lateEvents: 1,
  clock: { time, isHistory: partition === 0, waitingEvents: 2 },
  waitsFor: { stream: 'stream.before', partition, reason: '', seconds },
  lastLate: { partition, offset: asOffset(7), key: null, countedAt, isRecent: true },
});

test('a stream has the least time, the longest wait and the latest late event of its partitions, in any order', () => {
  const parts = [part(0, 500, 3, 20), idle, part(1, null, 9, 10), part(2, 400, 5, 30)];
  for (const order of [parts, parts.toReversed()]) {
    expect(order.reduce((sum, each) => mergeStreamFigures(sum, each))).toMatchObject({
      lag: 4,
      lateEvents: 3,
      clock: { time: 400, isHistory: true, waitingEvents: 6 },
      waitsFor: { partition: 1 },
      lastLate: { partition: 2 },
    });
  }
});
