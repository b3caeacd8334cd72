import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { firstValueFrom } from 'rxjs';
import { z } from 'zod';
import { json, type TidelineClient } from '#client';
import { tryOnStoredData } from '#view-files';
import { topic } from '#views';
import { startTestNode, type TestNode } from '../../support/test-node.js';

const member = z.object({
  email: z.string().toLowerCase().optional(),
  team: z.string().optional(),
  name: z.string().optional(),
});
const teams = topic('teams', { value: z.object({}) });
const members = topic('members', {
  value: member,
  partitions: 2,
  unique: ['email', ['team', 'name']],
  belongsTo: { team: teams },
});

const account = z.object({
  email: z.string(),
  deletedAt: z.coerce.date().nullish(),
  state: z.string().default('active'),
  nick: z.string().optional(),
});
const accounts = topic('accounts', {
  value: account,
  partitions: 2,
  unique: [
    { fields: 'email', where: { deletedAt: null } },
    { fields: ['nick'], where: { or: [{ state: { not: 'closed' } }, { $key: { startsWith: 'staff/' } }] } },
  ],
});

let node: TestNode;
let client: TidelineClient;
beforeAll(async () => {
  node = await startTestNode({ topics: ['old:2', 'signups', 'closed'], views: [members, accounts] });
  ({ client } = node);
});
afterAll(() => node.stop());

test('a dry run checks new constraints against the stored entries, as readers get them', async () => {
  const old = topic('old', { value: member, unique: ['email', 'name'], belongsTo: { team: teams } });
  await client.set('teams', 'red', json({}));
  const rows = Array.from({ length: 1200 }, (_, n) => ({
    key: `m${n}`,
    value: json({ email: `${n}@x`, team: 'red' }),
  }));
  await client.append('old', rows);
  expect((await tryOnStoredData(client, [teams, old], { scope: 'entries' })).findings).toEqual([]);
  await client.set('old', 'twin', json({ email: '7@X', team: 'blue' }));
  const breach = { topic: 'old', action: 'break a constraint', count: 1, of: 1201 };
  expect((await tryOnStoredData(client, [teams, old], { scope: 'entries' })).findings).toMatchObject([
    { ...breach, note: 'unique email: keys "m7" and "twin" have the same value' },
    { ...breach, note: 'belongsTo team: key "twin" belongs to "blue", which topic teams lacks' },
  ]);
});

test('a softly deleted row frees its value, and its restoration is checked again', async () => {
  const typed = client.topic(accounts);
  const taken = { code: 'not-unique', details: { field: 'email', otherKey: 'second' } };
  await typed.set('first', { email: 'a@x' });
  await expect(typed.set('second', { email: 'a@x' })).rejects.toMatchObject({ code: 'not-unique' });
  await client.transaction((tx) => {
    tx.set(accounts, 'second', { email: 'a@x' });
    tx.set(accounts, 'first', { email: 'a@x', deletedAt: new Date() });
  });
  await expect(typed.update('first', (old) => ({ ...old!, deletedAt: null }))).rejects.toMatchObject(taken);
  await typed.update('second', (old) => ({ ...old!, state: 'paused' }));

  await typed.set('staff/sue', { email: 's@x', nick: 'sue', state: 'closed' });
  await typed.set('gone', { email: 'g@x', nick: 'sue', state: 'closed' });
  await expect(typed.set('gone', { email: 'g@x', nick: 'sue' })).rejects.toMatchObject({
    details: { field: 'nick', otherKey: 'staff/sue' },
  });
  expect(await typed.get('staff/sue')).toStrictEqual({ email: 's@x', nick: 'sue', state: 'closed' });
});

