import { expect, test } from '@jest/globals';
import { systemClock, systemScheduler } from '#kernel';
import { Upstream } from './upstream.js';

test('a drain on a node that knows no topics yet waits for the intake of a bound one', async () => {
  const log = {
    topics: [] as object[],
    topic: async (name: string) => (log.topics = [{ name, partitions: 1, intake: 'postgres' }])[0],
  };
  const drained: string[] = [];
  const local = {
    writers: { of: () => [], isBehindStream: () => false },
    drainIntake: async ({ topic }: { topic: string }) => (drained.push(topic), { isDecoded: false }),
  };
  const parts = { log, clock: systemClock, scheduler: systemScheduler };
  await new Upstream(parts as never, { level: 0 } as never, local as never).drain(['orders'], 1_000);
  expect(drained).toEqual(['orders']);
});
