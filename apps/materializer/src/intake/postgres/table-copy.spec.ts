import { expect, test } from '@jest/globals';
import { TableCopy } from './table-copy.js';

const done = async () => undefined;

test('a copy whose topic misses a change during its last appends does not count as made', async () => {
  const positions: number[] = [];
  const topic = {
    follows: { name: 'notes' },
    timeMin: 0,
    target: { partitions: [], unseal: done, pass: async () => copy.abandon('its columns have changed') },
    leftOut: { clear: done },
    admission: { reset: done, appended: done, untilWhole: async () => true },
    copied: (position: number) => positions.push(position),
  };
  const snapshot = { position: 7, next: async () => [], close: done };
  const run = { state: { save: done }, session: { snapshot: async () => snapshot }, caughtUp: done };
  const parts = { clock: { monotonicMs: () => 0 }, say: done };
  const copy = new TableCopy(topic as never, run as never, { betweenRounds: (work) => work(0) }, parts as never);
  await expect(copy.make()).rejects.toThrow('its columns have changed');
  expect(positions).toEqual([]);
});
