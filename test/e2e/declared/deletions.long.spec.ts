import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { ClientTCP } from '@nestjs/microservices';
import { firstValueFrom } from 'rxjs';
import { z } from 'zod';
import { TidelineClient, json, type TidelineError } from '#client';
import { topic } from '#views';
import { startTestNode, type TestNode } from '../../support/test-node.js';

const key = z.string().nullable().default(null);
const tenants = topic('tenants', { value: z.object({ plan: z.string().default('free') }) });
const users = topic('users', { value: z.object({ tenant: key }), belongsTo: { tenant: tenants } });
const issues = topic('issues', {
  partitions: 2,
  value: z
    .object({
      tenant: key,
      author: key,
      assignee: key,
      review: z.object({ by: key }).optional(),
      slot: z.string().optional(),
    })
    .refine(({ slot, assignee }) => slot !== 'taken' || assignee !== null),
  unique: [{ fields: ['slot'], where: { assignee: null } }],
  belongsTo: {
    tenant: tenants,
    author: { topic: users, onDelete: 'refuse' },
    assignee: { topic: users, onDelete: 'null' },
    'review.by': { topic: users, onDelete: 'null' },
  },
});
const lines = topic('lines', { value: z.object({ issue: z.string() }), belongsTo: { issue: issues } });
const sessions = topic('sessions', {
  value: z.object({ user: key }),
  view: { defaultTtlMs: 3_600_000 },
  upgrade: ({ owner, ...stored }) => (owner === undefined ? stored : { ...stored, user: owner }),
  belongsTo: { user: { topic: users, onDelete: 'null' } },
});
const links = topic('links', {
  value: z.object({ up: key, holds: key, list: z.string().optional() }),
  belongsTo: { up: 'links', holds: { topic: 'links', onDelete: 'refuse' } },
});

let node: TestNode;
let client: TidelineClient;
beforeAll(async () => {
  node = await startTestNode({ topics: ['plain:2'], views: [lines, sessions, links], onQueryWarning: () => undefined });
  ({ client } = node);
});
afterAll(() => node.stop());

const set = (name: string, id: string, row: unknown = {}, options = {}) => client.set(name, id, json(row), options);
const textOf = async (name: string, id: string) => (await client.get(name, id))?.text() ?? null;
const countOf = async (name: string, prefix: string) => (await client.find(name, { prefix, limit: 0 })).total;
const fill = async (name: string, prefix: string, count: number, rowOf: (n: number) => object): Promise<void> => {
  const rows = Array.from({ length: count }, (_, n) => ({ key: `${prefix}${n}`, value: json(rowOf(n)) }));
  for (let at = 0; at < count; at += 1000) await client.append(name, rows.slice(at, at + 1000));
};
const rest = async (method: string, path: string, body?: unknown, authorization?: string) => {
  const headers = {
    ...(body !== undefined && { 'content-type': 'application/json' }),
    ...(authorization && { authorization }),
  };
  const response = await fetch(`${node.url}/v1${path}`, { method, headers, body: JSON.stringify(body) });
  return { status: response.status, json: JSON.parse((await response.text()) || 'null') as unknown };
};
const codeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'ok',
    ({ code }: TidelineError) => code,
  );

test('null changes only its fields, whichever way the parent is deleted', async () => {
  const ways = [
    (id: string) => client.del('users', id),
    (id: string) => client.append('users', [{ key: id }, { key: 'nobody' }]),
    (id: string) => client.transaction((tx) => tx.delete(users, id)),
    (id: string) => client.topic(users).transaction({ commands: [{ key: id, value: null }] }),
    (id: string) => client.topic(users).deleteMany({ where: { $key: id } }),
    (id: string) => rest('POST', '/topics/users/erase', { key: id }),
  ];
  const stored = (user: string) => `{"n":9007199254740993,"1":1.10, "assignee":${user},"review":{"by":${user},"x":1}}`;
  for (const [n, remove] of ways.entries()) {
    await set('users', `way${n}`);
    await client.set('issues', 'way', stored(`"way${n}"`), { contentType: 'application/x-own+json' });
    await remove(`way${n}`);
    const entry = (await client.get('issues', 'way'))!;
    expect([n, entry.text(), entry.contentType]).toEqual([n, stored('null'), 'application/x-own+json']);
  }
});

