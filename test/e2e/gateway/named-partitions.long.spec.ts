import { afterAll, beforeAll, expect, test } from '@jest/globals';
import kafkajs from 'kafkajs';
import { z } from 'zod';
import { partitionOf } from '#kernel';
import { topic } from '#views';
import { startTestNode, type TestNode } from '../../support/test-node.js';

let node: TestNode;
beforeAll(async () => {
  const value = z.int();
  const views = [
    topic('seats', { value, partitions: 4 }),
    topic('growing', { value, partitions: 2 }),
    topic('folded', { value, partitions: 4, view: { kind: 'none' } }),
    topic('mirror', { value, partitions: 4, check: 'client' }),
  ];
  node = await startTestNode({ topics: ['plain:4'], views });
});
afterAll(() => node.stop());

const key = 'seat-1';
const own = partitionOf(Buffer.from(key), 4);
const other = (own + 1) % 4;

test('a declared topic refuses a key in the partition of other keys, and appends nothing of that call', async () => {
  const { client } = node;
  const refusal = {
    code: 'invalid-value',
    outcome: 'rejected',
    message: expect.stringContaining(`topic seats, key "seat-1": the key belongs in partition ${own}`),
  };
  const native = [...'abcdefghij'].find((each) => partitionOf(Buffer.from(each), 4) === other)!;
  const records = [{ key, value: '1' }];
  const neighbour = client.set('seats', native, '2');
  await expect(client.append('seats', records, { partition: other })).rejects.toMatchObject(refusal);
  await expect(client.append('seats', records, { partition: other, idempotencyKey: 'i' })).rejects.toMatchObject(
    refusal,
  );
  await neighbour;
  expect((await client.fetch('seats', { partition: other, from: 1 })).records).toHaveLength(1);
  await client.append('seats', records, { partition: own });
  expect(String((await client.get('seats', key))?.value)).toBe('1');
});

test('a declared topic refuses such a key from a Kafka producer too, and also if it has no map view', async () => {
  await expect(node.client.append('folded', { key, value: '1' }, { partition: other })).rejects.toThrow('belongs in');
  const kafka = new kafkajs.Kafka({ brokers: [`127.0.0.1:${node.kafkaPort}`], logLevel: kafkajs.logLevel.NOTHING });
  const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner });
  const send = (partition: number) => producer.send({ topic: 'folded', messages: [{ key, value: '1', partition }] });
  await producer.connect();
  try {
    await expect(send(other)).rejects.toMatchObject({ type: 'INVALID_RECORD' });
    expect(await send(own)).toMatchObject([{ partition: own, errorCode: 0 }]);
  } finally {
    await producer.disconnect();
  }
  expect((await node.client.fetch('folded', { partition: other, from: 1 })).records).toEqual([]);
});

test('REST takes no partition for an append', async () => {
  const post = async (query: string, record: object): Promise<number> => {
    const init = { method: 'POST', headers: { 'content-type': 'application/json' } };
    const body = JSON.stringify({ records: [record] });
    return (await fetch(`${node.url}/v1/topics/seats/records${query}`, { ...init, body })).status;
  };
  expect(await post(`?partition=${other}`, { key, value: 'b' })).toBe(400);
  expect(await post('', { key, value: 'b', partition: other })).toBe(400);
});

test.each(['plain', 'mirror'])(
  'a topic that is undeclared or unchecked takes any key in any partition: %s',
  async (name) => {
    await node.client.append(name, { key, value: '1' }, { partition: other });
    const { records } = await node.client.fetch(name, { partition: other, from: 1 });
    expect(records.map((record) => String(record.key))).toEqual([key]);
  },
);

test('a record for the partition that its key had before a split follows the key', async () => {
  const { client } = node;
  const moved = [...'abcdefghij'].find((each) => partitionOf(Buffer.from(each), 4) >= 2)!;
  const partition = partitionOf(Buffer.from(moved), 2);
  await client.alterTopic('growing', { partitions: 4 });
  expect(await client.append('growing', { key: moved, value: '1' }, { partition })).toMatchObject([
    { partition: partition + 2 },
  ]);
  expect(String((await client.get('growing', moved))?.value)).toBe('1');
  await client.append('growing', { key: moved, value: '2' }, { partition: 3 - partition });
  expect(String((await client.get('growing', moved))?.value)).toBe('2');
});

test('alterTopic takes a retention with one limit, which replaces the whole old one', async () => {
  const { client } = node;
  await client.createTopic('kept', { retention: { bytes: 1_000_000 } });
  expect((await client.alterTopic('kept', { retention: { ms: 60_000 } })).retention).toEqual({
    ms: 60_000,
    bytes: null,
  });
  expect((await client.alterTopic('kept', { retention: { bytes: 5000 } })).retention).toEqual({
    ms: null,
    bytes: 5000,
  });
  await expect(client.alterTopic('kept', { retention: { ms: 0 } })).rejects.toThrow('a whole number from 1');
});
