import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import request from 'supertest';
import { TidelineClient, json, type RecordToAppend } from '#client';
import { LONG_DEADLINES } from '../../support/deadlines.js';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';

/** The topic has several partitions, so that a retry could go to another one. */
const TOPIC = 'wide';

let gateway: TestGateway;
let client: TidelineClient;
beforeAll(async () => {
  gateway = await startTestGateway();
  client = await TidelineClient.connect({ ...LONG_DEADLINES, addresses: [`127.0.0.1:${gateway.nativePort}`] });
});
afterAll(async () => {
  await client.close();
  await gateway.stop();
});

const bySdk = (idempotencyKey: string, records: readonly RecordToAppend[]) =>
  client.append(TOPIC, records, { idempotencyKey });
const byRest = async (idempotencyKey: string, records: readonly object[]) => {
  const answer = await request(gateway.server)
    .post(`/v1/topics/${TOPIC}/records`)
    .set('idempotency-key', idempotencyKey)
    .send({ records });
  return answer.body as unknown;
};
const recordsInLog = async (): Promise<number> => {
  const { partitions } = await gateway.log.topic(TOPIC);
  const pages = await Promise.all(
    Array.from({ length: partitions }, (_, partition) => client.fetch(TOPIC, { partition, from: 0 })),
  );
  return pages.reduce((sum, { records }) => sum + records.length, 0);
};

describe('records without a key, appended again under the same idempotency key', () => {
  test('are stored once and get the first response, through the SDK or REST', async () => {
    for (const key of ['a', 'b', 'c', 'd', 'ключ'].map((name) => `order-${encodeURIComponent(name)}`)) {
      const before = await recordsInLog();
      const first = await bySdk(key, [{ value: json({ total: 3 }) }, { value: 'text' }]);
      expect(await bySdk(key, [{ value: json({ total: 3 }) }, { value: 'text' }])).toEqual(first);
      expect(await byRest(key, [{ value: { total: 3 } }, { value: 'text' }])).toEqual(first[0]);
      expect(await recordsInLog()).toBe(before + 2);
    }
    for (const key of ['e', 'f', 'g', 'h']) {
      const before = await recordsInLog();
      const first = await byRest(key, [{ value: 'text' }]);
      expect(await bySdk(key, [{ value: 'text' }])).toEqual([first]);
      expect(await byRest(key, [{ value: 'text' }])).toEqual(first);
      expect(await recordsInLog()).toBe(before + 1);
    }
  });

  test('are a conflict if their content differs', async () => {
    const conflict = { code: 'idempotency-conflict', outcome: 'rejected' };
    await bySdk('sdk first', [{ value: 'one' }]);
    await byRest('rest first', [{ value: 'one' }]);
    const before = await recordsInLog();
    expect(await byRest('sdk first', [{ value: 'two' }])).toMatchObject(conflict);
    await expect(bySdk('rest first', [{ value: 'two' }])).rejects.toMatchObject(conflict);
    expect(await recordsInLog()).toBe(before);
  });
});

test('records of several partitions under one idempotency key are stored once', async () => {
  const keys = Array.from({ length: 12 }, (_, n) => `key-${n}`);
  const before = await recordsInLog();
  const first = await bySdk('many', [{ value: 'none' }, ...keys.map((key) => ({ key, value: key }))]);
  expect(first.length).toBeGreaterThan(1);
  expect(await byRest('many', [{ value: 'none' }, ...keys.map((key) => ({ key, value: key }))])).toMatchObject({
    partitions: first,
  });
  expect(await recordsInLog()).toBe(before + 13);
});

test('the SDK and REST fetch the same offsets from offset 0', async () => {
  const { records, nextOffset } = await client.fetch(TOPIC, { from: 0, partition: 1 });
  expect(records.length).toBeGreaterThan(0);
  const answer = await request(gateway.server).get(`/v1/topics/${TOPIC}/records?partition=1&from=0`).expect(200);
  const { records: byRest } = answer.body as { records: { offset: number }[] };
  expect(records.map(({ offset }) => offset)).toEqual(byRest.map(({ offset }) => offset));
  expect(nextOffset).toBe(records.at(-1)!.offset + 1);
});