test('null keeps the expiry that a row has or gets in the same transaction, and reaches a field that upgrade computes', async () => {
  expect(await codeOf(set('users', 'timed', {}, { ttlMs: 60_000 }))).toBe('invalid-value');
  await set('users', 'timed');
  for (const id of ['short', 'lasting', 'renewed']) await set('sessions', id, { user: 'timed' }, { ttlMs: 60_000 });
  await set('sessions', 'old', { owner: 'timed' });
  await client.command('sessions', 'lasting', 'persist');
  const expiryOf = async (id: string) => (await client.get('sessions', id))!.expiresAt;
  const [short, old] = [await expiryOf('short'), await expiryOf('old')];
  await client.transaction((tx) => {
    tx.command('sessions', 'renewed', 'pexpireat', [short! + 5]);
    tx.delete(users, 'timed');
  });
  expect(await Promise.all(['short', 'lasting', 'renewed', 'old'].map(expiryOf))).toEqual([
    short,
    null,
    short! + 5,
    old,
  ]);
  expect(await client.topic(sessions).get('old')).toEqual({ user: null });

  for (let n = 0; n < 10; n++) {
    await set('users', 'timed');
    await set('sessions', 'raced', { user: 'timed' }, { ttlMs: 60_000 });
    const deleted = client.del('users', 'timed');
    for (let reads = 0; reads < n % 3; reads++) await client.get('sessions', 'raced');
    await Promise.all([deleted, client.command('sessions', 'raced', 'persist')]);
    expect([await textOf('sessions', 'raced'), await expiryOf('raced')]).toEqual(['{"user":null}', null]);
  }
});

test('deleteMany sets null in rows that are too large for one transaction together', async () => {
  await set('users', 'wordy');
  const text = 'x'.repeat(900_000);
  for (let n = 0; n < 20; n++) await set('sessions', `wordy${n}`, { user: 'wordy', text });
  await expect(client.del('users', 'wordy')).rejects.toMatchObject({ code: 'request-too-large', outcome: 'rejected' });
  const { dependents } = await client.deleteMany('users', { where: { $key: 'wordy' } });
  expect(dependents).toEqual([{ topic: 'sessions', field: 'user', onDelete: 'null', rows: 20 }]);
});

test('a deletion is refused if the schema or a unique does not take the null', async () => {
  await set('users', 'needed');
  await set('issues', 'strict', { assignee: 'needed', slot: 'taken' });
  const refusal = {
    code: 'missing-parent',
    details: { topic: 'issues', key: 'strict', field: 'assignee', onDelete: 'null' },
  };
  await expect(client.del('users', 'needed')).rejects.toMatchObject(refusal);
  await expect(client.deleteMany('users', { where: { $key: 'needed' } })).rejects.toMatchObject(refusal);
  await set('issues', 'strict', { assignee: 'needed', slot: 'one' });
  await set('issues', 'open', { slot: 'one' });
  await expect(client.del('users', 'needed')).rejects.toMatchObject({
    code: 'not-unique',
    details: { otherKey: 'open' },
  });
  expect(await textOf('users', 'needed')).toBe('{}');
});

test('refuse names its row, fails only its own call of a shared batch, and is judged by the end state', async () => {
  await Promise.all(['r1', 'r2', 'r3'].map((id) => set('users', id)));
  await set('issues', 'written', { author: 'r2' });
  expect(await Promise.all(['r1', 'r2', 'r3'].map((id) => codeOf(client.del('users', id))))).toEqual([
    'ok',
    'missing-parent',
    'ok',
  ]);
  const refusal = {
    code: 'missing-parent',
    outcome: 'rejected',
    details: { topic: 'issues', key: 'written', field: 'author', onDelete: 'refuse' },
  };
  expect(await rest('DELETE', '/views/users/entries/r2')).toMatchObject({ status: 409, json: refusal });
  expect(await rest('POST', '/topics/users/erase', { key: 'r2' })).toMatchObject({ status: 409, json: refusal });
  await client.transaction((tx) => {
    tx.delete(users, 'r2');
    tx.delete(issues, 'written');
  });
  expect(await textOf('users', 'r2')).toBeNull();
});

