import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { partitionOf } from '#kernel';
import { ScriptedBroker, type ScriptedPartition } from '../../../libs/kafka-log/src/testing/index.js';
import { RespClient } from '../../support/resp-client.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';

const KEYS = [...'abcdefgh'];
const HOUR_MS = 3_600_000;
const retention = { 'cleanup.policy': 'delete', 'retention.ms': String(HOUR_MS) };

let directory: string;
let broker: ScriptedBroker;
let node: TestNode;
let rows: ScriptedPartition[];
let changes: ScriptedPartition;
let prices: ScriptedPartition;

const record = (key: string | null, value: string | null, ageMs = 0) => ({
  key: key === null ? null : Buffer.from(key),
  value: value === null ? null : Buffer.from(value),
  timestamp: Date.now() - ageMs,
});
const change = (op: string, after: object | null): string => JSON.stringify({ before: null, after, source: {}, op });
const usual = (key: string): ScriptedPartition => rows[partitionOf(Buffer.from(key), 4)];
const unusual = (key: string): ScriptedPartition => rows[(partitionOf(Buffer.from(key), 4) + 1) % 4];
const ask = (path: string, init?: RequestInit): Promise<Response> => fetch(`${node.url}/v1/views/${path}`, init);
/** Returns the entry's value, or else the status. */
const get = async (view: string, key: string): Promise<string | number> => {
  const answer = await ask(`${view}/entries/${key}`);
  return answer.ok ? answer.text() : answer.status;
};
const start = async (): Promise<void> => {
  const topics = [...broker.topics.keys()].join();
  const options = { kafka: `127.0.0.1:${broker.address.port}`, 'kafka-topics': topics, 'kafka-write': 'true' };
  node = await startTestNode({
    options: { ...options, 'data-dir': directory, 'catalog-url': `sqlite:${join(directory, 'catalog.db')}` },
  });
};

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'tideline-test-'));
  broker = await ScriptedBroker.start();
  rows = broker.create('rows', 4);
  for (const key of [...KEYS, 'moved', 'gone', 'written']) unusual(key).append(record(key, 'old', 60_000));
  usual('moved').append(record('moved', 'new'));
  usual('gone').append(record('gone', null));
  [changes] = broker.create('changes', 1);
  [prices] = broker.create('prices', 1);
  broker.create('events', 1, retention)[0].append(record('early', 'v', 2 * HOUR_MS));
  broker.create('untimed', 1, retention)[0].append({ ...record('k', 'v'), timestamp: -1 });
  await start();
});
afterAll(async () => {
  await node.stop();
  await broker.close();
  rmSync(directory, { recursive: true });
});

test('every read finds a key where its producer has put it, and its latest record wins', async () => {
  const redis = await RespClient.connect(node.redisPort);
  expect(await redis.ask(['MGET', ...KEYS, 'moved', 'gone'])).toEqual([...KEYS.map(() => 'old'), 'new', null]);
  expect(((await redis.ask(['KEYS', '*'])) as string[]).sort()).toEqual([...KEYS, 'moved', 'written']);
  redis.close();
  const { entries } = (await (await ask('rows/entries')).json()) as { entries: { key: string }[] };
  expect(entries.map(({ key }) => key)).toEqual([...KEYS, 'moved', 'written']);
  expect(await (await ask('rows/entries/a/history')).json()).toMatchObject({ versions: [{}] });
});

test('a record without a timestamp does not expire at once, and the status names its topic', async () => {
  expect(await get('untimed', 'k')).toBe('v');
  await untilTrue('the problem', async () =>
    /kafka-no-timestamps.*topic untimed has/.test(await (await fetch(`${node.url}/v1/cluster`)).text()),
  );
});

test('a write goes to the partition that has its key', async () => {
  const { end } = unusual('written');
  const redis = await RespClient.connect(node.redisPort);
  expect(await Promise.all([redis.ask(['SET', 'written', 'new']), redis.ask(['GET', 'written'])])).toEqual([
    'OK',
    'new',
  ]);
  redis.close();
  expect((await ask('rows/entries/written', { method: 'DELETE' })).status).toBe(200);
  expect(unusual('written').end).toBe(end + 2);
  expect(await get('rows', 'written')).toBe(404);
});

test('changes of Debezium keep unchanged large columns and apply TRUNCATE, and their topic takes no plain write', async () => {
  const body = '__debezium_unavailable_value';
  changes.append(
    record('{"id":0}', change('c', {})),
    record(null, change('t', null)),
    record('{"id":2}', change('c', {})),
  );
  changes.append(
    record('{"id":1}', change('c', { n: 1, body: 'long' })),
    record('{"id":1}', change('u', { n: 2, body })),
  );
  broker.changed();
  expect([await get('changes', '0'), await get('changes', '1')]).toEqual([404, '{"n":2,"body":"long"}']);
  expect((await ask('changes/entries/1', { method: 'PUT', body: 'x' })).status).toBe(405);
});

test('after an unclean election the view is what the new log has, also if that has passed the old end', async () => {
  prices.append(record('price', 'first'));
  prices.append(record('price', 'lost'), record('lost', 'v'));
  broker.changed();
  expect(await get('prices', 'price')).toBe('lost');
  prices.electUncleanly(1);
  prices.append(record('new', 'v'), record('price', 'second'), record('last', 'v'));
  broker.changed();
  await untilTrue('the new log', async () => (await get('prices', 'last')) === 'v');
  expect(await Promise.all(['price', 'lost', 'new'].map((key) => get('prices', key)))).toEqual(['second', 404, 'v']);
});

test('after an unclean election on a quiet topic, no read gets the lost value or waits for its offset', async () => {
  const { end } = prices;
  prices.append(record('price', 'lost'), record('lost', 'v'));
  broker.changed();
  expect(await get('prices', 'price')).toBe('lost');
  prices.electUncleanly(end);
  expect(['second', 503]).toContain(await get('prices', 'price'));
  await untilTrue('the rebuilt view', async () => (await get('prices', 'price')) === 'second');
});

test('a start from snapshots knows all that, and sees an election and a new retention that came meanwhile', async () => {
  expect(await get('events', 'early')).toBe(404);
  for (const view of broker.topics.keys())
    expect((await ask(`${view}/snapshots`, { method: 'POST' })).status).toBe(201);
  await node.stop();
  // Only the snapshots have these records from now on.
  for (const partition of [...rows, changes]) partition.logStart = partition.end;
  changes.append(record('{"id":2}', null));
  prices.electUncleanly(1);
  prices.append(...KEYS.map((key) => record(key, 'third')));
  retention['cleanup.policy'] = 'compact';
  await start();
  expect(await Promise.all(['a', 'moved', 'gone'].map((key) => get('rows', key)))).toEqual(['old', 'new', 404]);
  expect([await get('changes', '1'), await get('changes', '2')]).toEqual(['{"n":2,"body":"long"}', 404]);
  expect([await get('prices', 'price'), await get('prices', 'a')]).toEqual(['first', 'third']);
  expect(await get('events', 'early')).toBe('v');
});
