import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { z } from 'zod';
import { TidelineClient, type RoundOptions } from '#client';
import { fold, topic } from '#views';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { callRest, during } from '../repartition/split-node.js';

const events = { used: z.object({ units: z.int().positive() }), stamped: z.object({}), broken: z.object({}) };
const usage = topic('usage', { partitions: 2, events });
const counters = topic('counters', { value: z.object({ n: z.int().max(1000), pad: z.string().optional() }) });
const balances = fold(usage, {
  name: 'balances',
  version: 1,
  initial: { units: 0, offsets: [] as number[] },
  on: {
    used: (state, { units }) => ({ ...state, units: state.units + units }),
    stamped: (state, _, { offset }) => ({ ...state, offsets: [...state.offsets, offset] }),
    broken: () => JSON.parse('{'),
  },
});

let node: TestNode;
let clients: TidelineClient[];
const connect = () => TidelineClient.connect({ addresses: [node.address], clock: node.clock });
beforeAll(async () => {
  node = await startTestNode({ views: [usage, counters, balances] });
  clients = await Promise.all([1, 2, 3, 4].map(connect));
});
afterAll(async () => {
  await Promise.all(clients.map((client) => client.close()));
  await node.stop();
});

class Quota extends Error {}
const use = (client: TidelineClient, key: string, options?: RoundOptions) =>
  client
    .view(balances)
    .decide(
      key,
      ({ units }) => {
        if (units >= 100) throw new Quota();
        return { type: 'used', value: { units: 1 } };
      },
      options,
    )
    .then(
      ({ repeated }) => (repeated ? 'repeated' : 'used'),
      (error) => (error instanceof Quota ? 'refused' : Promise.reject(error)),
    );
const tally = async (calls: Promise<string>[]) => {
  const counts: Record<string, number> = {};
  for (const answer of await Promise.all(calls)) counts[answer] = (counts[answer] ?? 0) + 1;
  return counts;
};
const times = <T>(length: number, call: (i: number) => T) => Array.from({ length }, (_, i) => call(i));
const unitsOf = async (key: string) => (await node.client.view(balances).get(key))?.units;
const add = (client: TidelineClient, key: string, options?: object) =>
  client.topic(counters).update(key, (old) => ({ n: (old?.n ?? 0) + 1 }), options);
const guardsOf = async (name: string, key: string) => {
  const { partitions } = await node.client.describeTopic(name);
  const logs = await Promise.all(
    partitions.map((_, partition) => node.client.fetch(name, { from: 0, partition, raw: true })),
  );
  return logs.flatMap(({ records }) => records).filter((one) => String(one.key) === key && one.op?.includes('guard'))
    .length;
};

test('150 calls at once against a quota of 100 store 100 events, in one transaction', async () => {
  expect(await tally(times(150, () => use(node.client, 'one')))).toEqual({ used: 100, refused: 50 });
  expect([await unitsOf('one'), await guardsOf('usage', 'one')]).toEqual([100, 1]);
});

test('the quota holds among four clients', async () => {
  expect(await tally(times(152, (i) => use(clients[i % 4], 'four')))).toEqual({ used: 100, refused: 52 });
  expect(await unitsOf('four')).toBe(100);
});

test('a call with an idempotency key takes effect once, from any client, and is not refused when it is repeated', async () => {
  const once = (i: number, client: TidelineClient) => use(client, 'keys', { idempotencyKey: `call-${i}` });
  const twiceEach = [...clients, clients[0]].flatMap((client) => times(60, (i) => once(i, client)));
  expect(await tally(twiceEach)).toEqual({ used: 60, repeated: 240 });
  expect(await tally(times(150, (i) => once(i, node.client)))).toEqual({ repeated: 60, used: 40, refused: 50 });
  expect(await tally(times(150, (i) => once(i, clients[1])))).toEqual({ repeated: 100, refused: 50 });
  expect(await unitsOf('keys')).toBe(100);
});

