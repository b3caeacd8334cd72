import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { ClientProxyFactory, Transport } from '@nestjs/microservices';
import { Redis } from 'ioredis';
import { firstValueFrom } from 'rxjs';
import type { RowOf } from '#views';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { GrpcClient } from '../grpc/grpc-client.js';
import { best, named, revenue, written, type Order } from './shop.js';

let node: TestNode;
beforeAll(async () => {
  const options = { 'resp-databases': 'revenue' };
  node = await startTestNode({ topics: ['orders:3', 'customers:2'], views: [revenue, best, named, written], options });
});
afterAll(() => node.stop());

const put = (key: string, order: unknown): Promise<unknown> => node.client.view('orders').set(key, order);
const rest = (path: string, init?: RequestInit): Promise<Response> => fetch(`${node.url}/v1/views${path}`, init);
const json = async (path: string, init?: RequestInit): Promise<any> => (await rest(path, init)).json();

test('the next read has the write, in a grouping, a view of it, a partitioned join and an aggregate of events', async () => {
  const { client } = node;
  await client.view('customers').set('ann', { name: 'Ann' });
  for (let i = 1; i <= 10; i++) {
    await put(`o${i}`, { customer: 'ann', cents: 100 } satisfies Order);
    const row = { customer: 'ann', orders: i, cents: 100 * i };
    expect(await client.view<RowOf<typeof revenue>>('revenue').get('ann')).toEqual(row);
    expect(await client.view('best').get('all')).toEqual({ best: [row] });
    expect(await client.view('named').get(`o${i}`)).toEqual({ cents: 100, name: 'Ann' });
    expect(await client.view('written').get('ann')).toEqual({ customer: 'ann', cents: 100 * i });
  }
  expect((await json('/named/entries')).entries).toHaveLength(10);
});

test('gets of one turn have the write too, whether the view has one partition or several', async () => {
  const { client } = node;
  const keys = ['t1', 't2', 't3', 't4', 't5', 't6'];
  const getAll = (view: string) => Promise.all([...keys, 'none'].map((key) => client.view(view).get(key)));
  await Promise.all(keys.map((key) => client.view('customers').set(key, { name: key })));
  for (const cents of [1, 2]) {
    await Promise.all(keys.map((key) => put(key, { customer: key, cents })));
    const [grouped, joined] = await Promise.all([getAll('revenue'), getAll('named')]);
    expect(grouped).toEqual([...keys.map((customer) => ({ customer, orders: 1, cents })), null]);
    expect(joined).toEqual([...keys.map((name) => ({ name, cents })), null]);
  }
  await Promise.all(keys.map((key) => client.del('orders', key)));
});

test('REST reads, scans and looks up, and does not call the answer linearizable', async () => {
  await put('b1', { customer: 'bob', cents: 7 });
  const answer = await rest('/revenue/entries/bob');
  expect([await answer.json(), answer.headers.get('tideline-consistency')]).toEqual([
    { customer: 'bob', orders: 1, cents: 7 },
    'latest',
  ]);
  expect((await json('/revenue/entries?index=orders&value=1')).entries).toMatchObject([{ key: 'bob' }]);
  for (const query of ['stale', 'session', 'bounded&maxLagMs=5000', 'stale&minOffset=99999'])
    expect(await json(`/revenue/entries/bob?consistency=${query}`)).toMatchObject({ cents: 7 });
});

test('writes, history and snapshots are refused', async () => {
  const refused = [
    rest('/revenue/entries/x', { method: 'PUT', body: '1' }),
    rest('/revenue/entries/bob/history'),
    rest('/revenue/entries/bob?at=1'),
    rest('/revenue/snapshots', { method: 'POST' }),
    rest('/__tideline.written.1.0/entries'),
  ];
  expect((await Promise.all(refused)).map(({ status }) => status)).toEqual([405, 400, 400, 400, 404]);
});

test('Redis clients read the view, and cannot write it', async () => {
  await put('r1', { customer: 'rae', cents: 3 });
  const redis = new Redis(node.redisPort, '127.0.0.1');
  try {
    expect(await redis.get('rae')).toBe('{"customer":"rae","orders":1,"cents":3}');
    expect((await redis.scan(0, 'COUNT', 1000))[1]).toContain('rae');
    await expect(redis.set('rae', '1')).rejects.toThrow('takes no writes: it is computed from topic');
  } finally {
    redis.disconnect();
  }
});

test('a watch gets the rows and then their changes', async () => {
  const seen: unknown[] = [];
  for await (const event of node.client.view('revenue').watch({ prefix: 'wes' })) {
    seen.push(event.type);
    if (event.type === 'live') await put('w1', { customer: 'wes', cents: 1 });
    else if (event.type === 'put') await node.client.view('orders').del('w1');
    else break;
  }
  expect(seen).toEqual(['live', 'put', 'delete']);
});