test("typed reads see a transaction's cascades without their declarations, and run again if the rows between have changed", async () => {
  await Promise.all([set('tenants', 'seen'), set('tenants', 'other')]);
  await set('users', 'seen', { tenant: 'seen' });
  await Promise.all([set('issues', 'seen/gone', { tenant: 'seen' }), set('issues', 'seen/kept', { assignee: 'seen' })]);
  await set('lines', 'seen/line', { issue: 'seen/gone' });
  const [ownLines, ownIssues] = [topic('lines', { value: lines.value }), topic('issues', { value: issues.value })];
  const runs: unknown[] = [];
  await client.transaction(async (tx) => {
    tx.delete('tenants', 'seen');
    const unassigned = await tx.find(ownIssues, { where: { assignee: null }, prefix: 'seen/' });
    runs.push([await tx.get(ownLines, 'seen/line'), unassigned.entries.map((entry) => entry.key)]);
    if (runs.length === 1) await rest('PUT', '/views/issues/entries/seen%2Fgone', { tenant: 'other' });
  });
  expect(runs).toEqual([
    [null, ['seen/kept']],
    [{ issue: 'seen/gone' }, ['seen/gone', 'seen/kept']],
  ]);
});

test('deleteMany removes a tenant beyond the limit of del, and refuses before its first step', async () => {
  await Promise.all([set('tenants', 'big', { plan: 'ended' }), set('tenants', 'small')]);
  await set('users', 'big', { tenant: 'big' });
  await fill('issues', 'big/', 2100, () => ({ tenant: 'big', author: 'big', assignee: 'big' }));
  await fill('lines', 'big/', 2100, (n) => ({ issue: `big/${n}` }));
  await set('issues', 'foreign', { tenant: 'small', author: 'big' });
  await expect(client.del('tenants', 'big')).rejects.toMatchObject({
    code: 'request-too-large',
    message: expect.stringContaining('deleteMany'),
  });
  const dependents = [
    { topic: 'issues', field: 'tenant', onDelete: 'delete', rows: 2100 },
    { topic: 'lines', field: 'issue', onDelete: 'delete', rows: 2100 },
    { topic: 'users', field: 'tenant', onDelete: 'delete', rows: 1 },
  ];
  expect((await rest('GET', '/views/tenants/entries/big/dependents')).json).toEqual({
    dependents: [{ topic: 'issues', field: 'author', onDelete: 'refuse', rows: 1 }, ...dependents],
    complete: true,
  });
  const remove = () => client.topic(tenants).deleteMany({ where: { plan: 'ended' } });
  await expect(remove()).rejects.toMatchObject({
    code: 'missing-parent',
    outcome: 'rejected',
    details: { key: 'foreign' },
  });
  expect(await countOf('lines', 'big/')).toBe(2100);
  await client.del('issues', 'foreign');
  expect(await remove()).toEqual({ deleted: 1, dependents });
  expect([await countOf('lines', 'big/'), await countOf('issues', 'big/'), await textOf('tenants', 'small')]).toEqual([
    0,
    0,
    '{}',
  ]);
  expect(await remove()).toEqual({ deleted: 0, dependents: [] });
});

test('a chain is deleted at once by its head, and in steps even if each row refuses the deletion of the next', async () => {
  await fill('links', 'chain', 1500, (n) => ({ up: n === 0 ? null : `chain${n - 1}` }));
  await client.del('links', 'chain0');
  expect(await countOf('links', 'chain')).toBe(0);
  await fill('links', 'held', 1200, (n) => ({ list: 'held', holds: n === 0 ? null : `held${n - 1}` }));
  await set('links', 'held0', { list: 'held', holds: 'held1' });
  expect(await client.topic(links).deleteMany({ where: { list: 'held' } })).toEqual({ deleted: 1200, dependents: [] });
});

test('deleteMany needs no index and no declaration, and works over REST and Nest TCP', async () => {
  await fill('plain', 'p', 12_000, (n) => ({ n }));
  expect(await codeOf(client.find('plain', { where: { n: 1 } }))).toBe('no-index');
  expect((await client.deleteMany('plain', { where: { n: { gte: 11_990 } } })).deleted).toBe(10);
  expect((await rest('POST', '/views/plain/delete-many', { where: { n: [1, 2] } })).json).toEqual({
    deleted: 2,
    dependents: [],
  });
  const tcp = new ClientTCP({ host: '127.0.0.1', port: node.nestPort });
  const answer = firstValueFrom(tcp.send({ cmd: 'deleteMany' }, { view: 'plain', prefix: 'p1110', all: true }));
  expect(await answer.finally(() => tcp.close())).toEqual({ deleted: 11, dependents: [] });
  expect(await countOf('plain', 'p')).toBe(12_000 - 23);
});

