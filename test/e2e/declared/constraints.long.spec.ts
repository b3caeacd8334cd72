import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { z } from 'zod';
import { json, type TidelineClient } from '#client';
import { tryOnStoredData } from '#view-files';
import { topic } from '#views';
import { startTestNode, type TestNode } from '../../../apps/package/src/testing.js';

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

let node: TestNode;
let client: TidelineClient;
beforeAll(async () => {
  node = await startTestNode({ topics: ['old:2', 'signups'], views: [members] });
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
