import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { ScriptedBroker, type ScriptedPartition } from '../../../libs/kafka-log/src/testing/index.js';
import { partitionOf } from '#kernel';
import { RespClient } from '../../support/resp-client.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';

let broker: ScriptedBroker;
let node: TestNode;
let customers: ScriptedPartition[];

const put = (key: string, value: string | null): void => {
  const bytes = Buffer.from(key);
  customers[partitionOf(bytes, customers.length)].append({
    key: bytes,
    value: value === null ? null : Buffer.from(value),
  });
  broker.changed();
};
const get = (key: string, topic = 'customers'): Promise<Response> =>
  fetch(`${node.url}/v1/views/${topic}/entries/${key}`);

beforeAll(async () => {
  broker = await ScriptedBroker.start();
  customers = broker.create('customers', 3);
  broker.create('shop.orders', 1)[0].append({ key: Buffer.from('o1'), value: Buffer.from('{"total":7}') });
  for (let n = 0; n < 100; n++) put(`c${n}`, `customer ${n}`);
  const { port } = broker.address;
  const options = { kafka: `127.0.0.1:${port}`, 'kafka-topics': 'customers,shop.orders' };
  // The topics are not declared, so their queries have no index.
  node = await startTestNode({ options, onQueryWarning: () => undefined });
});
afterAll(async () => {
  await node.stop();
  await broker.close();
});

test('a key of a Kafka topic is read by REST as soon as the node is ready', async () => {
  for (const n of [0, 42, 99]) expect(await (await get(`c${n}`)).text()).toBe(`customer ${n}`);
  expect(await (await get('o1', 'shop.orders')).text()).toBe('{"total":7}');
});

test('Redis databases are the Kafka topics, followed by the view default', async () => {
  const redis = await RespClient.connect(node.redisPort);
  expect(await redis.ask(['GET', 'c42'])).toBe('customer 42');
  await redis.ask(['SELECT', '1']);
  expect(await redis.ask(['GET', 'o1'])).toBe('{"total":7}');
  await redis.ask(['SELECT', '2']);
  expect(await redis.ask(['SET', 'own', 'entry'])).toBe('OK');
  redis.close();
});

test('a read sees what was written before it', async () => {
  for (let n = 0; n < 20; n++) {
    put('changing', String(n));
    expect(await (await get('changing')).text()).toBe(String(n));
  }
  put('changing', null);
  expect((await get('changing')).status).toBe(404);
});

test('the SDK lists Kafka topics beside the cluster’s own, and tails them', async () => {
  const { topics } = await node.client.describe();
  expect(topics.map(({ name }) => name)).toEqual(['default', 'customers', 'shop.orders']);
  expect(await node.client.extent('shop.orders')).toEqual({ firstOffset: 1, lastOffset: 1 });
  const firstKey = await new Promise<string>((resolve, reject) => {
    const tail = node.client.tail('shop.orders', { from: 'earliest' }).subscribe({
      next: ({ key }) => {
        queueMicrotask(() => tail.unsubscribe());
        resolve(String(key));
      },
      error: reject,
    });
  });
  expect(firstKey).toBe('o1');
});

test('a read-only Kafka topic rejects writes, deletion and creation', async () => {
  const before = customers.map(({ end }) => end);
  const refused = { code: 'method-not-allowed' };
  const url = `${node.url}/v1/views/customers/entries/c1`;
  for (const method of ['PUT', 'DELETE']) {
    const answer = await fetch(url, { method, ...(method === 'PUT' && { body: 'x' }) });
    expect(answer.status).toBe(405);
    expect(await answer.json()).toMatchObject(refused);
  }
  await expect(node.client.deleteTopic('customers')).rejects.toMatchObject(refused);
  await expect(node.client.createTopic('customers')).rejects.toMatchObject(refused);
  expect(customers.map(({ end }) => end)).toEqual(before);
});

test('a key that a producer put in another partition is found, and its latest value wins', async () => {
  const key = Buffer.from('misplaced');
  const usual = partitionOf(key, customers.length);
  const timestamp = Date.now();
  customers[(usual + 1) % 3].append({ key, value: Buffer.from('elsewhere'), timestamp });
  broker.changed();
  await untilTrue('the key to be found', async () => (await get('misplaced')).status === 200);
  expect(await (await get('misplaced')).text()).toBe('elsewhere');
  customers[usual].append({ key, value: Buffer.from('newer'), timestamp: timestamp + 1 });
  broker.changed();
  expect(await (await get('misplaced')).text()).toBe('newer');
  const redis = await RespClient.connect(node.redisPort);
  expect(await redis.ask(['GET', 'misplaced'])).toBe('newer');
  redis.close();
});

test('a query counts a key once, by its latest value in any partition, also when it is live', async () => {
  const key = Buffer.from('moving');
  const usual = partitionOf(key, customers.length);
  const write = (partition: number, tier: string, timestamp: number) => {
    customers[partition % 3].append({ key, value: Buffer.from(JSON.stringify({ tier })), timestamp });
    broker.changed();
  };
  const totalOf = async (tier: string[]) => (await node.client.find('customers', { where: { tier } })).total;
  const totals = node.client.live(() => totalOf(['gold']))[Symbol.asyncIterator]();
  expect((await totals.next()).value).toBe(0);
  write(usual, 'gold', Date.now());
  expect((await totals.next()).value).toBe(1);
  write(usual + 1, 'silver', Date.now() + 1000);
  expect((await totals.next()).value).toBe(0);
  await totals.return!();
  expect(await totalOf(['gold', 'silver'])).toBe(1);
});

test('a topic that is deleted and recreated has only its new entries', async () => {
  const value = async (): Promise<string> => (await get('o1', 'shop.orders')).text();
  expect(await value()).toBe('{"total":7}');
  broker.create('shop.orders', 1)[0].append({ key: Buffer.from('o2'), value: Buffer.from('new') });
  expect((await get('o1', 'shop.orders')).status).not.toBe(200);
  await untilTrue('the new entries', async () => (await get('o2', 'shop.orders')).status === 200);
  expect((await get('o1', 'shop.orders')).status).toBe(404);
});
