import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { hiddenKey, partitionOf } from '#kernel';
import { Apply, View, count, events, table } from '#views';
import { RespClient } from '../../support/resp-client.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';
import { RawKafka } from '../kafka/raw-kafka.js';
import { TopicRequests, record } from '../kafka/requests.js';
import { callRest, keysOf } from '../repartition/split-node.js';

const KEYS = ['a', 'b', 'c'];

@View({ topic: 'default', name: 'seen', version: 1 })
class Seen {
  @Apply()
  any(): boolean {
    return true;
  }
}
const rows = table('default').aggregate({ rows: count() }).view({ name: 'rows', version: 1 });
const writes = events('default').aggregate({ writes: count() }).view({ name: 'writes', version: 1 });

let node: TestNode;
let kafka: RawKafka;
let redis: RespClient;
beforeAll(async () => {
  node = await startTestNode({ views: [Seen, rows, writes] });
  [kafka, redis] = await Promise.all([RawKafka.connect(node.kafkaPort), RespClient.connect(node.redisPort)]);
});
afterAll(async () => {
  kafka.close();
  redis.close();
  await node.stop();
});

const positionOf = (key: string): Buffer => hiddenKey('position', Buffer.from(key));
const receiptsOf = (key: string): Buffer => hiddenKey('receipts', Buffer.from(key));

/** Writes an entry between a hidden value and a hidden sorted set that lives for five minutes. */
const write = (topic: string, key: string) =>
  node.client.transaction(topic, {
    conditions: [{ key: positionOf(key), ifAbsent: true }],
    commands: [
      { key: positionOf(key), value: '7' },
      { key, value: '1' },
      { key: receiptsOf(key), op: { name: 'zadd', args: [1, 'call'] } },
      { key: receiptsOf(key), op: { name: 'expire', args: [300_000] } },
    ],
  });

const keysIn = (items: readonly { readonly key: unknown }[]): string[] => items.map(({ key }) => String(key));
const scanned = async (view: string): Promise<string[]> => keysIn((await node.client.scan(view)).entries);
const counted = async (view: string): Promise<number> => (await callRest(node, 'GET', `/views/${view}`)).body.entries;

const fetchedByKafka = async (topic: string): Promise<string[]> => {
  const requests = new TopicRequests(kafka, topic);
  const end = await requests.offsetAt(-1);
  const keys: string[] = [];
  for (let from = await requests.offsetAt(-2); from < end;) {
    const { records, batches } = await requests.read(from);
    keys.push(...keysIn(records));
    from = batches.at(-1)!.lastOffset + 1;
  }
  return keys;
};

test('no reader sees a hidden key, unless it names the key', async () => {
  const { client } = node;
  const watched: string[] = [];
  let isLive = false;
  const watch = client.watch('default').subscribe((event) => {
    isLive ||= event.type === 'live';
    if (event.type === 'put') watched.push(String(event.entry.key));
  });
  await untilTrue('the watch to be live', async () => isLive);
  // The order of the keys exists before some of the writes.
  await write('default', 'a');
  await scanned('default');
  for (const key of KEYS.slice(1)) await write('default', key);

  const consumed: string[] = [];
  const stop = new AbortController();
  const consuming = client.consume('default', { group: 'g', signal: stop.signal }, ({ key }) =>
    consumed.push(String(key)),
  );
  await node.caughtUp('g');
  stop.abort();
  await consuming;
  await untilTrue('the last change', async () => watched.includes('c'));
  watch.unsubscribe();

  const restKeys = async (path: string) =>
    keysIn((await callRest(node, 'GET', `/topics/default/${path}`)).body.records);
  const readers = {
    consumed,
    watched,
    fetched: keysIn((await client.fetch('default', { from: 1 })).records),
    rest: await restKeys('records?from=earliest'),
    effects: await restKeys('records?from=earliest&effects=true'),
    search: (await restKeys('search')).reverse(),
    kafka: await fetchedByKafka('default'),
    scan: await scanned('default'),
    projection: await scanned('seen'),
    redisKeys: ((await redis.ask(['KEYS', '*'])) as string[]).toSorted(),
    redisScan: ((await redis.ask(['SCAN', '0', 'COUNT', '1000'])) as string[][])[1].toSorted(),
  };
  expect(readers).toEqual(Object.fromEntries(Object.keys(readers).map((name) => [name, KEYS])));
  expect([await counted('default'), await redis.ask(['DBSIZE'])]).toEqual([3, 3]);
  expect(await client.view('rows').get('all')).toEqual({ rows: 3 });
  expect(await client.view('writes').get('all')).toEqual({ writes: 3 });
  expect((await callRest(node, 'GET', '/groups/g')).body.lag).toBe(0);
  const exported = await (await fetch(`${node.url}/v1/views/default/export`)).text();
  expect([exported.includes('default'), exported.includes('\0tideline:')]).toEqual([true, false]);

  expect((await client.get('default', positionOf('a')))?.text()).toBe('7');
  expect(await client.command('default', receiptsOf('a'), 'zcard', [])).toMatchObject({ result: 1 });
  await expect(write('default', 'a')).rejects.toMatchObject({ code: 'condition-failed' });
});

