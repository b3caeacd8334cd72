import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { EARLIEST, LATEST } from '#kafka';
import { Apply, View, count, events, sum, table, type ViewEvent } from '#views';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';
import { RawKafka } from '../kafka/raw-kafka.js';
import { TopicRequests } from '../kafka/requests.js';
import { callRest, keysOf, placeOf } from '../repartition/split-node.js';
import { JsonProducer } from './json-producer.js';

@View<number>({ topic: 'orders', name: 'sums', version: 1 })
class Sums {
  @Apply()
  add(state: number | null, { bytes }: ViewEvent): number {
    return (state ?? 0) + Number(bytes);
  }
}

@View<number>({ topic: 'orders', name: 'newer', version: 1, from: 'latest' })
class Newer extends Sums {
  @Apply()
  override add(state: number | null, event: ViewEvent): number {
    return super.add(state, event);
  }
}

const all = { rows: count(), cents: sum((cents: number) => cents) };
const copied = events<number>('orders').to('copies', { name: 'copied', version: 1 });
const clicks = events<number>('clicks');
const VIEWS = [
  Sums,
  table<number>('orders').aggregate(all).view({ name: 'stock', version: 1, publishTo: 'stocks' }),
  events<number>('orders').aggregate(all).view({ name: 'flow', version: 1 }),
  copied.aggregate(all).view({ name: 'downstream', version: 1 }),
  table<number>('carts').aggregate(all).view({ name: 'carted', version: 1 }),
  clicks.sessions(10_000, { clicks: count() }).to('visits', { name: 'visits', version: 1 }),
  clicks.finalWindows({ sizeMs: 10_000 }, { clicks: count() }).to('windows', { name: 'windows', version: 1 }),
  clicks
    .filter((n) => n === 1)
    .joinWithin(
      clicks.filter((n) => n === 2),
      10_000,
      (a, b) => a + b,
    )
    .to('pairs', { name: 'pairs', version: 1 }),
  events<string>('asks')
    .lookup(
      table<number>('prices'),
      (item) => item,
      (_item, price) => price,
    )
    .to('answers', { name: 'priced', version: 1 }),
];
const TOPICS = [
  'orders',
  'copies',
  'stocks',
  'abandoned',
  'clicks',
  'visits',
  'windows',
  'pairs',
  'asks',
  'prices',
  'answers',
];

const folder = mkdtempSync(join(tmpdir(), 'tideline-transactions-'));
let node: TestNode;
let ann: JsonProducer;
const start = async (...more: unknown[]): Promise<void> => {
  const options = { 'data-dir': folder, 'catalog-url': `sqlite:${join(folder, 'catalog.sqlite')}` };
  node = await startTestNode({ topics: [...TOPICS, 'carts'], views: [...VIEWS, ...more], options });
};
beforeAll(async () => {
  await start();
  ann = await JsonProducer.start(node.kafkaPort, 'ann');
});
afterAll(async () => {
  ann.close();
  await node.stop();
  rmSync(folder, { recursive: true });
});

const restart = async (...more: unknown[]): Promise<void> => {
  await node.stop();
  await start(...more);
  await ann.reconnect(node.kafkaPort);
};
const get = async (view: string, key: string, query = ''): Promise<unknown> => {
  const { status, body } = await callRest(node, 'GET', `/views/${view}/entries/${key}?${query}`);
  return status === 200 ? body : body.code;
};
const recordsOf = async (topic: string, partition = 0): Promise<[string, unknown][]> => {
  const { records } = await node.client.fetch(topic, { partition, from: 0 });
  return records.map(({ key, value }) => [String(key), value && JSON.parse(String(value))]);
};
/** Returns the contents of the views of `orders`: the map, the projection, and the derived views of its table, its events and its stream. */
const shown = (query = ''): Promise<unknown[]> =>
  Promise.all([
    ...['orders', 'sums'].map((view) => get(view, 'a', query)),
    ...['stock', 'flow', 'downstream'].map((view) => get(view, 'all', query)),
  ]);
