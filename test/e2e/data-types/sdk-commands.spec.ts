import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { ViewHost } from '#apps/materializer';
import { TidelineClient } from '#client';
import { systemClock, systemScheduler } from '#kernel';
import { LONG_DEADLINES } from '../../support/deadlines.js';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';

let gateway: TestGateway;
let host: ViewHost;
let client: TidelineClient;
beforeAll(async () => {
  gateway = await startTestGateway({
    viewQuery: (log) => (host = new ViewHost({ log, clock: systemClock, scheduler: systemScheduler })).reader,
  });
  client = await TidelineClient.connect({ ...LONG_DEADLINES, addresses: [`127.0.0.1:${gateway.nativePort}`] });
});
afterAll(async () => {
  await client.close();
  await gateway.stop();
  host.close();
});

test('a read-only command appends no record and accepts a consistency level', async () => {
  const { offset, partition } = await client.command('wide', 'h', 'hset', ['f', 'v']);
  const end = await client.endOffset('wide', partition);
  expect(await client.command('wide', 'h', 'hget', ['f'])).toEqual({ result: 'v', partition, offset });
  expect(await client.command('wide', 'h', 'hgetall', [], { consistency: 'session' })).toMatchObject({
    result: [['f', 'v']],
  });
  expect(await client.endOffset('wide', partition)).toBe(end);
  await expect(client.command('wide', 'h', 'llen')).rejects.toMatchObject({ code: 'wrong-type' });
  await expect(client.command('wide', 'h', 'hdel', ['f'], { consistency: 'stale' })).rejects.toMatchObject({
    code: 'bad-request',
  });
});

test('a transaction is applied in full, or not at all when a condition fails', async () => {
  const { offset } = await client.set('default', 'stock', '3');
  const order = { key: 'order', value: 'one' };
  const take = { key: 'stock', op: { name: 'decrby', args: [Buffer.from('1')] } };
  const conditions = [
    { key: 'stock', ifOffset: offset },
    { key: 'order', ifAbsent: true },
  ] as const;
  const done = await client.transaction('default', { conditions, commands: [take, order] });
  expect(done).toMatchObject({ firstOffset: offset + 2, results: [{ ok: true, result: 2 }, { ok: true }] });
  await expect(client.transaction('default', { conditions, commands: [take, order] })).rejects.toMatchObject({
    code: 'condition-failed',
    outcome: 'rejected',
  });
  expect((await client.get('default', 'stock'))?.text()).toBe('2');

  const once = { commands: [take, { key: 'stock', op: { name: 'hlen', args: [] } }], idempotencyKey: 'taken' };
  const first = await client.transaction('default', once);
  expect(first.results).toMatchObject([
    { ok: true, result: 1 },
    { ok: false, error: { code: 'wrong-type' } },
  ]);
  expect(await client.transaction('default', once)).toMatchObject({ firstOffset: first.firstOffset });
  expect((await client.get('default', 'stock'))?.text()).toBe('1');
});

test('a transaction with keys of several partitions is rejected', async () => {
  const commands = ['a', 'b', 'c', 'd', 'e'].map((key) => ({ key, value: '1' }));
  await expect(client.transaction('wide', { commands })).rejects.toMatchObject({ code: 'cross-partition' });
  const conditions = commands.map(({ key }) => ({ key, ifAbsent: true }));
  await expect(client.transaction('wide', { conditions, commands: commands.slice(1, 2) })).rejects.toMatchObject({
    code: 'cross-partition',
  });
});