test('events are the accepted writes, conditional ones included, and no rejected one', async () => {
  const conditional = (cents: number): Promise<Response> =>
    rest('/orders/entries/c1', {
      method: 'PUT',
      headers: { 'if-none-match': '*', 'content-type': 'application/json' },
      body: JSON.stringify({ customer: 'cy', cents }),
    });
  expect([(await conditional(1)).status, (await conditional(10)).status]).toEqual([200, 412]);
  expect(await json('/written/entries/cy')).toEqual({ customer: 'cy', cents: 1 });
});

test('bad rows and events are dead letters under the names of their views, which list their sources', async () => {
  await put('bad', { customer: 'ann', cents: 'many' });
  for (const view of ['revenue', 'written']) {
    const error = 'TypeError: sum takes finite numbers, not "many"';
    expect((await json(`/${view}/dead-letters`)).events).toMatchObject([{ key: 'bad', error }]);
    expect(await json(`/${view}`)).toMatchObject({ state: 'live', deadLetters: 1 });
  }
  expect(await json('/written/dead-letters/replay', { method: 'POST' })).toMatchObject({ deadLetters: 1 });
  await node.client.view('orders').del('bad');
  expect((await json('/revenue/dead-letters')).events).toEqual([]);
  await json('/named/entries');
  expect((await json('/named')).derived.sources).toMatchObject([
    { kind: 'table', view: 'orders', lag: 0, problem: '' },
    { kind: 'table', view: 'customers', lag: 0, problem: '' },
  ]);
  expect(JSON.stringify((await json('')).views.map(({ view }: { view: string }) => view))).not.toContain('__');
});

test('gRPC and Nest clients read the view', async () => {
  await put('g1', { customer: 'gus', cents: 4 });
  const row = { customer: 'gus', orders: 1, cents: 4 };
  const grpc = new GrpcClient(node.grpcPort);
  const nest = ClientProxyFactory.create({ transport: Transport.TCP, options: { port: node.nestPort } });
  try {
    expect(JSON.parse(String((await grpc.call('Get', { view: 'revenue', key: 'gus' }))['value']))).toEqual(row);
    expect(await firstValueFrom(nest.send({ cmd: 'get' }, { view: 'revenue', key: 'gus' }))).toMatchObject({
      value: row,
    });
  } finally {
    grpc.close();
    nest.close();
  }
});

test('gRPC sets and removes expiredTo', async () => {
  const grpc = new GrpcClient(node.grpcPort);
  try {
    expect(await grpc.call('CreateTopic', { name: 'carts', expiredTo: 'default' })).toMatchObject({
      expiredTo: 'default',
    });
    expect(await grpc.call('AlterTopic', { name: 'carts', expiredTo: 'customers' })).toMatchObject({
      expiredTo: 'customers',
    });
    await grpc.call('AlterTopic', { name: 'carts', noExpiredTo: true });
    expect(await (await fetch(`${node.url}/v1/topics/carts`)).json()).not.toHaveProperty('expiredTo');
  } finally {
    grpc.close();
  }
});

test('a view of an external Kafka topic has a write that its broker has acknowledged', async () => {
  const options = { kafka: `127.0.0.1:${node.kafkaPort}`, 'kafka-topics': 'orders' };
  const reader = await startTestNode({ views: [revenue], options });
  try {
    for (const orders of [1, 2, 3]) {
      await put(`k${orders}`, { customer: 'kim', cents: 5 });
      expect(await reader.client.view('revenue').get('kim')).toEqual({ customer: 'kim', orders, cents: 5 * orders });
    }
  } finally {
    await reader.stop();
  }
});

// This test comes last, because a cluster with users asks every client for credentials.
test('a user who may read the view needs no right to its sources', async () => {
  await put('u1', { customer: 'uma', cents: 9 });
  const password = 'a long enough password';
  const as = (name: string) => ({ authorization: `Basic ${btoa(`${name}:${password}`)}` });
  const addUser = async (name: string, allow: string[], headers = {}) => {
    const body = JSON.stringify({ name, password, allow });
    const init = { method: 'POST', body, headers: { 'content-type': 'application/json', ...headers } };
    expect((await fetch(`${node.url}/v1/users`, init)).status).toBe(201);
  };
  await addUser('root', ['admin']);
  await addUser('analyst', ['read revenue', 'read written'], as('root'));
  const statuses = ['/revenue/entries/uma', '/written/entries/uma', '/orders/entries/u1', '/best/entries/all'].map(
    async (path) => (await rest(path, { headers: as('analyst') })).status,
  );
  expect(await Promise.all(statuses)).toEqual([200, 200, 403, 403]);
});
