import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { firstValueFrom, take, toArray } from 'rxjs';
import { z } from 'zod';
import { json, type Page, type TidelineError, type TypedEntry } from '#client';
import { table, topic } from '#views';
import { startTestNode, type TestNode } from '../../support/test-node.js';

// The node does not check these topics, so that the tests can write what an earlier release of an application might have.
const check = 'client';
const tenants = topic('tenants', { check, value: z.object({ email: z.email(), plan: z.string().default('free') }) });
const invoices = topic('invoices', { check, partitions: 3, value: z.object({ cents: z.int() }) });
const usage = topic('usage', { check, events: { used: z.object({ units: z.int() }), reset: z.object({}) } });
const invoiceList = table(invoices).view({
  name: 'invoice-list',
  version: 1,
  indexes: { odd: ({ cents }) => cents % 2 === 1 },
  sorted: { key: (_, key) => key, cents: ({ cents }) => cents },
});

let node: TestNode;
beforeAll(async () => {
  node = await startTestNode({ topics: ['unfit'], views: [tenants, invoices, usage, invoiceList] });
});
afterAll(() => node.stop());

const errorOf = async (call: () => Promise<unknown>) => {
  const theCaller = async () => void (await call());
  return theCaller().then(
    () => Promise.reject(new Error('the call succeeded')),
    (error: TidelineError) => error,
  );
};

test('values are validated when they are written, and old ones are parsed when they are read', async () => {
  const { client } = node;
  const handle = client.topic(tenants);
  await expect(handle.set('acme', { email: 'nobody' })).rejects.toThrow('topic tenants, key "acme", field email');
  expect(await client.get('tenants', 'acme')).toBeNull();
  await handle.set('acme', { email: 'a@example.com' });
  expect((await client.get('tenants', 'acme'))!.text()).toBe('{"email":"a@example.com","plan":"free"}');

  await client.set('tenants', 'old', '{"email":"o@example.com"}');
  expect(await handle.get('old')).toEqual({ email: 'o@example.com', plan: 'free' });
  await client.set('tenants', 'unfit', json({ email: 5 }));
  for (const read of [() => handle.get('unfit'), () => handle.page(), () => handle.update('unfit', (old) => old)])
    await expect(read()).rejects.toMatchObject({ code: 'invalid-value', details: { key: 'unfit', field: 'email' } });
  await handle.del('unfit');
});

test('a tail of values has puts, deletions and the results of commands, and no change of an expiry', async () => {
  const { client } = node;
  const from = await client.endOffset('tenants');
  await client.command('tenants', 'nx', 'setnx', ['{"email":"n@example.com"}']);
  await client.command('tenants', 'nx', 'expire', [60_000]);
  await client.topic(tenants).transaction({ commands: [{ key: 'old', value: null }] });
  expect(await firstValueFrom(client.topic(tenants).tail({ from }).pipe(take(2), toArray()))).toMatchObject([
    { key: 'nx', value: { email: 'n@example.com', plan: 'free' }, offset: from },
    { key: 'old', value: null },
  ]);
});

test('readers of events skip undeclared types, filter by type, and fail at once at an event that does not fit', async () => {
  const { client } = node;
  const handle = client.topic(usage);
  const used = (units: number) => ({ key: 'acme', type: 'used', value: { units } }) as const;
  await expect(handle.append([used(1), used(1.5)])).rejects.toThrow('event "used", field units');
  await expect(handle.append({ ...used(1), type: 'usde' } as never)).rejects.toThrow('one of the types used, reset');
  await handle.append([used(1), { key: 'acme', type: 'reset', value: {}, headers: { by: 'ann' } }]);
  await client.append('usage', { key: 'acme', type: 'added-later', value: json({}) });
  const [{ lastOffset }] = await client.append('usage', { key: 'acme', type: 'used', value: json({}) });
  await handle.append(used(2));

  const tailed: unknown[] = [];
  const tail = async () => {
    for await (const { type, headers } of handle.tail({ from: 'earliest' })) tailed.push([type, headers['by']]);
  };
  await expect(tail()).rejects.toMatchObject({ code: 'invalid-value', details: { partition: 0, offset: lastOffset } });
  expect(tailed).toEqual([
    ['used', undefined],
    ['reset', 'ann'],
  ]);

  const units: number[] = [];
  const logged: string[] = [];
  const stop = new AbortController();
  const options = { group: 'g', retries: Infinity, deadLetterTopic: 'unfit', signal: stop.signal };
  await handle.consume({ ...options, types: ['used'], logger: { error: (line) => logged.push(line) } }, ({ value }) => {
    if (units.push(value.units) === 2) stop.abort();
  });
  expect(units).toEqual([1, 2]);
  expect(logged).toEqual([expect.stringMatching(/attempt 1, moving it to topic unfit.*field units/)]);
  expect(() => handle.tail({ types: ['usde' as never] })).toThrow('declares no event "usde"');
});

