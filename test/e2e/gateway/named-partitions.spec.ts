import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { partitionOf } from '#kernel';
import { startTestNode, type TestNode } from '../../../apps/package/src/testing.js';

let node: TestNode;
beforeAll(async () => {
  node = await startTestNode({ topics: ['seats:4', 'growing:2'] });
}, 60_000);
afterAll(() => node.stop());

const key = 'seat-1';
const own = partitionOf(Buffer.from(key), 4);
const other = (own + 1) % 4;

test('the client refuses a key in the partition of other keys, and appends nothing of that call', async () => {
  const { client } = node;
  const refusal = {
    code: 'bad-request',
    outcome: 'rejected',
    message: expect.stringMatching(`key "seat-1" belongs in partition ${own} of topic seats.*--view none`),
    details: { partition: own },
  };
  const records = [{ value: 'keyless' }, { key, value: 'a' }];
  const neighbour = client.append('seats', { value: 'of another call' }, { partition: other });
  await expect(client.append('seats', records, { partition: other })).rejects.toMatchObject(refusal);
  await expect(client.append('seats', records, { partition: other, idempotencyKey: 'i' })).rejects.toMatchObject(
    refusal,
  );
  expect(() => client.send('seats', records[1], { partition: other }, () => undefined)).toThrow('belongs in partition');
  await neighbour;
  expect((await client.fetch('seats', { partition: other, from: 1 })).records).toHaveLength(1);
  await client.append('seats', records, { partition: own });
  expect(String((await client.get('seats', key))?.value)).toBe('a');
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

test('a topic without a view takes any key in any partition', async () => {
  await node.client.createTopic('mirror', { partitions: 4, view: { kind: 'none' } });
  expect(await node.client.append('mirror', { key, value: 'a' }, { partition: other })).toMatchObject([
    { partition: other },
  ]);
});

test('a record for the partition that its key had before a split follows the key', async () => {
  const { client } = node;
  const moved = [...'abcdefghij'].find((each) => partitionOf(Buffer.from(each), 4) >= 2)!;
  const partition = partitionOf(Buffer.from(moved), 2);
  await client.alterTopic('growing', { partitions: 4 });
  expect(await client.append('growing', { key: moved, value: 'a' }, { partition })).toMatchObject([
    { partition: partition + 2 },
  ]);
  expect(String((await client.get('growing', moved))?.value)).toBe('a');
}, 30_000);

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