test('a receipt outlives the deletion of its key, belongs to that key alone, and ends after five minutes', async () => {
  const options = { idempotencyKey: 'request' };
  await add(node.client, 'receipt', options);
  await node.client.topic(counters).del('receipt');
  expect(await add(node.client, 'receipt', options)).toEqual({ value: null, offset: null, repeated: true });
  expect(await add(node.client, 'another', options)).toMatchObject({ repeated: false });
  expect((await node.client.topic(counters).page()).entries.map(({ key }) => key)).toEqual(['another']);
  await node.advance('5m');
  expect(await add(node.client, 'receipt', options)).toMatchObject({ value: { n: 1 }, repeated: false });
});

test('a receipt outlives the eviction of its key, and the offset of a call is that of its own record', async () => {
  await node.client.createTopic('cache', { view: { maxEntries: 2 } });
  const cache = node.client.topic(topic('cache', { value: z.int() }));
  const put = (key: string) => cache.update(key, () => 1, { idempotencyKey: 'request' });
  const { offset } = await put('first');
  expect(await cache.entry('first')).toMatchObject({ offset });
  for (const key of ['a', 'b', 'c']) await put(key);
  expect(await put('first')).toEqual({ value: null, offset: null, repeated: true });
});

test('each update sees the one before it, and a bad one fails alone', async () => {
  const handle = node.client.topic(counters);
  const own = new RangeError('mine');
  const answers = await Promise.allSettled([
    add(node.client, 'mixed'),
    handle.update('mixed', () => ({ n: 1001 })),
    handle.update('mixed', () => ({ n: 0, pad: 'x'.repeat(9 * 1024 * 1024) })),
    handle.update('mixed', (old) => ((old!.n = 500), undefined)),
    handle.update('mixed', () => {
      throw own;
    }),
    handle.update('mixed', (async () => ({ n: 7 })) as never),
    add(node.client, 'mixed'),
    handle.update('mixed', () => null),
    add(node.client, 'mixed'),
  ]);
  expect(answers.map((one) => ('value' in one ? one.value.value : (one.reason.code ?? one.reason)))).toEqual([
    { n: 1 },
    'invalid-value',
    'record-too-large',
    { n: 1 },
    own,
    'bad-request',
    { n: 2 },
    null,
    { n: 1 },
  ]);
  expect(await handle.entry('mixed')).toMatchObject({
    offset: (answers[8] as { value: { offset: number } }).value.offset,
  });
});

test('a value that only the node refuses fails alone', async () => {
  const lenient = node.client.topic(topic('counters', { value: z.object({ n: z.int() }) }));
  const answers = await Promise.allSettled([1, 2000, 3].map((n) => lenient.update('stricter', () => ({ n }))));
  expect(answers.map((one) => ('value' in one ? one.value.value : one.reason.code))).toEqual([
    { n: 1 },
    'invalid-value',
    { n: 3 },
  ]);
});

test('more calls and bytes than a round takes are served by several, in order', async () => {
  const values = await Promise.all(times(1000, () => add(node.client, 'many')));
  expect(values.map(({ value }) => value!.n)).toEqual(times(1000, (i) => i + 1));
  const pad = 'x'.repeat(400_000);
  const large = () => node.client.topic(counters).update('large', (old) => ({ n: (old?.n ?? 0) + 1, pad }));
  expect((await Promise.all(times(5, large))).map(({ value }) => value!.n)).toEqual([1, 2, 3, 4, 5]);
});

test('an update keeps the expiry of its entry, unless it gives a new one', async () => {
  const expiry = async () => (await node.client.topic(counters).entry('window'))!.expiresAt!;
  await Promise.all([add(node.client, 'window', { ttlMs: 60_000 }), add(node.client, 'window')]);
  const first = await expiry();
  await node.advance('30s');
  await Promise.all([add(node.client, 'window'), add(node.client, 'window')]);
  expect(await expiry()).toBe(first);
  await node.advance('31s');
  expect((await add(node.client, 'window')).value).toEqual({ n: 1 });
  expect(await expiry()).toBeNull();
});