test('pages continue at their cursor, by key, by index and by a sorted index under a prefix', async () => {
  const { client } = node;
  const keys = ['a', 'a0', 'b'].flatMap((id) => Array.from({ length: 10 }, (_, month) => `${id}/2026-0${month}`));
  await Promise.all(keys.map((key, cents) => client.topic(invoices).set(key, { cents })));
  const pagesOf = async (read: (cursor: string | null) => Promise<Page<TypedEntry<{ cents: number }>>>) => {
    const pages: number[][] = [];
    for (let cursor: string | null = null; pages.length === 0 || cursor !== null;) {
      const page = await read(cursor);
      pages.push(page.entries.map(({ value }) => value.cents));
      ({ cursor } = page);
      expect(cursor ?? '').toMatch(/^[\w-]*$/);
    }
    return pages.map(String);
  };
  const list = client.view(invoiceList);
  expect(
    await pagesOf((cursor) => list.page({ sorted: 'key', prefix: 'a/', order: 'desc', limit: 4, cursor })),
  ).toEqual(['9,8,7,6', '5,4,3,2', '1,0']);
  expect(await pagesOf((cursor) => list.page({ sorted: 'cents', from: 8, to: 12, limit: 2, cursor }))).toEqual([
    '8,9',
    '10,11',
  ]);
  expect(await pagesOf((cursor) => list.page({ index: { name: 'odd', value: true }, limit: 8, cursor }))).toEqual([
    '1,3,5,7,9,11,13,15',
    '17,19,21,23,25,27,29',
  ]);
  expect(await pagesOf((cursor) => client.topic(invoices).page({ prefix: 'b/', limit: 5, cursor }))).toEqual([
    '20,21,22,23,24',
    '25,26,27,28,29',
  ]);
  const ofAnotherList = (await list.page({ prefix: 'a/', limit: 1 })).cursor;
  for (const cursor of ['not a cursor', 'junk', ofAnotherList])
    await expect(list.page({ prefix: 'b/', cursor })).rejects.toThrow('the cursor is not that of a page');
  await expect(list.page({ order: 'desc' })).rejects.toThrow('need sorted');
});

test('errors name the key, and their stacks have the caller', async () => {
  const { client } = node;
  await client.set('default', 'lock', 'me');
  await client.append('default', { key: 'k', value: '1' }, { idempotencyKey: 'request-1' });
  const calls: [() => Promise<unknown>, RegExp][] = [
    [() => client.set('default', 'lock', 'other', { ifAbsent: true }), /^key "lock" of default: the entry was last/],
    [() => client.del('default', 'free', { ifPresent: true }), /^key "free" of default: there is no entry/],
    [() => client.command('default', 'lock', 'hset', ['a', 'b']), /^key "lock" of default/],
    [() => client.append('default', { key: 'k', value: '2' }, { idempotencyKey: 'request-1' }), /key "request-1"/],
    [
      () => client.transaction('default', { conditions: [{ key: 'lock', ifAbsent: true }], commands: [{ key: 'a' }] }),
      /key "lock"/,
    ],
    [() => client.view('missing').get('k'), /missing/],
    [() => client.view('missing').page(), /missing/],
    [() => client.view('default').get('lock'), /key "lock" is not JSON/],
    [() => client.topic(tenants).set('acme', { email: 'a@example.com' }, { ifAbsent: true }), /key "acme" of tenants/],
    [() => client.topic(tenants).update('acme', () => ({ email: '' })), /key "acme", field email/],
  ];
  for (const [call, message] of calls) {
    const error = await errorOf(call);
    expect(error.message).toMatch(message);
    expect(error.stack).toContain('theCaller');
  }
});