/** Returns the contents that the views should have after these values were written to the key `a`. */
const after = (...values: number[]): unknown[] => {
  const flow = { rows: values.length, cents: values.reduce((a, b) => a + b) };
  return [values.at(-1), flow.cents, { rows: 1, cents: values.at(-1) }, flow, flow];
};
const WAITING = Array<string>(5).fill('transaction-open');

test('projections, derived views, streams, publishTo and history get only committed records', async () => {
  await node.client.set('orders', 'a', '1');
  const aborted = await ann.send('orders', { a: 1000, b: 1000 });
  expect(await shown()).toEqual(after(1));
  await ann.abort();
  await ann.send('orders', { a: 2 });
  expect(await shown()).toEqual(after(1));
  await ann.commit();
  expect(await shown()).toEqual(after(1, 2));
  await node.drained();
  expect(await recordsOf('copies')).toEqual([
    ['a', 1],
    ['a', 2],
  ]);
  const published = (await recordsOf('stocks')).map(([, row]) => JSON.stringify(row));
  expect([published.at(-1), published.join().includes('000')]).toEqual(['{"rows":1,"cents":2}', false]);
  expect((await callRest(node, 'GET', '/views/orders/entries/a/history')).body.versions).toHaveLength(2);
  expect(await get('orders', 'a', `at=${aborted}`)).toBe(1);
});

test('a node gets ready from its snapshots while a write lies behind an open transaction, which all views name', async () => {
  const first = await ann.send('orders', { a: 4 });
  await node.client.set('orders', 'a', '8');
  expect(await shown('timeoutMs=1000')).toEqual(WAITING);
  for (const view of ['orders', 'sums']) {
    await callRest(node, 'POST', `/views/${view}/snapshots`);
    expect((await callRest(node, 'GET', `/views/${view}/snapshots`)).body.snapshots[0]).toMatchObject({
      offset: first - 1,
    });
  }
  await restart();
  await untilTrue('the derived views', async () => !(await shown('consistency=stale')).includes('not-ready'), 5_000);
  expect(await shown('consistency=stale')).toEqual(after(1, 2));
  expect(await shown('timeoutMs=1000')).toEqual(WAITING);
  await ann.commit();
  expect(await shown()).toEqual(after(1, 2, 4, 8));
});

test('a node gets ready with a new projection, which begins behind an open transaction', async () => {
  await ann.send('orders', { a: 16 });
  await restart(Newer);
  expect([await shown(), await get('newer', 'a', 'timeoutMs=200')]).toEqual([after(1, 2, 4, 8), 'transaction-open']);
  await ann.commit();
  await node.client.set('orders', 'a', '32');
  await untilTrue('the new projection', async () => (await get('newer', 'a')) === 32);
  expect(await shown()).toEqual(after(1, 2, 4, 8, 16, 32));
});

test('reads see an expiry on time, and its record waits for the transaction, which may replace the entry', async () => {
  const { client } = node;
  await client.alterTopic('carts', { expiredTo: 'abandoned' });
  for (const key of ['left', 'renewed']) await client.set('carts', key, '1', { ttlMs: 5_000 });
  await ann.send('carts', { renewed: 2 });
  const carts = (): Promise<unknown[]> =>
    Promise.all([get('carts', 'left'), get('carts', 'renewed'), get('carted', 'all')]);
  expect(await carts()).toEqual([1, 1, { rows: 2, cents: 2 }]);
  await node.advance('6s');
  expect([await carts(), await recordsOf('abandoned')]).toEqual([
    ['unknown-entry', 'unknown-entry', 'unknown-entry'],
    [],
  ]);
  await ann.commit();
  expect(await carts()).toEqual(['unknown-entry', 2, { rows: 1, cents: 2 }]);
  await node.advance('2s');
  expect(await recordsOf('abandoned')).toEqual([['left', 1]]);
});

test('the timers of sessions, windows and joins wait for an open transaction, so its events are not late', async () => {
  await node.client.append('clicks', [{ key: 'k', value: '1', timestamp: 1_700_000_000_000 }]);
  await ann.send('clicks', { k: 2 });
  await ann.abort();
  await ann.send('clicks', { k: 2 });
  const sent = (): Promise<unknown[]> => Promise.all(['visits', 'windows', 'pairs'].map((topic) => recordsOf(topic)));
  await node.advance('30s');
  expect(await sent()).toEqual([[], [], []]);
  await ann.commit();
  await node.advance('2s');
  expect(await sent()).toMatchObject([[['k', { clicks: 2 }]], [['k', { clicks: 2 }]], [['k', 3]]]);
});

