import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { ClientTCP } from '@nestjs/microservices';
import { firstValueFrom } from 'rxjs';
import { z } from 'zod';
import { TidelineClient } from '#client';
import { View, fold, max, table, top, topic, type DecimalText } from '#views';
import { ask, call } from '../../sim/nodes/rest-calls.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';

const article = z.object({
  author: z.object({ name: z.string() }),
  tags: z.array(z.string()),
  at: z.coerce.date(),
  state: z.enum(['draft', 'public']).default('public'),
  body: z.string().optional(),
});
const articles = topic('articles', { value: article, partitions: 3, by: [['tags', 'at'], ['author.name']] });
const cards = table(articles)
  .map(({ author, tags }) => ({ name: author.name, tagCount: tags.length }))
  .view({ name: 'cards', version: 1, by: [['name', 'tagCount']] });
const tagged = table(articles)
  .filter(({ tags }) => tags.includes('a'))
  .view({ name: 'tagged', version: 1, by: [['at']] });
const sized = table(articles)
  .map(({ at, tags }) => ({ at, size: tags.length }))
  .view({ name: 'sized', version: 1, dates: ['at'], by: [['at']] });
const shifts = topic('shifts', { value: z.object({ day: z.coerce.date(), at: z.coerce.date() }), by: [['at']] });
const days = table(shifts)
  .groupBy(({ day }) => ({ day }))
  .aggregate({ at: max(({ at }) => at), last: top(1, ({ at }) => at) })
  .view({ name: 'days', version: 1, by: [['at']], sorted: { at: ({ at }) => at.getTime() }, publishTo: 'day-changes' });
const notes = topic('notes', { value: z.object({ n: z.int() }) });
const holds = topic('holds', { value: z.object({ seat: z.int() }), compact: true, by: [['seat']] });
const votes = topic('votes', { events: { cast: z.object({}) } });
const scores = fold(votes, {
  name: 'scores',
  version: 1,
  initial: { n: 0 },
  on: ({ n }) => ({ n: n + 1 }),
  by: [['n']],
});

let node: TestNode;
let rest: { httpAddress: string };
let client: TidelineClient;
const keysOf = ({ entries }: { entries: readonly { key: string }[] }) => entries.map(({ key }) => key);

beforeAll(async () => {
  // Some topics are not declared, so their queries have no index.
  node = await startTestNode({
    views: [articles, cards, tagged, sized, holds, votes, scores, shifts, days],
    topics: ['plain:2', 'notes', 'day-changes'],
    onQueryWarning: () => undefined,
  });
  ({ client } = node);
  rest = { httpAddress: new URL(node.url).host };
  for (let n = 0; n < 6; n++) {
    const value = { author: { name: n % 2 ? 'ann' : 'bob' }, tags: n < 4 ? ['a', 'b'] : ['b'], at: 1000 * (10 - n) };
    await call(rest, `/v1/views/articles/entries/${n < 3 ? 'acme' : 'other'}-${n}`, { method: 'PUT', body: value });
  }
});
afterAll(() => node.stop());

test('the client, REST and Nest TCP answer one query alike, and share its cursor', async () => {
  const query = { where: { tags: ['a'], state: 'public' }, orderBy: 'at', from: new Date(8000), limit: 2 } as const;
  const typed = await client.topic(articles).find(query);
  expect([keysOf(typed), typed.total, typed.entries[0].value.at]).toEqual([['acme-2', 'acme-1'], 3, new Date(8000)]);
  const same = { entries: [{ key: 'acme-2' }, { key: 'acme-1' }], total: 3, cursor: typed.cursor };
  expect(await call(rest, '/v1/views/articles/find', { body: query })).toMatchObject(same);
  const tcp = new ClientTCP({ host: '127.0.0.1', port: node.nestPort });
  const last = await firstValueFrom(
    tcp.send({ cmd: 'find' }, { view: 'articles', ...query, cursor: typed.cursor, total: false }),
  );
  tcp.close();
  expect(last).toEqual({ entries: [expect.objectContaining({ key: 'acme-0' })], cursor: null });
  const wrong = await ask(rest, '/v1/views/articles/find', { body: { where: { at: { gt: 1 } } } });
  expect([wrong.status, wrong.json]).toMatchObject([400, { details: { parameter: 'where.at' } }]);
});

