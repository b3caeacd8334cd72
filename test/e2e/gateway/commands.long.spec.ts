import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import request from 'supertest';
import { GatewayModule } from '#apps/gateway';
import { systemClock, systemScheduler } from '#kernel';
import { createApp, loadOptions, openPlatform } from '#platform';
import { ViewHost } from '../../../apps/materializer/src/view-host.js';
import { MemoryCommandLog } from '../../../libs/command-log/src/testing/index.js';

/** Starts a gateway over a materializer's view host. */
const start = async () => {
  const options = loadOptions({
    app: 'gateway',
    argv: ['--base-port', '0', '--join', '127.0.0.1:1', '--log-level', 'silent'],
    env: {},
    readFile: () => '',
  });
  const log = new MemoryCommandLog({ topics: [{ name: 'default' }] });
  const host = new ViewHost({ log, clock: systemClock, scheduler: systemScheduler });
  const platform = openPlatform(options);
  const app = await createApp(
    platform,
    GatewayModule.forRoot({ platform, commandLog: { useValue: log.ports }, viewQuery: { useValue: host.reader } }),
  );
  await log.topic('default');
  await app.listen(0, '127.0.0.1');
  return {
    log,
    server: app.getHttpServer(),
    stop: async () => {
      await app.close();
      host.close();
      await log.close();
    },
  };
};

let gateway: Awaited<ReturnType<typeof start>>;
beforeAll(async () => {
  gateway = await start();
});
afterAll(() => gateway.stop());

const path = (key: string): string => `/v1/views/default/entries/${key}`;
const send = (key: string, op: string, args: readonly unknown[] = []) =>
  request(gateway.server)
    .post(`${path(key)}/commands`)
    .send({ op, args });
const run = async (key: string, op: string, ...args: readonly unknown[]): Promise<unknown> =>
  (await send(key, op, args).expect(200)).body.result;

