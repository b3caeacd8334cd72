import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { ViewHost } from '#apps/materializer';
import { asOffset, systemClock, systemScheduler } from '#kernel';
import { CLEAR, encodeBatch, encodeOp } from '#wire';
import request from 'supertest';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';

let gateway: TestGateway;
let host: ViewHost;
beforeAll(async () => {
  gateway = await startTestGateway({
    topics: ['default', 'trimmed', 'large', 'order', 'members'].map((name) => ({
      name,
      partitions: name === 'order' ? 4 : 1,
    })),
    viewQuery: (log) => (host = new ViewHost({ log, clock: systemClock, scheduler: systemScheduler })).reader,
  });
});
afterAll(async () => {
  await gateway.stop();
  host.close();
});

interface Version {
  readonly offset: number;
  readonly change: string;
  readonly value?: unknown;
}

const entry = (key: string, view = 'default'): string => `/v1/views/${view}/entries/${encodeURIComponent(key)}`;
const put = async (key: string, value: string, query = {}, view = 'default'): Promise<number> => {
  const { body } = await request(gateway.server).put(entry(key, view)).query(query).send(value).expect(200);
  return body.offset;
};
const command = (key: string, op: string, ...args: unknown[]) =>
  request(gateway.server)
    .post(`${entry(key)}/commands`)
    .send({ op, args });
const history = async (key: string, query = {}, view = 'default') =>
  (
    await request(gateway.server)
      .get(`${entry(key, view)}/history`)
      .query(query)
      .expect(200)
  ).body;
const search = async (topic: string, query = {}) =>
  (await request(gateway.server).get(`/v1/topics/${topic}/search`).query(query).expect(200)).body;
const append = (topic: string, records: readonly object[]) =>
  request(gateway.server).post(`/v1/topics/${topic}/records`).send({ records }).expect(200);

describe('the history of an entry', () => {
  test('tells at the end of a page whether a deletion removed the entry', async () => {
    await put('removed', '1');
    for (const change of ['delete', 'none']) {
      await append('default', [{ key: 'removed', value: null }]);
      expect((await history('removed', { limit: 1 })).versions).toMatchObject([{ change }]);
    }
  });

  test('lists the change that each record made, newest first', async () => {
    await put('other', 'x');
    const first = await put('seen', '1');
    await command('seen', 'incrby', 5).expect(200);
    await request(gateway.server).put(entry('seen')).set('if-match', '"1"').send('no').expect(412);
    await request(gateway.server).delete(entry('seen')).expect(200);
    const last = await put('seen', 'again', { ttl: '30s' });
    const { versions, cursor, logStartOffset } = await history('seen');
    expect(versions.map(({ change, value }: Version) => [change, value])).toEqual([
      ['put', 'again'],
      ['delete', undefined],
      ['none', undefined],
      ['put', '6'],
      ['put', '1'],
    ]);
    expect(versions[0]).toMatchObject({ offset: last, expiresAt: expect.any(String) });
    expect(versions[3]).toMatchObject({ command: 'incrby' });
    expect(versions[4]).toMatchObject({ offset: first });
    expect({ cursor, logStartOffset }).toEqual({ cursor: null, logStartOffset: 1 });
  });

  test('has unknown changes from a multi-key command until the next put', async () => {
    await put('from', '1');
    const { offset } = (await command('from', 'rename', 'to').expect(200)).body;
    await command('to', 'incr').expect(200);
    await put('to', 'new');
    const { versions } = await history('to');
    expect(versions.map(({ change }: Version) => change)).toEqual(['put', 'unknown', 'unknown']);
    await request(gateway.server).get(entry('to')).query({ at: offset }).expect(400);
  });

  test('shows a delete where the view was cleared', async () => {
    const before = await put('cleared', '1', {}, 'large');
    const op = encodeOp(CLEAR, []);
    await gateway.log.append({ topic: 'large', partition: 0 }, encodeBatch([{ key: null, op }], { createTime: 1 }));
    await put('else', 'x', {}, 'large');
    const { versions } = await history('cleared', {}, 'large');
    expect(versions.map(({ change }: Version) => change)).toEqual(['delete', 'put']);
    expect((await history('else', {}, 'large')).versions).toHaveLength(1);
    const at = (offset: number) => request(gateway.server).get(entry('cleared', 'large')).query({ at: offset });
    await at(before).expect(200);
    await at(before + 1).expect(404);
  });

  test('has the writes of accepted transactions, and nothing of rejected ones', async () => {
    await put('guarded', '1');
    const conditions = [{ key: 'guarded', ifNoneMatch: '*' }];
    const commands = [{ key: 'guarded', value: '2' }];
    await request(gateway.server).post('/v1/views/default/transactions').send({ conditions, commands }).expect(412);
    const accepted = { conditions: [{ key: 'guarded', ifMatch: '*' }], commands: [{ key: 'guarded', value: '3' }] };
    await request(gateway.server).post('/v1/views/default/transactions').send(accepted).expect(200);
    const { versions } = await history('guarded');
    expect(versions.map(({ change, value }: Version) => [change, value])).toEqual([
      ['put', '3'],
      ['put', '1'],
    ]);
  });

  test('is paginated', async () => {
    for (let i = 0; i < 5; i++) await put('paged', String(i));
    const seen: unknown[] = [];
    let cursor: string | null = '';
    do {
      const page = await history('paged', { limit: 2, ...(cursor && { cursor }) });
      expect(page.versions.length).toBeLessThanOrEqual(2);
      seen.push(...page.versions.map(({ value }: Version) => value));
      ({ cursor } = page);
    } while (cursor !== null);
    expect(seen).toEqual(['4', '3', '2', '1', '0']);
  });

  test('with a binary key is requested in base64url', async () => {
    const key = Buffer.from([0xff, 0]);
    await append('default', [{ keyBase64: key.toString('base64'), value: 'bytes' }]);
    const { versions } = await history(key.toString('base64url'), { keyEncoding: 'base64url' });
    expect(versions).toMatchObject([{ value: 'bytes' }]);
  });
});