test('operators, alternatives and several sort keys mean the same to the client, REST and Nest TCP', async () => {
  const query = {
    where: {
      at: { gt: new Date(5000) },
      $key: { not: 'acme-0' },
      or: [{ 'author.name': { startsWith: 'B', mode: 'insensitive' } }, { tags: { all: ['a', 'b'] } }],
    },
    orderBy: [['author.name', 'desc'], 'body', 'at'],
    nulls: 'last',
    limit: 3,
  } as const;
  const typed = await client.topic(articles).find(query);
  expect([keysOf(typed), typed.total]).toEqual([['other-4', 'acme-2', 'other-3'], 4]);
  const same = { entries: keysOf(typed).map((key) => ({ key })), total: 4, cursor: typed.cursor };
  expect(await call(rest, '/v1/views/articles/find', { body: query })).toMatchObject(same);
  const tcp = new ClientTCP({ host: '127.0.0.1', port: node.nestPort });
  const last = await firstValueFrom(tcp.send({ cmd: 'find' }, { view: 'articles', ...query, cursor: typed.cursor }));
  tcp.close();
  expect(last).toMatchObject({ entries: [{ key: 'acme-1' }], total: 4, cursor: null });
  const { where, orderBy } = query;
  expect(await client.topic(articles).first(where, { orderBy })).toMatchObject({ key: 'other-4' });
  expect(await client.transaction((tx) => tx.first(articles, where, { orderBy }))).toMatchObject({ key: 'other-4' });
});

test('topics, projections and derived views have the last write, and describe their indexes', async () => {
  await client.topic(articles).set('other-6', { author: { name: 'cy' }, tags: [], at: new Date(0) });
  expect(await client.topic(articles).first({ 'author.name': 'cy' })).toMatchObject({ key: 'other-6' });
  expect((await client.view(cards).first({ name: 'cy' }))!.value).toEqual({ name: 'cy', tagCount: 0 });
  await client.topic(articles).del('other-6');
  expect(await client.view(cards).first({ name: 'cy' })).toBeNull();
  await client.topic(votes).append(['a', 'b', 'b'].map((key) => ({ key, type: 'cast', value: {} })));
  expect(keysOf(await client.view(scores).find({ orderBy: 'n', order: 'desc' }))).toEqual(['b', 'a']);
  const described = await Promise.all(
    ['articles', 'cards', 'scores'].map((view) => call<{ by: unknown }>(rest, `/v1/views/${view}`)),
  );
  expect(described.map(({ by }) => by)).toEqual([articles.by, [['name', 'tagCount']], [['n']]]);
});

test('derived views are queried by dates and give dates', async () => {
  const at = new Date(8000);
  expect((await client.view(tagged).first({ at }))!.value.at).toEqual(at);
  expect((await client.view(sized).first({ at }))!.value).toEqual({ at, size: 2 });
  expect((await client.view<{ at: string }>('sized').get('acme-2'))!.at).toBe(at.toJSON());
});

test("PostgreSQL's texts of days and times are found by dates, and a view gives dates that no option lists", async () => {
  const [first, second, third] = [1, 2, 3].map((day) => new Date(Date.UTC(2026, 2, day)));
  const view = client.view(days);
  const watch = view.watch();
  const live = client.live(async () => (await view.find({ where: { day: second } })).entries[0]?.value.at);
  const following = (async () => {
    for await (const at of live) if (at !== undefined) return at;
    return null;
  })();
  for (const day of ['2026-03-03', '2026-03-01', '2026-03-02'])
    await client.set('shifts', day, JSON.stringify({ day, at: `${day}T00:00:00.000000Z` }));
  for (const handle of [client.topic(shifts), view] as unknown as (typeof view)[]) {
    const timesOf = async (query: Parameters<typeof view.find<'at' | 'day'>>[0]) =>
      (await handle.find(query)).entries.map(({ value }) => value.at);
    for (const field of ['at', 'day'] as const) {
      expect(await timesOf({ where: { [field]: second } })).toEqual([second]);
      expect(await timesOf({ where: { [field]: { gte: first, lt: third } }, orderBy: field })).toEqual([first, second]);
      const { cursor } = await handle.find({ orderBy: field, order: 'desc', to: third, limit: 1 });
      expect(await timesOf({ orderBy: field, order: 'desc', to: third, cursor })).toEqual([first]);
    }
  }
  const rowOf = (at: Date) => ({ day: at, at, last: [{ day: at, at }] });
  expect(await view.get(second.toJSON())).toEqual(rowOf(second));
  expect((await view.page({ sorted: 'at' })).entries.map(({ value }) => value)).toEqual(
    [first, second, third].map(rowOf),
  );
  for await (const event of watch) {
    if (event.type !== 'put') continue;
    expect(event.entry.value).toEqual(rowOf(new Date(event.entry.key)));
    break;
  }
  expect(await following).toEqual(second);
  const json = JSON.stringify(rowOf(second));
  expect(await call(rest, `/v1/views/days/entries/${second.toJSON()}`)).toEqual(JSON.parse(json));
  await node.drained();
  expect((await client.get('day-changes', second.toJSON()))!.value.toString()).toBe(json);
});

