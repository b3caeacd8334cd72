import { afterAll, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { TidelineClient, topic, type QueryOptions, type TransactionScope } from '#client';
import { SeededRng, randomBelow } from '#kernel';
import { table } from '#views';
import { startTestNode, type TestNode } from '../../support/test-node.js';

const member = z.object({ team: z.string(), rank: z.number().default(0) });
type Member = z.output<typeof member>;
const members = topic('members', { partitions: 3, value: member, by: [['team', 'rank']] });
const teams = table(members)
  .map(({ team }) => ({ team }))
  .view({ name: 'teams', version: 1 });

let node: TestNode;
let client: TidelineClient;
let other: TidelineClient;
beforeAll(async () => {
  // Some topics are not declared, so their queries have no index.
  node = await startTestNode({
    topics: ['notes', 'requests', 'unindexed'],
    views: [members, teams],
    onQueryWarning: () => undefined,
  });
  ({ client } = node);
  other = await TidelineClient.connect({ addresses: [node.address], clock: node.clock });
});
afterAll(async () => {
  await other.close();
  await node.stop();
});

const put = (key: string, team: string, rank = 0, options = {}) =>
  other.topic(members).set(key, { team, rank }, options);
beforeEach(async () => {
  const { entries } = await other.topic(members).find({ limit: 1000 });
  await Promise.all(entries.map(({ key }) => other.del('members', key)));
  await Promise.all([put('ann', 'red', 1), put('bob', 'red', 2), put('cy', 'red', 3), put('dan', 'blue', 1)]);
});

const RED = { where: { team: 'red' }, orderBy: 'rank' } as const;
const join = async (tx: TransactionScope, key: string, team: string): Promise<boolean> => {
  const hasRoom = (await tx.find(members, { where: { team }, limit: 0 })).total < 3;
  if (hasRoom) tx.set(members, key, { team });
  return hasRoom;
};

/** Returns how often a transaction runs if another writer acts once between its query and its commit. */
const runsOf = async (
  read: (tx: TransactionScope) => unknown,
  change: () => unknown,
  writes = true,
): Promise<number> => {
  let runs = 0;
  await client.transaction(async (tx) => {
    await read(tx);
    if (runs++ === 0) await change();
    if (writes) tx.set('notes', 'seen', '');
  });
  return runs;
};

test('of ten racers for a team of three, three get in', async () => {
  const racers = Array.from({ length: 10 }, (_, i) =>
    [client, other][i % 2].transaction((tx) => join(tx, `m${i}`, 'new')),
  );
  expect((await Promise.all(racers)).filter(Boolean)).toHaveLength(3);
  expect((await client.topic(members).find({ where: { team: 'new' } })).total).toBe(3);
});

test('racers with different queries run once, and share rounds', async () => {
  let runs = 0;
  const keys = Array.from({ length: 100 }, (_, i) => `m${i}`);
  await Promise.all(keys.map((key) => client.transaction((tx) => (runs++, join(tx, key, key)))));
  const { entries } = await client.find('members', { prefix: 'm' });
  // The records of a round have one batch in each partition, and so one log time.
  expect(new Set(entries.map(({ logTime }) => logTime)).size).toBeLessThan(30);
  expect([runs, entries.length]).toEqual([100, 100]);
});

describe('a transaction runs again exactly if what it has seen changes', () => {
  const reads: Record<string, (tx: TransactionScope) => unknown> = {
    all: (tx) => tx.find(members, { ...RED, total: false }),
    count: (tx) => tx.find(members, { ...RED, limit: 0 }),
    first: (tx) => tx.first(members, RED.where, { orderBy: 'rank' }),
    last: (tx) => tx.first(members, RED.where, { orderBy: 'rank', order: 'desc' }),
    none: (tx) => tx.first(members, { team: 'green' }),
    keys: (tx) => tx.find(members, { where: { $key: ['cy', 'eve'] } }),
  };
  test.each<[string, () => Promise<unknown>, string]>([
    ['a row enters at the beginning', () => put('eve', 'red', 0), 'all count first keys'],
    ['a row enters at the end', () => put('fay', 'red', 9), 'all count last'],
    ['a row changes', () => put('bob', 'red', 2.5), 'all'],
    ['a row is deleted', () => other.del('members', 'ann'), 'all count first'],
    ['a row moves to another team', () => put('cy', 'green'), 'all count last none keys'],
    ['another row changes', () => put('dan', 'blue', 7), ''],
  ])('when %s', async (_what, change, expected) => {
    let [waiting, open] = [Object.keys(reads).length, (): void => undefined];
    const changed = new Promise<void>((resolve) => (open = resolve)).then(change);
    const afterAllReads = () => (--waiting === 0 && open(), changed);
    const runs = await Promise.all(Object.values(reads).map((read) => runsOf(read, afterAllReads)));
    expect(
      Object.keys(reads)
        .filter((_, i) => runs[i] > 1)
        .join(' '),
    ).toBe(expected);
  });

  test('also if it only reads, or throws', async () => {
    expect(await runsOf(reads['count'], () => put('eve', 'red'), false)).toBe(2);
    const call = client.transaction(async (tx) => {
      const { total } = await tx.find(members, RED);
      if (total === 3) return total;
      await other.del('members', 'eve');
      throw new RangeError('too many');
    });
    expect(await call).toBe(3);
  });

  test('when a row expires', async () => {
    await put('eve', 'red', 9, { ttlMs: 60_000 });
    expect(await runsOf(reads['count'], () => node.advance('2m'))).toBe(2);
  });
});

test("random queries behind a transaction's own writes give what they give after its commit", async () => {
  const rng = new SeededRng(1);
  const pick = <T>(...all: T[]): T => all[randomBelow(rng, all.length)];
  const keys = ['ann', 'bob', 'cy', 'dan', 'eve', 'fay', 'zoë', 'gus'];
  let found = 0;
  for (let round = 0; round < 25; round++) {
    const order = { orderBy: pick('rank', '$key'), order: pick('asc', 'desc') } as const;
    const { cursor } = await client.topic(members).find({ ...order, limit: 1 });
    const queries = Array.from({ length: 6 }, (): QueryOptions<Member, 'rank' | '$key'> => ({
      ...order,
      where: pick({}, { team: 'red' }, { team: ['red', 'blue'], rank: [0, 1] }, { $key: keys.slice(2) }),
      limit: pick(0, 1, 2, 100),
      offset: pick(0, 0, 1, 3),
      cursor: pick(null, null, cursor),
      total: pick(true, true, false),
    }));
    const inside = await client.transaction((tx) => {
      for (let writes = pick(1, 3, 5); writes > 0; writes--)
        if (pick(true, false, false)) tx.delete(members, pick(...keys));
        else tx.set(members, pick(...keys), { team: pick('red', 'red', 'blue'), rank: pick(undefined, 1, 2, 3) });
      return Promise.all(queries.map((query) => tx.find(members, query)));
    });
    const after = await Promise.all(queries.map((query) => client.topic(members).find(query)));
    const pages = after.map((page) => ({ ...page, entries: page.entries.map(({ key, value }) => ({ key, value })) }));
    expect([queries, inside]).toEqual([queries, pages]);
    found += pages.flatMap(({ entries }) => entries).length;
  }
  expect(found).toBeGreaterThan(100);
});

test('a match that is written back keeps the fields that the schema does not know', async () => {
  await other.set('members', 'ann', JSON.stringify({ team: 'red', rank: 1, phone: '1' }));
  await client.transaction(async (tx) => {
    const { key, value } = (await tx.first(members, { team: 'red' }))!;
    tx.set(members, key, { ...value, rank: 5 });
  });
  expect((await client.get('members', 'ann'))?.json()).toEqual({ team: 'red', rank: 5, phone: '1' });
});

test("a query sees an inner transaction's writes, unless that has thrown", async () => {
  const total = await client.transaction(async (tx) => {
    void client.transaction((inner) => join(inner, 'eve', 'blue'));
    const failing = client.transaction(async (inner) => Promise.reject(await join(inner, 'fay', 'blue')));
    void failing.catch(() => undefined);
    return (await tx.find(members, { where: { team: 'blue' } })).total;
  });
  expect(total).toBe(2);
});

test("a consumer's transaction has queries", async () => {
  for (const key of ['eve', 'fay', 'gus']) await client.append('requests', { key, value: 'blue' });
  const [stop, joined] = [new AbortController(), [] as unknown[]];
  await client.consume('requests', { group: 'joins', signal: stop.signal }, async ({ key, value }, { transaction }) => {
    if (joined.push(await transaction((tx) => join(tx, String(key), String(value)))) === 3) stop.abort();
  });
  expect(joined).toEqual([true, true, false]);
});

test('a topic without a declaration is queried by its name', async () => {
  const found = await client.transaction((tx) => {
    tx.set('notes', 'own', '{"kind":"memo"}');
    return tx.first('notes', { kind: 'memo' });
  });
  expect([found?.keyText(), found?.json()]).toEqual(['own', { kind: 'memo' }]);
});

test('a transaction whose matches keep changing ends at its time limit, and names the query', async () => {
  let rank = 0;
  const work = async (tx: TransactionScope): Promise<void> => {
    await tx.find(members, RED);
    await put('ann', 'red', rank++);
    tx.set('notes', 'starved', '');
  };
  await expect(client.transaction(work, { timeoutMs: 50 })).rejects.toMatchObject({
    code: 'timeout',
    outcome: 'rejected',
    message: expect.stringContaining('kept changing the matches of a query of topic members'),
    details: { topic: 'members', query: { where: { team: ['red'] } } },
  });
  expect(await client.get('notes', 'starved')).toBeNull();
});

test('a function that changes its own matches without tx gets only a few runs', async () => {
  let runs = 0;
  const call = client.transaction(async (tx) => {
    await tx.find(members, RED);
    await client.topic(members).set(`m${runs++}`, { team: 'red' });
  });
  await expect(call).rejects.toThrow('own function has changed the matches of a query of topic members in 4 runs');
});

test('queries that together parse too many rows are refused, and fail no other transaction', async () => {
  const rows = Array.from({ length: 5000 }, (_, n) => ({ key: `k${n}`, value: `{"n":${n}}` }));
  await client.append('unindexed', rows);
  const asking = (queries: number) =>
    client.transaction(async (tx) => {
      await Promise.all(Array.from({ length: queries }, (_, n) => tx.find('unindexed', { where: { n } })));
      tx.set('notes', `asked ${queries}`, '');
    });
  expect(await Promise.allSettled([12, 1, 5, 6].map(asking))).toMatchObject([
    { reason: { code: 'no-index', outcome: 'rejected', message: expect.stringContaining('about 40000 rows') } },
    ...Array.from({ length: 3 }, () => ({ status: 'fulfilled' })),
  ]);
  expect(await client.get('notes', 'asked 12')).toBeNull();
});

test.each<[string, (tx: TransactionScope) => unknown, string]>([
  ['a derived view', (tx) => tx.find(teams as never), 'a transaction has no projections or derived views'],
  ["a derived view's name", (tx) => tx.find('teams'), 'view teams is computed from topic members'],
  ['a consistency', (tx) => tx.find(members, { consistency: 'eventual' } as never), 'is no option of find'],
  ['a missing where', (tx) => tx.first(members, undefined as never), 'where is an object'],
  ['a far offset', (tx) => tx.find(members, { offset: 10_000 }), 'at most 10000 together'],
  ['a query that is not awaited', (tx) => void tx.find(members), 'await each'],
  [
    'a query behind a command',
    (tx) => (tx.command('notes', 'n', 'incr'), tx.find('notes')),
    'tx.find cannot follow a command on key "n"',
  ],
  [
    "a declared topic's name behind an own write",
    (tx) => (tx.set(members, 'eve', { team: 'red' }), tx.find('members')),
    'give tx.find its declaration',
  ],
  [
    'a query behind a write to a binary key',
    (tx) => (tx.delete('notes', Buffer.from([0xff])), tx.find('notes')),
    'that is no text',
  ],
  [
    'too many queries',
    (tx) => Promise.all(Array.from({ length: 257 }, (_, n) => tx.first('notes', { n }))),
    'at most 256 queries',
  ],
])('a transaction with %s is refused', async (_what, work, message) => {
  const call = client.transaction((tx) => (tx.set('default', 'refused', ''), work(tx)));
  await expect(call).rejects.toThrow(message);
  expect(await client.get('default', 'refused')).toBeNull();
});

test('wrong names and values do not compile, and are refused', async () => {
  // @ts-expect-error A member has no such field.
  await expect(client.transaction((tx) => tx.find(members, { where: { tema: 'red' } }))).rejects.toThrow('field tema');
  // @ts-expect-error A team is a text.
  await expect(client.transaction((tx) => tx.first(members, { team: 1 }))).rejects.toThrow('the type string');
  // @ts-expect-error A rank is a number.
  await expect(client.transaction((tx) => tx.find(members, { orderBy: 'rank', from: 'a' }))).rejects.toThrow('rank');
  await client.transaction(async (tx) => {
    const rank: number | undefined = (await tx.first(members, { team: 'blue' }))?.value.rank;
    expect(rank).toBe(1);
  });
});
