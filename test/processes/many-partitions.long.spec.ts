import { expect, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { startRealCluster } from '../support/real-cluster.js';
import { untilTrue } from '../support/until-true.js';

const PARTITIONS = 100;
const KEYS = Array.from({ length: 300 }, (_, n) => `key-${n}`);
/** This is longer than a partition without peers stays idle before it rests. */
const TTL_MS = 5_000;
const WAIT_MS = 120_000;

test('a node with many partitions serves them after a restart, and expires an entry of one that has been idle', async () => {
  const cluster = await startRealCluster({ killable: 'all', nodes: 1, topics: `many:${PARTITIONS}` });
  const [node] = cluster.launcher.processes;
  const client = await TidelineClient.connect({ addresses: cluster.addresses, timeoutMs: WAIT_MS });
  const valueOf = async (key: string): Promise<string | undefined> => (await client.get('many', key))?.value.toString();
  try {
    await Promise.all(KEYS.map((key) => client.set('many', key, key)));
    await node.stop('SIGKILL');
    node.start();
    await cluster.launcher.ready(WAIT_MS);
    expect(await Promise.all(KEYS.map(valueOf))).toEqual(KEYS);
    await client.set('many', 'brief', 'v', { ttlMs: TTL_MS });
    // The metric is read because a get would give the partition work.
    const isRemoved = async (): Promise<boolean> =>
      /^tideline_view_expired_total\S* 1$/m.test(await (await fetch(`${node.url}/metrics`)).text());
    await untilTrue('the entry to be removed', isRemoved, WAIT_MS);
    await client.set('many', 'brief', 'again');
    expect(await valueOf('brief')).toBe('again');
  } finally {
    await client.close();
    await cluster.stop();
  }
});
