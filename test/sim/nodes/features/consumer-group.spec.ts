import { expect, test } from '@jest/globals';
import type { Cluster, PartitionProgress } from '#api';
import { gatewayServiceV1 } from '#wire';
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

test(
  'a group is reported as stuck although its consumer leaves as soon as it has its partitions',
  onSeededNodes(async (cluster) => {
    const { node, client } = await startOneNode(cluster, { args: ['--topics=orders', '--group-stuck-after=4s'] });
    await client.append('orders', { key: 'a', value: '1' });
    const member = { group: 'stock', member: 'crashing' };
    const timeouts = { sessionTimeoutMs: 10_000, rebalanceTimeoutMs: 10_000 };
    const joining = {
      ...member,
      ...timeouts,
      clientId: '',
      clientHost: '',
      topics: ['orders'],
      startsAtEnd: false,
      effects: false,
    };
    // The coordinator looks once a second, so these nine seconds are enough unless a look has to meet the member.
    for (let crashes = 0; crashes < 10; crashes++) {
      await client['router'].ask(gatewayServiceV1.joinGroup, joining, null);
      await client['router'].ask(gatewayServiceV1.leaveGroup, member, null);
      await new Promise((resolve) => setTimeout(resolve, 900));
    }
    expect((await call<Cluster>(node, '/v1/cluster')).problems).toMatchObject([
      { code: 'group-stuck', detail: expect.stringContaining('group stock is stuck in orders/0') },
    ]);
  }),
);
