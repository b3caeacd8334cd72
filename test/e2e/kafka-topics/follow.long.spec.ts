import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { z } from 'zod';
import { TidelineClient } from '#client';
import { count, events, fold, table, topic } from '#views';
import { ScriptedBroker, ScriptedPartition } from '../../../libs/kafka-log/src/testing/index.js';
import { RespClient } from '../../support/resp-client.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';

const customers = topic('customers', { value: z.any(), partitions: 2 });
const rows = topic('rows', { value: z.object({ id: z.number(), text: z.string(), n: z.number() }) });
const clicks = topic('clicks', { events: { click: z.number() } });
const own = topic('own', { value: z.any() });
const unique = topic('unique', { events: { click: z.number() } });
const firsts = events(clicks).deduplicate(60_000).to(unique, { name: 'firsts', version: 1 });
const total = firsts.aggregate({ n: count() }).view({ name: 'total', version: 1 });
const sizes = table(rows)
  .groupBy(({ text }) => ({ text }))
  .aggregate({ n: count() })
  .view({ name: 'sizes', version: 1 });

let broker: ScriptedBroker;
let node: TestNode;
beforeAll(async () => {
  broker = await ScriptedBroker.start();
  for (const name of ['customers', 'rows', 'clicks']) broker.create(name, 3);
  const options = {
    kafka: `127.0.0.1:${broker.address.port}`,
    'kafka-follow': 'customers,rows,clicks',
    'kafka-write': 'true',
    'resp-databases': 'customers',
  };
  node = await startTestNode({ views: [customers, own, firsts, total, sizes], options });
});
afterAll(async () => {
  await node.stop();
  await broker.close();
});

const produce = (name: string, partition: number, key: string | null, value: unknown, timestamp = Date.now()) => {
  const record = { key: key === null ? null : Buffer.from(key), value: Buffer.from(JSON.stringify(value)), timestamp };
  broker.topics.get(name)!.partitions[partition].append(record);
  broker.changed();
};
const read = async (view: string, key: string) => {
  const answer = await fetch(`${node.url}/v1/views/${view}/entries/${key}`);
  return answer.status === 404 ? null : answer.json();
};
const recordsIn = (name: string) => broker.topics.get(name)!.partitions.reduce((sum, { end }) => sum + end, 0);

test('a default read has a record of any partition at once, also of one that was just added', async () => {
  const { partitions } = broker.topics.get('customers')!;
  for (const partition of [0, 1, 2, 3]) {
    partitions[partition] ??= new ScriptedPartition();
    produce('customers', partition, 'ann', partition);
    expect(await read('customers', 'ann')).toBe(partition);
  }
});

test('a default read behind a stream with states has the record, and one that does not fit is skipped', async () => {
  for (const [i, key] of ['a', 'b', 'c'].entries()) {
    produce('clicks', i, key, 1);
    produce('clicks', i, key, 2);
    produce('clicks', i, 'misfit', 'no number');
    expect(await read('total', 'all')).toMatchObject({ n: i + 1 });
  }
});

test('the latest value of a key wins that a producer spreads over all partitions', async () => {
  const from = Date.now() - 1_000;
  for (let i = 0; i < 500; i++) produce('customers', i % 3, 'busy', i, from + i);
  expect(await read('customers', 'busy')).toBe(499);
});

test('plain writes of each door go through Kafka, and are answered with offsets of the topic', async () => {
  const { client } = node;
  const before = recordsIn('customers');
  const { partition, offset } = await client.set('customers', 'bob', '1');
  const { records } = await client.fetch('customers', { partition, from: offset });
  expect(records[0]).toMatchObject({ offset, key: Buffer.from('bob') });
  const keys = Array.from({ length: 20 }, (_, i) => `k${i}`);
  await Promise.all(keys.map((key) => client.set('customers', key, '2')));
  const redis = await RespClient.connect(node.redisPort);
  expect(await redis.ask(['SET', 'cy', '3'])).toBe('OK');
  expect(await redis.ask(['MGET', 'cy', ...keys])).toEqual(['3', ...keys.map(() => '2')]);
  redis.close();
  expect((await fetch(`${node.url}/v1/views/customers/entries/bob?acks=applied`, { method: 'DELETE' })).ok).toBe(true);
  expect(await read('customers', 'bob')).toBeNull();
  expect(recordsIn('customers')).toBe(before + 23);
});

