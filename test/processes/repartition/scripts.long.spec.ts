import { afterAll, expect, test } from '@jest/globals';
import { Redis } from 'ioredis';
import { TidelineClient } from '#client';
import { during, keysOf, placeOf } from '../../e2e/repartition/split-node.js';
import { startRealCluster } from '../../support/real-cluster.js';

/** The loop lasts for several slices, so that a node learns of the split between the two writes. */
const TWO_WRITES = `
  redis.call('incr', KEYS[1])
  for i = 1, 2e7 do end
  return redis.call('incr', KEYS[1])`;

const cleanups: (() => unknown)[] = [];
afterAll(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup();
});

test('a script whose key moves while it runs takes effect once and whole, whichever node it was sent to', async () => {
  const cluster = await startRealCluster({ topics: 'cache', given: { 'resp-databases': 'cache', durability: 'os' } });
  cleanups.push(cluster.stop);
  const ports = cluster.launcher.processes.map(({ basePort }) => basePort);
  const client = await TidelineClient.connect({ addresses: [`127.0.0.1:${ports[0] + 1}`], timeoutMs: 120_000 });
  cleanups.push(() => client.close());
  const moving = keysOf(100).filter((key) => placeOf(key, 4) === 3);
  await during(
    () => client.alterTopic('cache', { partitions: 4 }),
    ...ports.map((port, i) => {
      const redis = new Redis(port + 3, '127.0.0.1');
      cleanups.push(() => redis.disconnect());
      return async (round: number) => expect(await redis.eval(TWO_WRITES, 1, moving[i])).toBe(2 * round);
    }),
  );
});