test('an entry that does not fit fails a page with its key, unless skipInvalid sets it apart', async () => {
  await client.append(
    'notes',
    ['{"n":1}', '{"n":"two"}', 'no JSON', '{"n":4}', '{"n":5}'].map((value, i) => ({ key: `n${i}`, value })),
  );
  const handle = client.topic(notes);
  await expect(handle.find()).rejects.toThrow(/key "n1", field n: .* skipInvalid: true/);
  const page = await handle.find({ skipInvalid: true, limit: 4 });
  expect([keysOf(page), page.total]).toEqual([['n0', 'n3'], 5]);
  expect(page.invalid).toMatchObject(['n1', 'n2'].map((key) => ({ key, error: { code: 'invalid-value' } })));
  const next = () => handle.find({ skipInvalid: true, cursor: page.cursor });
  expect(await firstValueFrom(client.live(next))).toMatchObject({ entries: [{ key: 'n4' }], invalid: [] });
  expect((await client.view('notes').find({ skipInvalid: true })).invalid).toMatchObject([{ key: 'n2' }]);
  await expect(handle.find({ skipInvalid: 'no' as never })).rejects.toThrow('skipInvalid is true or false');
});

test('an index of a compacted topic has no rejected write and no expired entry', async () => {
  const handle = client.topic(holds);
  await handle.set('a', { seat: 1 }, { ttlMs: 60_000 });
  await handle.set('b', { seat: 1 });
  await expect(handle.set('b', { seat: 2 }, { ifAbsent: true })).rejects.toMatchObject({ code: 'condition-failed' });
  await client.command('holds', 'c', 'setnx', ['{"seat":1}']);
  expect(keysOf(await handle.find({ where: { seat: 1 } }))).toEqual(['a', 'b', 'c']);
  await node.advance('1m');
  expect(await handle.find({ where: { seat: 1 }, limit: 0 })).toMatchObject({ total: 2 });
});

