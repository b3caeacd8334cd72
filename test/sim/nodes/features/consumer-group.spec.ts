import { expect, test } from '@jest/globals';
import type { PartitionProgress } from '#api';
import { untilTrue } from '../../../support/until-true.js';
import { call } from '../rest-calls.js';
import { onSeededNodes } from '../seeded-cluster.js';
import { startOneNode } from './one-node.js';

const KEYS = ['a', 'b', 'c', 'd'];

test(
  'two consumers of a group share the partitions, and one goes on where the other has stopped',
  onSeededNodes(async (cluster) => {
    const { node, client } = await startOneNode(cluster, { args: ['--topics=orders:2'] });
    await call(node, '/v1/groups/billing/offsets', { method: 'PUT', body: { topic: 'orders', to: 'earliest' } });
    const progress = async () =>
      (await call<{ partitions: PartitionProgress[] }>(node, '/v1/groups/billing')).partitions;
    const consume = () => {
      const seen: string[] = [];
      const stopping = new AbortController();
      const ended = client.consume('orders', { group: 'billing', signal: stopping.signal }, ({ key, value }) =>
        seen.push(`${String(key)}=${String(value)}`),
      );
      return { seen, stopping, ended };
    };
    const deliver = async (value: string): Promise<void> => {
      await client.append(
        'orders',
        KEYS.map((key) => ({ key, value })),
      );
      await untilTrue('the commits', async () => (await progress()).every(({ lag }) => lag === 0));
    };

    const [leaving, staying] = [consume(), consume()];
    await untilTrue(
      'a partition for each consumer',
      async () => new Set((await progress()).flatMap(({ member }) => member ?? [])).size === 2,
    );
    await deliver('1');
    expect([leaving, staying].map(({ seen }) => seen.splice(0).join(' ')).toSorted()).toEqual(['a=1 b=1 c=1', 'd=1']);

    leaving.stopping.abort();
    await leaving.ended;
    await deliver('2');
    expect(staying.seen.toSorted()).toEqual(['a=2', 'b=2', 'c=2', 'd=2']);
    expect(leaving.seen).toEqual([]);
  }),
);