test("concurrent batches that Kafka's partitions divide are all answered", async () => {
  const before = recordsIn('customers');
  const addresses = [node.address];
  const clients = await Promise.all([1, 2, 3, 4].map(() => TidelineClient.connect({ addresses })));
  const records = Array.from({ length: 20 }, (_, i) => ({ key: `divided-${i}`, value: '1' }));
  for (let round = 0; round < 5; round++)
    await Promise.all(clients.map((client) => client.append('customers', records)));
  await Promise.all(clients.map((client) => client.close()));
  expect(recordsIn('customers')).toBe(before + 400);
});

test('conditions, commands, TTLs, scripts and transactions are refused, and a transaction can read the topic', async () => {
  const before = recordsIn('customers');
  const put = async (query: string, headers = {}) =>
    (await fetch(`${node.url}/v1/views/customers/entries/di${query}`, { method: 'PUT', body: '1', headers })).status;
  expect([
    await put('?ttl=1s'),
    await put('', { 'if-none-match': '*' }),
    await put('', { 'idempotency-key': 'k' }),
  ]).toEqual([405, 405, 405]);
  const redis = await RespClient.connect(node.redisPort);
  expect(String(await redis.ask(['EVAL', "redis.call('SET', KEYS[1], 1)", '1', 'di']).catch(String))).toContain(
    'Kafka',
  );
  redis.close();
  await expect(node.client.transaction(async (tx) => tx.set(customers, 'di', 1))).rejects.toThrow('follows Kafka');
  await expect(node.client.topic(customers).update('di', () => 1)).rejects.toThrow('Kafka');
  await node.client.transaction(async (tx) => tx.set(own, 'copy', await tx.get(customers, 'ann')));
  expect([await read('own', 'copy'), await read('customers', 'di'), recordsIn('customers')]).toEqual([3, null, before]);
});

test("Debezium's large columns are filled in, its truncation clears every partition, and its topic takes no writes", async () => {
  const change = (op: string, after: { id: number; text: string; n: number } | null) =>
    produce('rows', (after?.id ?? 0) % 3, after && `{"id":${after.id}}`, { before: null, after, source: {}, op });
  const text = '__debezium_unavailable_value';
  for (let id = 0; id < 9; id++) change('c', { id, text: 'long', n: 0 });
  change('u', { id: 1, text, n: 1 });
  expect(await read('rows', '1')).toEqual({ id: 1, text: 'long', n: 1 });
  change('u', { id: 2, text, n: 1 });
  expect(await read('sizes', 'long')).toMatchObject({ n: 9 });
  change('t', null);
  change('c', { id: 3, text: 'long', n: 0 });
  expect(await read('sizes', 'long')).toMatchObject({ n: 1 });
  await expect(node.client.topic(rows).set('1', { id: 1, text: '', n: 0 })).rejects.toThrow('Kafka Connect');
});

test('a topic that was read directly is followed only with a stated start, since its totals begin anew', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'tideline-follow-'));
  const sum = fold(clicks, { name: 'sum', version: 1, initial: 0, on: { click: (all, n) => all + n } });
  const within = async (options: object, use: (url: string) => Promise<void>) => {
    const other = await startTestNode({
      views: [sum],
      options: { kafka: `127.0.0.1:${broker.address.port}`, 'data-dir': dataDir, ...options },
    });
    await use(other.url).finally(() => other.stop());
  };
  const expectSum = async (url: string) =>
    expect(await (await fetch(`${url}/v1/views/sum/entries/z`)).text()).toBe('5');
  produce('clicks', 0, 'z', 5);
  await within({ 'kafka-topics': 'clicks' }, async (url) => {
    await expectSum(url);
    await fetch(`${url}/v1/views/sum/snapshots`, { method: 'POST' });
  });
  await expect(within({ 'kafka-follow': 'clicks' }, expectSum)).rejects.toThrow('name it as clicks:earliest');
  await within({ 'kafka-follow': 'clicks:earliest' }, expectSum);
  rmSync(dataDir, { recursive: true });
});