describe('a read of an entry with ?at', () => {
  const at = (key: string, moment: string | number, view = 'default') =>
    request(gateway.server).get(entry(key, view)).query({ at: moment });

  test('returns the value after the record at an offset', async () => {
    const first = await put('then', '1');
    await command('then', 'incrby', 5).expect(200);
    const deleted = (await request(gateway.server).delete(entry('then')).expect(200)).body.offset;
    const one = await at('then', first).expect(200);
    expect(one.text).toBe('1');
    expect(one.headers).toMatchObject({ etag: `"${first}"`, 'tideline-offset': String(first) });
    expect((await at('then', first + 1).expect(200)).text).toBe('6');
    await at('then', deleted).expect(404);
    await at('then', first - 1).expect(404);
  });

  test('returns the value at a time, even if it has expired since', async () => {
    const offset = await put('brief', 'was here', { ttl: '1ms' });
    const { body } = await request(gateway.server).get('/v1/topics/default/records').query({ from: offset, limit: 1 });
    const { logTime } = body.records[0];
    await put('later', 'x');
    expect((await at('brief', new Date(logTime).toISOString()).expect(200)).text).toBe('was here');
    await at('brief', new Date(logTime - 1).toISOString()).expect(404);
  });

  test('is offset-out-of-range when the records were trimmed from the log', async () => {
    const old = await put('old', 'x', {}, 'trimmed');
    await request(gateway.server).delete(entry('old', 'trimmed')).expect(200);
    const kept = await put('kept', 'y', {}, 'trimmed');
    gateway.log.cluster.log('trimmed', 0).trimBefore(asOffset(kept));
    const { body } = await at('old', kept, 'trimmed').expect(400);
    expect(body).toMatchObject({ code: 'offset-out-of-range', details: { logStartOffset: kept } });
    await at('old', old, 'trimmed').expect(400);
    expect((await at('kept', kept, 'trimmed').expect(200)).text).toBe('y');
    expect(await history('old', {}, 'trimmed')).toMatchObject({ versions: [], cursor: null, logStartOffset: kept });
  });

  test('rejects a future or invalid position, and archived=true', async () => {
    await at('then', 1e9).expect(400);
    await at('then', '2999-01-01').expect(400);
    expect((await at('then', 'soon').expect(400)).body.details).toEqual({ parameter: 'at' });
    await at('then', 1).query({ archived: true }).expect(400);
  });
});

