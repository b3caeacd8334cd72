import { expect, test } from '@jest/globals';
import { mapInTurns, ConcurrencyLimit } from './concurrency-limit.js';

test('at most the limit of tasks runs at once, in arrival order, whether they succeed or fail', async () => {
  const limit = new ConcurrencyLimit(2);
  const started: number[] = [];
  const finishers: ((fails: boolean) => void)[] = [];
  const results = [0, 1, 2, 3, 4].map((n) =>
    limit.take(
      () =>
        new Promise<number>((resolve, reject) => {
          started.push(n);
          finishers.push((fails) => (fails ? reject(new Error(`${n} failed`)) : resolve(n)));
        }),
    ),
  );
  const outcomes = Promise.allSettled(results);
  const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
  await settle();
  expect(started).toEqual([0, 1]);
  finishers[1](true);
  await settle();
  expect(started).toEqual([0, 1, 2]);
  finishers[0](false);
  finishers[2](false);
  await settle();
  expect(started).toEqual([0, 1, 2, 3, 4]);
  finishers[3](false);
  finishers[4](true);
  expect((await outcomes).map(({ status }) => status === 'fulfilled')).toEqual([true, false, true, true, false]);
  expect(await limit.take(() => Promise.resolve('again'))).toBe('again');
});

test('mapInTurns keeps the order of its results, runs few items at a time, and begins none after a failure', async () => {
  const running = { now: 0, most: 0, begun: 0 };
  const double = async (item: number): Promise<number> => {
    running.begun++;
    running.most = Math.max(running.most, ++running.now);
    for (let turn = 0; turn <= item; turn++) await Promise.resolve();
    running.now--;
    if (item < 0) throw new Error('negative');
    return 2 * item;
  };
  expect([await mapInTurns([9, 1, 5, 0, 2], double, 2), running.most]).toEqual([[18, 2, 10, 0, 4], 2]);
  running.begun = 0;
  await expect(mapInTurns([3, -1, 1, 1], double, 2)).rejects.toThrow('negative');
  expect(running.begun).toBe(2);
});