test('every door refuses a hidden key outside a transaction with conditions', async () => {
  const { client } = node;
  const key = positionOf('x');
  const reason = 'written only in a transaction with conditions';
  await expect(client.set('default', key, '1', { ifAbsent: true })).rejects.toThrow(reason);
  await expect(client.transaction('default', { commands: [{ key, value: '1' }] })).rejects.toThrow(reason);
  const records = [{ key: key.toString(), value: 1 }];
  expect(JSON.stringify((await callRest(node, 'POST', '/topics/default/records', { records })).body)).toContain(reason);
  expect(String(await redis.ask(['SET', key, '1']))).toContain(reason);
  expect((await new TopicRequests(kafka, 'default').send(record('1', { key }))).errorCode).not.toBe(0);
  expect(await client.get('default', key)).toBeNull();
});

test('hidden entries end only by their own TTL, and reach neither the archive nor the topic of expiredTo', async () => {
  const { client } = node;
  await client.createTopic('gone');
  const limits = {
    ttl: { defaultTtlMs: 60_000, archive: true },
    idle: { maxIdleMs: 60_000 },
    small: { maxEntries: 2, defaultTtlMs: 60_000 },
  };
  for (const [name, view] of Object.entries(limits)) {
    await client.createTopic(name, { view, expiredTo: 'gone' });
    for (const key of KEYS) await write(name, key);
  }
  expect(await scanned('small')).toEqual(['b', 'c']);
  await node.advance('10m');
  for (const name of Object.keys(limits)) {
    expect([name, (await client.get(name, positionOf('a')))?.text()]).toEqual([name, '7']);
    expect([name, await client.get(name, receiptsOf('a')), await counted(name)]).toEqual([name, null, 0]);
  }
  const { records } = await client.fetch('gone', { from: 1 });
  expect(keysIn(records).toSorted()).toEqual([...KEYS, ...KEYS, ...KEYS].toSorted());
  const archived: string[] = [];
  for await (const { key } of client.archive('ttl')) archived.push(String(key));
  expect(archived.toSorted()).toEqual(KEYS);
});

test('the readers of a compacted topic get no hidden keys from its view', async () => {
  await TopicRequests.create(kafka, 'compacted', { 'cleanup.policy': 'compact' });
  for (const key of KEYS) await write('compacted', key);
  await node.client.set('compacted', 'a', '2');
  const conditions = [{ key: 'b', ifPresent: true }];
  await node.client.transaction('compacted', { conditions, commands: [{ key: positionOf('b'), value: null }] });
  await node.advance('12h');
  await node.client.set('compacted', 'd', '1');
  expect(await fetchedByKafka('compacted')).toEqual(['b', 'c', 'a', 'd']);
});

test('hidden entries follow their owners through a split, and stay uncounted', async () => {
  const { client } = node;
  const keys = keysOf(20);
  await client.createTopic('growing');
  await Promise.all(keys.map((key) => write('growing', key)));
  await client.alterTopic('growing', { partitions: 4 });
  for (const key of keys) {
    const conditions = [{ key: receiptsOf(key), ifPresent: true }];
    const { partition } = await client.transaction('growing', { conditions, commands: [{ key, value: '2' }] });
    expect(partition).toBe(partitionOf(Buffer.from(key), 4));
  }
  expect([await scanned('growing'), await counted('growing')]).toEqual([keys.toSorted(), keys.length]);
});
