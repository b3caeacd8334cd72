import { expect, test } from '@jest/globals';
import { TidelineError, asGroupId, asOffset } from '#kernel';
import { gatewayServiceV1 } from '#wire';
import { errorOf, setUp } from '../testing/connected-client.js';

/** A client that has seen the metadata at offset 9, and whose gateways then describe offset 8, without topics. */
const setUpBehind = async (clusterId: string) => {
  const { time, cluster, client, one } = await setUp();
  const description = cluster.describe(one.id);
  cluster.describe = (node) => ({ ...description, node, metadataOffset: asOffset(9) });
  await time.until(client.describe());
  cluster.describe = (node) => ({ ...description, node, clusterId, metadataOffset: asOffset(8), topics: [] });
  return { time, client };
};

test('an older description takes no topic away, unless the cluster stays at it', async () => {
  const { time, client } = await setUpBehind('fake');
  expect(await time.until(client.describeTopic('orders'))).toMatchObject({ name: 'orders' });
  await time.advance(30_000);
  expect((await time.until(client.describe())).topics).toEqual([]);
});

test('the description of a restored cluster is taken at once, although its offset is lower', async () => {
  const { time, client } = await setUpBehind('fake.1');
  expect((await time.until(client.describe())).topics).toEqual([]);
});

test('a node that has no address for clients yet does not make a second region', async () => {
  const { time, cluster, client, one } = await setUp();
  const description = cluster.describe(one.id);
  const nodes = description.nodes.map((each) => (each.id === one.id ? { ...each, addresses: {} } : each));
  cluster.describe = (node) => ({ ...description, node, nodes });
  await time.until(client.describe());
  expect(client['router'].hasSeveralRegions).toBe(false);
});

test('a node that has not reported its region yet makes no second region', async () => {
  const { time, cluster, client, one } = await setUp();
  const description = cluster.describe(one.id);
  const nodes = description.nodes.map((each) => ({ ...each, region: each.id === one.id ? '' : 'local' }));
  cluster.describe = (node) => ({ ...description, node, nodes });
  await time.until(client.describe());
  expect(client['router'].hasSeveralRegions).toBe(false);
});

test('a topic that a description omits is written if the gateway finds it', async () => {
  const { time, cluster, client } = await setUp();
  const describe = cluster.describe.bind(cluster);
  let omissions = 2;
  cluster.describe = (node) => ({ ...describe(node), ...(omissions-- > 0 && { topics: [] }) });
  await time.until(client.describe());
  expect(await time.until(client.set('orders', 'key', 'value'))).toMatchObject({ partition: 0 });
});

test.each(['not-ready', 'timeout'] as const)(
  'a read whose last attempt gets no answer names why an earlier one ended with %s',
  async (code) => {
    const { time, cluster, client } = await setUp();
    let refusals = 1;
    for (const gateway of cluster.gateways) {
      const request = gateway.request.bind(gateway);
      gateway.request = (method, payload, responder, connection) => {
        if (method !== gatewayServiceV1.get.method) request(method, payload, responder, connection);
        else if (refusals-- > 0) responder.fail(new TidelineError(code, 'topic orders is being copied'));
      };
    }
    expect(await time.until(errorOf(client.get('orders', 'key')))).toMatchObject({
      code: 'timeout',
      outcome: 'unknown',
      message: 'no answer in time; before that: topic orders is being copied',
    });
  },
);

test.each([
  ['the intake is starting', 'the intake is starting; before that: node 1 is full'],
  ['node 2 is full', 'node 2 is full'],
])('a read that ends with "%s" also names another cause for which it has waited first', async (last, message) => {
  const { time, cluster, client } = await setUp();
  let attempts = 0;
  for (const gateway of cluster.gateways) {
    const request = gateway.request.bind(gateway);
    gateway.request = (method, payload, responder, connection) => {
      if (method !== gatewayServiceV1.get.method) return request(method, payload, responder, connection);
      const error = new TidelineError('not-ready', attempts++ === 0 ? 'node 1 is full' : last);
      time.after(attempts === 1 ? 3_000 : 0, () => responder.fail(error));
    };
  }
  expect(await time.until(errorOf(client.get('orders', 'key')))).toMatchObject({ code: 'not-ready', message });
});

test('a read names what a gateway has waited for, although that gateway is far away or busy', async () => {
  const { time, cluster, client } = await setUp();
  const lateMs = 300;
  for (const gateway of cluster.gateways) {
    const request = gateway.request.bind(gateway);
    gateway.request = (method, payload, responder, connection) => {
      if (method !== gatewayServiceV1.get.method) return request(method, payload, responder, connection);
      const { timeoutMs } = gatewayServiceV1.get.decodeRequest(payload, responder.level);
      time.after(timeoutMs + lateMs, () => responder.fail(new TidelineError('timeout', 'the intake is held up')));
    };
  }
  expect((await time.until(errorOf(client.get('orders', 'key')))).message).toContain('the intake is held up');
});

test('after one append has shown an election, a silent former leader delays no other partition', async () => {
  const { time, cluster, client, one, two } = await setUp();
  const write = (topic: string) => time.until(client.set(topic, 'key', 'value'));
  for (const topic of ['orders', 'wide']) await write(topic);
  cluster.elect(two.id);
  await write('orders');
  await time.advance(100);
  one.request = () => undefined;
  const beganMs = time.monotonicMs();
  await write('wide');
  expect(time.monotonicMs() - beganMs).toBeLessThan(100);
});

test('a topic that is deleted and created again does not keep its former leader', async () => {
  const { time, cluster, client, one, two } = await setUp();
  const first = cluster.describe(one.id);
  cluster.elect(two.id);
  await time.until(client.describe());
  const topics = first.topics.map((topic) => ({
    ...topic,
    partitions: topic.partitions.map((each) => ({ ...each, group: asGroupId(each.group + 100) })),
  }));
  cluster.describe = (node) => ({ ...first, node, topics });
  await time.until(client.describe());
  expect(client['router'].leaderOf({ topic: 'orders', partition: 0 })).toBe(one.id);
});