describe('REST commands on the views of a materializer', () => {
  test('work for every data type', async () => {
    expect(await run('counter', 'incrby', 5)).toBe(5);
    expect(await run('counter', 'incrby', 5)).toBe(10);
    expect(await run('string', 'append', 'abc')).toBe(3);
    expect(await run('bitmap', 'setbit', 7, 1)).toBe(0);
    expect(await run('bitmap', 'bitcount')).toBe(1);
    expect(await run('hash', 'hset', 'name', 'Ada', 'age', 36)).toBe(2);
    expect(await run('hash', 'hgetall')).toEqual([
      ['age', '36'],
      ['name', 'Ada'],
    ]);
    expect(await run('list', 'rpush', 'a', 'b')).toBe(2);
    expect(await run('list', 'lpop')).toBe('a');
    expect(await run('set', 'sadd', 'x', 'y', 'x')).toBe(2);
    expect(await run('sorted', 'zadd', 1.5, 'a', 1, 'b')).toBe(2);
    expect(await run('sorted', 'zrange', 0, -1, 'withscores')).toEqual([
      ['b', 1],
      ['a', 1.5],
    ]);
    expect(await run('document', 'json.set', '', { tags: [] })).toBe(true);
    expect(await run('document', 'json.arrappend', '/tags', '"red"', { n: 1 })).toBe(2);
  });

  test('operate on the same values as PUT and GET', async () => {
    await request(gateway.server).put(path('doc')).set('content-type', 'application/json').send('{"a":1}').expect(200);
    expect(await run('doc', 'json.merge', '', { b: [2], a: null })).toBe(true);
    const got = await request(gateway.server).get(path('doc')).expect(200);
    expect([got.headers['content-type'], got.body]).toEqual([expect.stringContaining('application/json'), { b: [2] }]);
    await request(gateway.server).put(path('n')).set('content-type', 'text/plain').send('41').expect(200);
    expect(await run('n', 'incr')).toBe(42);
    expect((await request(gateway.server).get(path('n')).expect(200)).text).toBe('42');
  });

  test('return the first result to a retry with the same Idempotency-Key', async () => {
    const once = () => send('once', 'incrby', [3]).set('idempotency-key', 'once').expect(200);
    const first = await once();
    expect(first.body).toEqual({ result: 3, partition: 0, offset: expect.any(Number) });
    expect((await once()).body).toEqual(first.body);
    expect(await run('once', 'incrby', 1)).toBe(4);
  });

  test('are rejected with wrong-type on an entry of another type', async () => {
    await run('typed', 'sadd', 'a');
    const answer = await send('typed', 'hset', ['f', 'v']);
    expect(answer.body).toMatchObject({ code: 'wrong-type', outcome: 'rejected' });
    expect((await send('typed', 'incr')).body).toMatchObject({ code: 'wrong-type' });
  });

  test('append no record if read-only, see earlier writes, and accept a consistency level', async () => {
    const { offset } = (await send('asked', 'hset', ['f', 'v']).expect(200)).body as { offset: number };
    expect((await send('asked', 'hget', ['f']).expect(200)).body).toEqual({ result: 'v', partition: 0, offset });
    const stale = await send('asked', 'hlen').query({ consistency: 'stale' }).expect(200);
    expect([stale.body.result, stale.headers['etag']]).toEqual([1, `"${offset}"`]);
    expect((await send('asked', 'llen')).body).toMatchObject({ code: 'wrong-type', outcome: 'rejected' });
    expect((await send('asked', 'hset', ['f', 'w']).expect(200)).body.offset).toBe(offset + 1);
    const refused = await send('asked', 'hset', ['f', 'x']).query({ consistency: 'stale' }).expect(400);
    expect(refused.body).toMatchObject({ code: 'bad-request', details: { parameter: 'consistency' } });
  });

  test('are applied in a conditional transaction either all or not at all', async () => {
    const transact = (body: object) => request(gateway.server).post('/v1/views/default/transactions').send(body);
    const commands = [
      { key: 'from', op: { name: 'decrby', args: [5] } },
      { key: 'to', op: { name: 'incrby', args: [5] } },
      { key: 'note', value: { moved: 5 }, ttlMs: 60_000 },
    ];
    const first = await transact({ conditions: [{ key: 'note', ifNoneMatch: '*' }], commands });
    expect(first.body.results).toEqual([
      { ok: true, result: -5 },
      { ok: true, result: 5 },
      { ok: true, result: null },
    ]);
    const again = await transact({ conditions: [{ key: 'note', ifNoneMatch: '*' }], commands }).expect(412);
    expect(again.body).toMatchObject({ code: 'condition-failed', outcome: 'rejected' });
    const etag = String(first.body.lastOffset);
    await transact({ conditions: [{ key: 'note', ifMatch: etag }], commands: commands.slice(0, 1) }).expect(200);
    expect([await run('from', 'get'), await run('to', 'get')]).toEqual(['-10', '5']);
    for (const body of [{}, { commands: [] }, { commands: [{ value: 'no key' }] }, { conditions: [{}], commands }])
      expect((await transact(body)).body).toMatchObject({ code: 'bad-request' });
  });

  test('may change several keys, also inside a transaction', async () => {
    await run('one', 'sadd', 'a', 'b');
    await run('two', 'sadd', 'b', 'c');
    expect(await run('both', 'sinterstore', 'one', 'two')).toBe(1);
    expect(await run('one', 'sunion', 'two')).toEqual(['a', 'b', 'c']);
    expect(await run('one', 'rename', 'three')).toBe(true);
    expect([await run('one', 'exists'), await run('three', 'smembers')]).toEqual([0, ['a', 'b']]);
    expect((await send('one', 'rename', ['three'])).body).toMatchObject({ code: 'unknown-entry' });
    const commands = [
      { key: 'three', op: { name: 'smove', args: ['two', 'a'] } },
      { key: 'two', op: { name: 'scard', args: [] } },
    ];
    const answer = await request(gateway.server).post('/v1/views/default/transactions').send({ commands });
    expect(answer.body.results).toEqual([
      { ok: true, result: 1 },
      { ok: true, result: 3 },
    ]);
  });

  test('never reach the log if their name or arguments are invalid', async () => {
    const { offset } = (await send('last', 'incr').expect(200)).body as { offset: number };
    const refused = [
      await send('last', 'fly'),
      await send('last', 'incrby'),
      await send('last', 'incrby', ['x']),
      await send('last', 'json.set', ['', 'text without quotes']),
    ];
    expect(refused.map(({ status, body }) => [status, body.code])).toEqual([
      [400, 'unknown-command'],
      [400, 'bad-request'],
      [400, 'not-an-integer'],
      [400, 'bad-request'],
    ]);
    expect((await send('last', 'incr').expect(200)).body.offset).toBe(offset + 1);
  });
});