test('a handler that reads the offset ends the round, and one that throws refuses its event', async () => {
  const handle = node.client.view(balances);
  const seen: number[][] = [];
  const stamp = () => handle.decide('stamps', ({ offsets }) => (seen.push(offsets), { type: 'stamped', value: {} }));
  const offsets = (await Promise.all(times(3, stamp))).map(({ offset }) => offset);
  expect(seen).toEqual([[], offsets.slice(0, 1), offsets.slice(0, 2)]);
  await expect(handle.decide('stamps', () => ({ type: 'broken', value: {} }))).rejects.toThrow(
    /view balances cannot decide: its handler fails for key "stamps": SyntaxError/,
  );
  expect(await handle.get('stamps')).toEqual({ units: 0, offsets });
});

test('a dead letter of a declared topic can be replayed and discarded', async () => {
  await node.client.topic(usage).append({ key: 'dead', type: 'broken', value: {} });
  await unitsOf('dead');
  const statusOf = async (call: string) =>
    (await callRest(node, 'POST', `/views/balances/dead-letters/${call}`)).status;
  const listed = async () => JSON.stringify((await callRest(node, 'GET', '/views/balances/dead-letters')).body);
  expect(await statusOf('replay')).toBe(200);
  expect(await listed()).toContain('SyntaxError');
  expect(await statusOf('discard')).toBe(200);
  expect(await listed()).not.toContain('SyntaxError');
});

test('decide and update are refused where the topic cannot guard a key', async () => {
  const options = { name: 'v', version: 1, initial: 0, on: { used: () => 1 } };
  const refusalOn = async (name: string, view: object, more = {}) => {
    await node.client.createTopic(name, { view });
    const call = node.client.view(fold(topic(name, { events }), { ...options, ...more })).decide('k', () => undefined);
    return call.catch(({ message, outcome }) => `${outcome}: ${message}`);
  };
  expect(await refusalOn('log', { kind: 'none' })).toMatch(/^rejected: .*topic log has no view/);
  expect(await refusalOn('expiring', { defaultTtlMs: 1000 })).toMatch(/expires or evicts/);
  expect(await refusalOn('evicting', { maxEntries: 10 })).toMatch(/expires or evicts/);
  expect(await refusalOn('rekeyed', {}, { key: () => 'k' })).toMatch(/it has the option key/);
  const updateOn = (name: string) => node.client.topic(topic(name, { value: z.int() })).update('k', () => 1);
  await expect(updateOn('log')).rejects.toThrow('update needs the view of topic log');
  await expect(updateOn('missing')).rejects.toMatchObject({ code: 'unknown-topic' });
});

test('updates and receipts hold while the topics gain partitions', async () => {
  const keys = times(6, (i) => `split-${i}`);
  const step = (client: TidelineClient) => (round: number) =>
    Promise.all(
      keys.flatMap((key) => [
        client
          .topic(counters)
          .update(key, (old) => ({ n: ((old?.n ?? 0) + 1) % 1000 }), { idempotencyKey: `${round}` }),
        use(client, key, { idempotencyKey: `${round}` }),
      ]),
    );
  const grow = () => Promise.all(['counters', 'usage'].map((name) => node.client.alterTopic(name, { partitions: 4 })));
  const rounds = Math.max(...(await during(grow, step(clients[0]), step(clients[1]))));
  await step(clients[2])(1);
  for (const key of keys) {
    expect(await node.client.topic(counters).get(key)).toEqual({ n: rounds % 1000 });
    expect(await unitsOf(key)).toBe(Math.min(rounds, 100));
  }
});

test('closing a client waits for its calls, and refuses later ones', async () => {
  const client = await connect();
  const before = add(client, 'closing');
  const closed = client.close();
  await expect(add(client, 'closing')).rejects.toMatchObject({ code: 'shutting-down' });
  await closed;
  expect((await before).value).toEqual({ n: 1 });
});