test('deleteMany refuses options that would select everything by accident', async () => {
  await set('tenants', 'safe');
  const wrong = [
    undefined,
    {},
    { plan: 'free' },
    { where: {} },
    { where: null },
    { where: undefined, prefix: 's' },
    { where: {}, prefix: 's' },
    { where: { plan: undefined } },
    { where: { plan: { not: [] } } },
    { where: { $key: { startsWith: '' } } },
    { where: { or: [{ plan: 'x' }, { plan: { contains: '' } }] } },
    { where: { paln: null } },
    { where: { plan: 'free' }, limit: 1 },
    { where: { plan: 'x' }, all: true },
    { prefix: '', all: true },
  ];
  for (const options of wrong) {
    const answer = await rest('POST', '/views/tenants/delete-many', options ?? {});
    expect([options, await codeOf(client.deleteMany('tenants', options as never)), answer.status]).toEqual([
      options,
      'bad-request',
      400,
    ]);
  }
  // @ts-expect-error The field is misspelt.
  await expect(client.topic(tenants).deleteMany({ where: { paln: 'x' } })).rejects.toThrow('not in its schema');
  expect(await codeOf(client.deleteMany('tenants', { prefix: undefined as never, all: true }))).toBe('bad-request');
  expect(await textOf('tenants', 'safe')).toBe('{}');
});

test('a user with rights to some keys deletes what belongs to them, and learns only of the rows that it may read', async () => {
  for (const tenant of ['acme/a', 'acme/b']) await set('tenants', tenant);
  await set('users', 'acme/ann', { tenant: 'acme/a' });
  await Promise.all([set('issues', 'acme/1', { tenant: 'acme/a' }), set('issues', 'secret', { tenant: 'acme/b' })]);
  await Promise.all([set('lines', 'acme/1', { issue: 'acme/1' }), set('lines', 'secret', { issue: 'acme/1' })]);
  await set('sessions', 'secret', { user: 'acme/ann' });
  await set('issues', 'secret2', { author: 'acme/ann' });
  const password = 'a long password';
  const [root, ada] = ['root', 'ada'].map((user) => `Basic ${btoa(`${user}:${password}`)}`);
  await rest('PUT', '/users/root', { password, allow: ['admin'] });
  const allow = ['read,write tenants/acme/*', ...['users', 'issues', 'lines'].map((name) => `read ${name}/acme/*`)];
  await rest('PUT', '/users/ada', { password, allow }, root);
  const own = await TidelineClient.connect({ addresses: [node.address], user: 'ada', password });
  try {
    const withheld = (onDelete: string) => ({ topic: null, field: null, onDelete, rows: null });
    const dependents = [
      { topic: 'issues', field: 'tenant', onDelete: 'delete', rows: 1 },
      { topic: 'lines', field: 'issue', onDelete: 'delete', rows: 1 },
      { topic: 'users', field: 'tenant', onDelete: 'delete', rows: 1 },
      withheld('delete'),
      withheld('null'),
    ];
    const preview = await rest('GET', '/views/tenants/entries/acme%2Fa/dependents', undefined, ada);
    expect(preview.json).toEqual({ dependents: [...dependents, withheld('refuse')], complete: true });
    const refusal = await rest('DELETE', '/views/tenants/entries/acme%2Fa', undefined, ada);
    expect([refusal.status, JSON.stringify(refusal.json).includes('secret')]).toEqual([409, false]);
    await rest('DELETE', '/views/issues/entries/secret2', undefined, root);

    const behind = (tenant: string) =>
      own.transaction(async (tx) => {
        tx.delete(tenants, tenant);
        throw new Error(`found ${JSON.stringify(await tx.get(lines, 'acme/1'))}`);
      });
    await expect(behind('acme/a')).rejects.toThrow('found null');
    await expect(behind('acme/b')).rejects.toMatchObject({ code: 'forbidden' });

    expect(await codeOf(own.deleteMany('tenants', { where: { plan: 'free' } }))).toBe('forbidden');
    expect(await codeOf(own.deleteMany('issues', { prefix: 'acme/', all: true }))).toBe('forbidden');
    expect(await own.deleteMany('tenants', { where: { $key: { startsWith: 'acme/a' } } })).toEqual({
      deleted: 1,
      dependents,
    });
  } finally {
    await own.close();
  }
});