test('a lookup passes an open transaction in its table, and waits for a write behind it', async () => {
  const { client } = node;
  const ask = (key: string): Promise<unknown> => client.append('asks', [{ key, value: '"tea"' }]);
  await client.set('prices', 'tea', '1');
  await ann.send('prices', { tea: 2 });
  await ask('first');
  await node.drained();
  await client.set('prices', 'tea', '3');
  await ask('second');
  await ann.abort();
  await node.drained();
  expect(await recordsOf('answers')).toEqual([
    ['first', 1],
    ['second', 3],
  ]);
});

test('a compacted topic keeps what an aborted transaction would have replaced', async () => {
  const { client } = node;
  await client.createTopic('kept', { compact: true, retention: { ms: 1000 } });
  await ann.send('kept', { a: 0 });
  await ann.send('kept', { a: 1, b: 1 });
  await ann.commit();
  await ann.send('kept', { a: null, b: 2 });
  await ann.abort();
  await ann.send('kept', { c: 1 });
  await node.advance('20s');
  const kafka = await RawKafka.connect(node.kafkaPort);
  const topic = new TopicRequests(kafka, 'kept');
  // This also makes the gateway look up where the history begins by now.
  const earliest = await topic.offsetAt(EARLIEST);
  expect(await recordsOf('kept')).toEqual([
    ['a', 1],
    ['b', 1],
  ]);
  await ann.commit();
  const { records, values } = await topic.read(earliest);
  expect(values.filter((value) => value?.length === 1)).toEqual(['1', '1', '1']);
  expect(records.at(-1)!.offset + 1).toBe(await topic.offsetAt(LATEST));
  kafka.close();
});

test.each(['commit', 'abort'] as const)(
  'a split does not wait for an open transaction, and the reads of both halves wait for its %s',
  async (step) => {
    const name = `split-${step}`;
    const keys = [0, 1].map((partition) => keysOf(10).find((key) => placeOf(key, 2) === partition)!);
    await node.client.createTopic(name);
    for (const key of keys) await node.client.set(name, key, '1');
    await ann.send(name, Object.fromEntries(keys.map((key) => [key, 2])));
    await node.client.alterTopic(name, { partitions: 2 });
    const values = (query = ''): Promise<unknown[]> => Promise.all(keys.map((key) => get(name, key, query)));
    if (step === 'commit') await restart(Newer);
    expect(await values('timeoutMs=2000')).toEqual(WAITING.slice(0, 2));
    await ann[step]();
    expect(await values()).toEqual(step === 'commit' ? [2, 2] : [1, 1]);
  },
);

test("a tail and a group get a key's records in order across a split at which its transaction was open", async () => {
  const { client } = node;
  const key = keysOf(10).find((each) => placeOf(each, 2) === 1)!;
  await client.createTopic('ordered');
  await client.set('ordered', key, '1');
  await ann.send('ordered', { [key]: 2 });
  await client.alterTopic('ordered', { partitions: 2 });
  await client.set('ordered', key, '3');
  const stop = new AbortController();
  const { signal } = stop;
  const [consumed, tailed]: string[][] = [[], []];
  const reading = Promise.all([
    client.consume('ordered', { group: 'g', signal }, ({ value }) => void consumed.push(String(value))),
    (async () => {
      for await (const { value } of client.tail('ordered', { from: 'earliest', signal })) tailed.push(String(value));
    })(),
  ]);
  await untilTrue('the first record', async () => consumed.length > 0 && tailed.length > 0, 10_000);
  await ann.commit();
  await untilTrue('all records', async () => consumed.length >= 3 && tailed.length >= 3);
  stop.abort();
  await reading;
  expect([consumed.join(), tailed.join()]).toEqual(['1,2,3', '1,2,3']);
});
