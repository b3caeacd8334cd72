import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import { firstValueFrom } from 'rxjs';
import { z } from 'zod';
import type { FindOptions, TidelineClient } from '#client';
import { fold, table, topic } from '#views';
import { call } from '../../sim/nodes/rest-calls.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';

const teams = topic('teams', {
  value: z.object({ name: z.string().optional(), size: z.int().optional() }),
  unique: ['name', 'emial' as 'name'],
});
const task = z.object({ team: z.string(), state: z.string(), owner: z.string(), size: z.int(), at: z.coerce.date() });
const tasks = topic('tasks', { value: task, partitions: 3, by: [['team', 'at']], belongsTo: { team: teams } });
const open = table(tasks)
  .filter(({ state }) => state === 'open')
  .view({ name: 'open', version: 1, by: [['at'], ['size']] });
const votes = topic('votes', { events: { cast: z.object({}) }, partitions: 4 });
const initial: { n: number; star?: boolean } = { n: 0 };
const scores = fold(votes, {
  name: 'scores',
  version: 1,
  initial,
  on: ({ n }) => (n > 0 ? { n: 2, star: true } : { n: 1 }),
  by: [['star']],
});

let node: TestNode;
let client: TidelineClient;
const warnings: string[] = [];
const taken = (): string[] => warnings.splice(0);

beforeAll(async () => {
  node = await startTestNode({
    views: [teams, tasks, open, votes, scores],
    onQueryWarning: (text) => warnings.push(text),
  });
  ({ client } = node);
  expect(taken()).toEqual([expect.stringContaining('topic teams: unique names the field emial')]);
  await client.topic(teams).set('red', {});
  await client.topic(tasks).set('t', { team: 'red', state: 'open', owner: 'ann', size: 1, at: new Date(0) });
  await client.topic(votes).append([...'abcdefgha'].map((key) => ({ key, type: 'cast', value: {} })));
});
afterEach(() => expect(taken()).toEqual([]));
afterAll(() => node.stop());

test('the test node warns once of each missing index, whoever asks, and never with a value', async () => {
  const handle = client.topic(tasks);
  for (const owner of ['secret', 'ann']) await handle.find({ where: { owner }, orderBy: 'size' });
  await client.transaction((tx) => tx.first(tasks, { state: 'secret' }));
  await firstValueFrom(client.live(() => client.view(open).find({ where: { owner: 'secret' } })));
  await client.view(scores).find({ orderBy: 'n' });
  await handle.find({ where: { team: 'secret', state: 'open' }, orderBy: 'at' });
  const told = taken();
  expect(told.map((text) => /^no index serves a query of .* Add (.*)$/.exec(text)?.[1])).toEqual([
    "['owner', 'size'] to the option by of tasks",
    "['state'] to the option by of tasks",
    "['owner'] to the option by of open",
    "['n'] to the option by of scores",
    "['team', 'state', 'at'] to the option by of tasks",
  ]);
  expect(told.join()).not.toContain('secret');
});

test("a served query, one of keys, an ad-hoc one and a constraint's own cause no warning", async () => {
  await client.topic(tasks).find({ where: { team: 'red' }, orderBy: 'at' });
  await client.topic(tasks).find({ where: { $key: 't', size: 1 } });
  await client.topic(tasks).find();
  await client.topic(teams).first({ name: 'Red', size: 1 });
  const rest = { httpAddress: new URL(node.url).host };
  expect(await call(rest, '/v1/views/tasks/find?adHoc=true', { body: { where: { size: 1 } } })).toMatchObject({
    total: 1,
  });
  await client.topic(teams).set('blue', {});
  await client.topic(teams).del('blue');
});

test.each<[FindOptions, RegExp]>([
  [{ where: { sice: 1 } }, /field 'sice', but it is missing in the one row/],
  [{ where: { or: [{ size: 1 }, { onwer: { not: 'secret' } }] } }, /field 'onwer', but it is missing/],
  [{ orderBy: ['size', 'due'] }, /field 'due', but it is missing/],
  [{ where: { at: { gt: 7 } } }, /field 'at', but it gives a number.* is a date, so give a Date/],
  [{ orderBy: 'size', from: 'secret' }, /field 'size', but it gives a text.* is a number/],
])('a view without a schema warns once of the field in %j', async (query, expected) => {
  for (let i = 0; i < 2; i++) await client.find('open', query);
  const told = taken().filter((text) => !text.startsWith('no index'));
  expect(told).toEqual([expect.stringMatching(expected)]);
  expect(told[0]).not.toContain('secret');
});

test('a field that only another partition has, or that is asked to be null, causes no warning', async () => {
  expect(await client.view(scores).find({ where: { star: true } })).toMatchObject({ total: 1 });
  await client.find('open', { where: { size: 1, at: new Date(0), deletedAt: null } });
  expect(taken()).toEqual([expect.stringContaining('no index serves')]);
});

test('a node with a constraint on a list warns of it, and still serves reads and other topics', async () => {
  const lots = topic('lots', { value: z.object({ tags: z.array(z.string()) }), unique: ['tags' as never] });
  const other = await startTestNode({ views: [lots], onQueryWarning: (text) => warnings.push(text) });
  try {
    await other.client.set('default', 'k', 'v');
    expect((await other.client.topic(lots).find()).total).toBe(0);
    await expect(other.client.topic(lots).set('k', { tags: [] })).rejects.toMatchObject({ code: 'invalid-value' });
    expect(taken()).toEqual([expect.stringContaining('topic lots: unique names the list tags')]);
  } finally {
    await other.stop();
  }
});
