import { expect, test } from '@jest/globals';
import type { LogTopic } from '#command-log';
import { repartitioned } from '#kernel';
import type { ProjectionDescription } from '#views';
import { VirtualTime } from '../../command-log/src/testing/index.js';
import { ViewDirectory } from './view-directory.js';

const ORDERS = { name: 'orders', id: 'c-1', partitions: 4, view: { kind: 'map' } } as LogTopic;

const setUp = async () => {
  const time = new VirtualTime();
  const described = { topic: 'orders' };
  const directory = new ViewDirectory({
    log: { topics: [ORDERS], topic: async (name) => (name === 'orders' ? ORDERS : Promise.reject(new Error(name))) },
    views: { projections: async () => [{ view: 'totals', ...described } as ProjectionDescription] },
    time: { clock: time, scheduler: time },
  });
  return { time, directory, described };
};

test('a read that its host keeps refusing is repeated with pauses, and ends at its deadline', async () => {
  const { time, directory } = await setUp();
  await directory.readable('totals');
  let reads = 0;
  const read = directory.following('totals', 1000, () => {
    reads++;
    return Promise.reject(repartitioned(4));
  });
  const beganMs = time.monotonicMs();
  await expect(time.until(read)).rejects.toMatchObject({
    code: 'not-ready',
    message: expect.stringContaining('view totals is changing'),
  });
  expect(time.monotonicMs() - beganMs).toBe(1000);
  expect(reads).toBeLessThan(20);
});

test('a read of a map view is not repeated if its count was right', async () => {
  const { directory } = await setUp();
  const read = directory.following('orders', 1000, () => Promise.reject(repartitioned(4)));
  await expect(read).rejects.toMatchObject({ code: 'repartitioned' });
});

test('a view is found again when its former topic is gone', async () => {
  const { directory, described } = await setUp();
  described.topic = 'deleted';
  await expect(directory.readable('totals')).rejects.toThrow('deleted');
  described.topic = 'orders';
  expect(await directory.readable('totals')).toMatchObject({ topic: { name: 'orders', placement: 'c-1' } });
});