describe('a search', () => {
  test('finds records by key, type and content, newest first over all partitions', async () => {
    for (let i = 0; i < 40; i++)
      await append('order', [
        { key: `order-${i}`, value: { item: i % 2 ? 'tea' : 'rice' }, type: i % 3 ? 'placed' : 'paid' },
      ]);
    const all = await search('order', { limit: 1000 });
    expect(all.records).toHaveLength(40);
    const times = all.records.map(({ logTime }: { logTime: number }) => logTime);
    expect(times).toEqual([...times].sort((a, b) => b - a));
    expect(all).toMatchObject({ cursor: null, searched: all.total });
    const keysOf = async (query: object) =>
      (await search('order', query)).records.map(({ key }: { key: string }) => key).sort();
    expect(await keysOf({ key: 'order-7' })).toEqual(['order-7']);
    expect(await keysOf({ keyPrefix: 'order-3', type: 'paid' })).toEqual([
      'order-3',
      'order-30',
      'order-33',
      'order-36',
      'order-39',
    ]);
    expect(await keysOf({ contains: 'tea' })).toHaveLength(20);
    expect(await keysOf({ contains: 'nowhere' })).toEqual([]);
    expect(await keysOf({ contains: 'rice', to: '2001-01-01' })).toEqual([]);
    expect(await keysOf({ where: 'item="tea"', type: 'paid' })).toHaveLength(7);
  });

  test.each([
    ['qty>9', true],
    ['qty<9', false],
    ['qty=10 to.city=Oslo', true],
    ['qty=10 to.city=Bergen', false],
    ['to.city!=Oslo', false],
    ['to.street="New Street"', true],
    ['to.street>a', false],
    ['says="\\"hi\\""', true],
    ['tags.1=b', true],
    ['missing!=1', true],
    ['missing<1', false],
    ['id=12345678901234567890', true],
    ['id=12345678901234567891', false],
  ])('finds JSON values by their members: %s', async (where, isFound) => {
    const value =
      '{"qty":10,"to":{"city":"Oslo","street":"New Street"},"tags":["a","b"],"says":"\\"hi\\"","id":12345678901234567890}';
    const headers = { 'content-type': 'application/json' };
    await append('members', [{ key: 'one', value, headers }]);
    expect((await search('members', { where, limit: 1 })).records).toHaveLength(isFound ? 1 : 0);
  });

  test('rejects a malformed where condition', async () => {
    const { body } = await request(gateway.server).get('/v1/topics/members/search').query({ where: 'qty' }).expect(400);
    expect(body).toMatchObject({ code: 'bad-request', details: { parameter: 'where' } });
  });

  test('is paginated without gaps or duplicates', async () => {
    const seen: string[] = [];
    let cursor: string | null = '';
    do {
      const page = await search('order', { limit: 7, ...(cursor && { cursor }) });
      expect(page.records.length).toBeLessThanOrEqual(7);
      seen.push(...page.records.map(({ partition, offset }: never) => `${partition}:${offset}`));
      ({ cursor } = page);
    } while (cursor !== null);
    expect(seen).toHaveLength(40);
    expect(new Set(seen).size).toBe(40);
  });

  test('reads past large records with small ones around them', async () => {
    const large = 'x'.repeat(1_000_000);
    await append(
      'large',
      Array.from({ length: 1000 }, (_, i) => ({ key: `before-${i}`, value: 'small' })),
    );
    for (let i = 0; i < 8; i++) await append('large', [{ key: `large-${i}`, value: large }]);
    await append(
      'large',
      Array.from({ length: 1000 }, (_, i) => ({ key: `after-${i}`, value: 'small' })),
    );
    let cursor: string | null = '';
    const found: string[] = [];
    do {
      const page = await search('large', { contains: '-7', ...(cursor && { cursor }) });
      found.push(...page.records.map(({ key }: { key: string }) => key));
      ({ cursor } = page);
    } while (cursor !== null);
    expect(found).toHaveLength(111 + 1 + 111);
    expect(found[111]).toBe('large-7');
  });
});