test('wrong names and values do not compile, and undefined is refused', async () => {
  const handle = client.topic(articles);
  const mistakes = () => [
    // @ts-expect-error The field is misspelt.
    handle.find({ where: { tag: 'a' } }),
    // @ts-expect-error The state is none of the schema's.
    handle.find({ where: { state: 'gone' } }),
    // @ts-expect-error A list gives no order.
    handle.find({ orderBy: 'tags' }),
    // @ts-expect-error A list gives no order, also as a later sort key.
    handle.find({ orderBy: ['at', ['tags', 'desc']] }),
    // @ts-expect-error A direction belongs into a pair with its field.
    handle.find({ orderBy: ['at', 'desc'] }),
    // @ts-expect-error The operator is misspelt.
    handle.find({ where: { at: { gt: new Date(), lessThan: new Date() } } }),
    // @ts-expect-error A date is not compared with a number.
    handle.find({ where: { at: { gt: 5 } } }),
    // @ts-expect-error A number contains no text.
    client.view(cards).find({ where: { tagCount: { contains: '1' } } }),
    // @ts-expect-error The state is none of the schema's.
    handle.find({ where: { state: { not: 'gone' } } }),
    // @ts-expect-error The field of an alternative is misspelt.
    handle.find({ where: { or: [{ tags: 'a' }, { tags: 'b', stat: 'draft' }] } }),
    // @ts-expect-error The row has no field named or.
    handle.find({ where: { or: 'a' } }),
    // @ts-expect-error Null is no value of equals.
    handle.first({ body: { equals: null } }),
    // @ts-expect-error Decimal texts would be compared by their characters.
    client.view<{ total: DecimalText }>('sums').find({ where: { total: { gt: '9' } } }),
    // These are no mistakes.
    client.view<{ or: number; n: number }>('v').find({ where: { or: [{ or: [1, 2] }, { or: { gt: 1 }, n: 1 }] } }),
    client.find('v', { where: { a: { not: null }, or: [{ b: 1 }, { $key: { contains: 'k' } }] }, orderBy: ['a', 'b'] }),
    // @ts-expect-error The bound has another type than the field.
    client.view(cards).find({ orderBy: 'tagCount', from: 'a' }),
    // @ts-expect-error The nested field is misspelt.
    handle.first({ 'author.nam': 'a' }),
    // @ts-expect-error A projection's state has no such field.
    client.view(scores).find({ where: { m: 1 } }),
    // @ts-expect-error The field of the index is misspelt.
    topic('t', { value: article, by: [['tags', 'when']] }),
    // @ts-expect-error The row has no such field.
    table(articles).view({ name: 'v', version: 1, by: [['name']] }),
    // @ts-expect-error The state has no such field.
    fold(votes, { name: 'v', version: 1, initial: { n: 0 }, on: (state) => state, by: [['m']] }),
    // @ts-expect-error The state has no such field.
    View<{ n: number }>({ topic: 'votes', name: 'v', version: 1, by: [['m']] }),
  ];
  void mistakes;
  await expect(handle.find({ where: { state: undefined as never } })).rejects.toThrow('where.state is undefined');
  await expect(handle.first(undefined as never)).rejects.toThrow('where is an object');
  expect(await handle.find({ where: { tags: [] } })).toEqual({ entries: [], total: 0, cursor: null });
});

test('a page is full however large its entries are, and a query beyond the bound prints its index', async () => {
  const plain = client.view<{ n: number; text?: string }>('plain');
  await Promise.all(Array.from({ length: 12 }, (_, n) => plain.set(`large-${n}`, { n, text: 'x'.repeat(900_000) })));
  const page = await plain.find({ orderBy: 'n', offset: 1, limit: 10 });
  expect([page.entries.map(({ value }) => value.n), page.total]).toEqual([[1, 2, 3, 4, 5, 6, 7, 8, 9, 10], 12]);
  await client.append(
    'plain',
    Array.from({ length: 11_000 }, (_, n) => ({ key: `k${n}`, value: JSON.stringify({ n }) })),
  );
  await expect(plain.find({ where: { n: 1 } })).rejects.toMatchObject({
    code: 'no-index',
    message: expect.stringContaining("by: [['n']]"),
    details: { by: [['n']] },
  });
  expect(await plain.find({ limit: 1, offset: 11_011 })).toMatchObject({
    entries: [{ key: 'large-9' }],
    total: 11_012,
  });
});

test('a reader of some keys finds and counts only among those', async () => {
  const addUser = async (name: string, rule: string, token?: string) =>
    (
      await call<{ token: string }>(rest, '/v1/users', {
        body: { name, allow: [rule], token: true },
        ...(token && { token }),
      })
    ).token;
  const token = await addUser('acme', 'read articles/acme-*', await addUser('root', 'admin'));
  const reader = await TidelineClient.connect({ addresses: [node.address], token });
  const handle = reader.topic(articles);
  try {
    expect(await handle.find({ prefix: 'acme-', where: { tags: 'b' }, limit: 0 })).toMatchObject({ total: 3 });
    expect(await handle.find({ where: { $key: ['acme-1', 'acme-9'] } })).toMatchObject({ total: 1 });
    expect(await handle.find({ where: { $key: { startsWith: 'acme-' } } })).toMatchObject({ total: 3 });
    expect(await handle.find({ prefix: 'acme-', where: { or: [{ $key: 'other-4' }] } })).toMatchObject({ total: 0 });
    for (const query of [
      { where: { $key: { not: 'acme-1' } } },
      { where: { $key: { startsWith: 'acme-', mode: 'insensitive' as const } } },
      { where: { or: [{ $key: 'acme-1' }, { tags: 'b' }] } },
      { where: { tags: 'b' }, limit: 0 },
      { prefix: 'a' },
      { where: { $key: ['acme-1', 'other-4'] } },
    ])
      await expect(handle.find(query)).rejects.toMatchObject({ code: 'forbidden' });
  } finally {
    await reader.close();
  }
});