test('of writers who restore rows at once, one gets the value, even if more rows share it than a query may parse', async () => {
  const gone = json({ email: 'many@x', nick: 'many', deletedAt: new Date(), state: 'closed' });
  for (let part = 0; part < 11; part++)
    await client.append(
      'accounts',
      Array.from({ length: 1000 }, (_, n) => ({ key: `old-${part}-${n}`, value: gone })),
    );
  for (const restored of [{ email: 'many@x' }, { email: 'many@x', nick: 'many', deletedAt: new Date() }]) {
    const write = (n: number): Promise<string> =>
      client
        .transaction((tx) => tx.set(accounts, `old-${restored.nick ? 1 : 2}-${n}`, restored))
        .then(
          () => 'ok',
          ({ code }) => code,
        );
    const ends = await Promise.all([0, 1, 2, 3, 4, 5].map(write));
    expect(ends.toSorted()).toEqual([...Array.from({ length: 5 }, () => 'not-unique'), 'ok']);
  }
});

test('a dry run counts only the stored rows that match the condition of a unique', async () => {
  const rows = [{ state: 'closed' }, { state: 'closed' }, {}, { state: 'paused' }];
  await client.append(
    'closed',
    rows.map((row, n) => ({ key: `r${n}`, value: json({ email: 'a@x', ...row }) })),
  );
  const findingsFor = async (state: string | { not: string }): Promise<unknown> => {
    const closed = topic('closed', { value: account, unique: [{ fields: 'email', where: { state } }] });
    return (await tryOnStoredData(client, [closed], { scope: 'entries' })).findings;
  };
  expect(await findingsFor('active')).toEqual([]);
  expect(await findingsFor({ not: 'closed' })).toMatchObject([
    { count: 1, note: 'unique email where {"state":{"not":"closed"}}: keys "r2" and "r3" have the same value' },
  ]);
});

test('an append of as many records as the declaration names is taken, and takes effect once', async () => {
  const { recordsMax = 0 } = (await client.declaration('members'))!;
  const keys = Array.from({ length: recordsMax }, (_, n) => `bulk-${n}`);
  await client.append(
    'teams',
    keys.map((key) => ({ key, value: json({}) })),
  );
  const rows = keys.map((key) => ({ key, value: json({ email: key, team: key, name: key }) }));
  const ranges = await client.append('members', rows, { idempotencyKey: 'bulk' });
  await client.del('teams', keys[0]);
  expect(await client.append('members', rows, { idempotencyKey: 'bulk' })).toEqual(ranges);
  expect((await client.find('members', { prefix: 'bulk-', limit: 0 })).total).toBe(999);
});

test('the client and REST describe the constraints of a child and of its parent', async () => {
  const constraints = {
    unique: [{ fields: ['email'] }, { fields: ['team', 'name'] }],
    belongsTo: [{ field: 'team', topic: 'teams', onDelete: 'delete' }],
    referencedBy: [],
  };
  expect((await client.declaration('members'))!.constraints).toEqual(constraints);
  expect(await (await fetch(`${node.url}/v1/topics/teams/schemas`)).json()).toMatchObject({
    constraints: { unique: [], belongsTo: [], referencedBy: [{ topic: 'members', field: 'team', onDelete: 'delete' }] },
  });
});

test("a view's description counts a client once for all its live queries", async () => {
  const lists = ['red', 'blue'].map((team) => client.live(() => client.topic(members).find({ where: { team } })));
  const subscriptions = lists.map((list) => list.subscribe());
  await Promise.all(lists.map((list) => firstValueFrom(list)));
  expect(await (await fetch(`${node.url}/v1/views/members`)).json()).toMatchObject({
    followers: { live: 1, watches: 0 },
  });
  for (const subscription of subscriptions) subscription.unsubscribe();
});

test("a consumer's transaction obeys constraints", async () => {
  await client.append(
    'signups',
    ['first', 'second'].map((key) => ({ key, value: 'same@x' })),
  );
  const stop = new AbortController();
  const ends: string[] = [];
  await client.consume(
    'signups',
    { group: 'g', from: 'earliest', signal: stop.signal },
    async ({ key, value }, { transaction }) => {
      const end = await transaction((tx) => tx.set(members, String(key), { email: String(value) })).then(
        () => 'ok',
        ({ code }) => code,
      );
      if (ends.push(end) === 2) stop.abort();
    },
  );
  expect(ends).toEqual(['ok', 'not-unique']);
});