test('responses about entries carry the log time that decides expiry', async () => {
  await put('timed', 'x', { ttl: '1h' });
  const { headers } = await request(gateway.server).get(entry('timed')).expect(200);
  const leftMs = Date.parse(headers['tideline-expires-at']) - Date.parse(headers['tideline-log-time']);
  expect(leftMs).toBeGreaterThan(3_500_000);
  expect(leftMs).toBeLessThanOrEqual(3_600_000);
  const scanned = await request(gateway.server).get('/v1/views/order/entries').expect(200);
  expect(scanned.headers['tideline-log-time']).toMatch(/^\d{4}-/);
});

describe('the items of a collection', () => {
  const items = (key: string, query = {}) =>
    request(gateway.server)
      .get(`${entry(key)}/items`)
      .query(query);
  const elementsOf = async (key: string, query = {}): Promise<unknown[]> =>
    (await items(key, query).expect(200)).body.items.map(({ elements }: { elements: unknown }) => elements);

  test.each([
    ['hset', ['b', '2', 'a', ''], 'hash', '[["a",""],["b","2"]]'],
    ['rpush', ['b', '', 'b'], 'list', '[["b"],[""],["b"]]'],
    ['sadd', ['b', 'a'], 'set', '[["a"],["b"]]'],
    ['zadd', [1.5, 'a', '-inf', 'b'], 'sorted-set', '[["b","-inf"],["a","1.5"]]'],
    ['xadd', ['7-1', 'f', 'v', 'g', 'w'], 'stream', '[["7-1","f","v","g","w"]]'],
  ])('are listed after %s', async (op, args, type, expected) => {
    await command(`items-${op}`, op, ...args).expect(200);
    expect((await items(`items-${op}`)).body).toMatchObject({ type, next: null });
    expect(await elementsOf(`items-${op}`)).toEqual(JSON.parse(expected));
  });

  test('come page by page, by their text, and as they were earlier', async () => {
    const members = Array.from({ length: 1000 }, (_, i) => `member-${i}-${'x'.repeat(20)}`);
    const { offset } = (await command('items-paged', 'rpush', ...members).expect(200)).body;
    await command('items-paged', 'lpop').expect(200);
    const found: unknown[] = [];
    for (let from: number | null = 0; from !== null;) {
      const { body } = await items('items-paged', { from, limit: 333 }).expect(200);
      found.push(...body.items.flatMap(({ elements }: { elements: string[] }) => elements));
      from = body.next as number | null;
    }
    expect(found).toEqual(members.slice(1));
    expect((await items('items-paged', { contains: '77-', from: 100, limit: 2 })).body).toMatchObject({
      length: 999,
      items: [{ index: 176 }, { index: 276 }],
      next: 376,
    });
    expect(await elementsOf('items-paged', { at: offset, limit: 1 })).toEqual([[members[0]]]);
  });

  test('are refused for a plain entry, also one with the content type of a collection', async () => {
    await put('no-items', 'text');
    expect((await items('no-items')).body.code).toBe('wrong-type');
    for (const bytes of [[], [1, 255, 255, 255, 127], [1, 2, 9, 65]]) {
      const forged = request(gateway.server).put(entry('no-items')).type('application/vnd.tideline.hash');
      await forged.serialize((body) => body).send(Buffer.from(bytes));
      expect((await items('no-items')).body).toMatchObject({ detail: expect.stringContaining('but is none') });
    }
    await items('never-written').expect(404);
  });
});
