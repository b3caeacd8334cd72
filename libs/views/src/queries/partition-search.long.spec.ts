import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { asLogTime, asOffset } from '#kernel';
import { MapView } from '#maps';
import { Overrun } from '../boundary/boundary.js';
import { ProjectionDefinition, RESERVED_KEY_PREFIX, emptyView } from '../projection/definition.js';
import { IndexedTable, projectionMapOptions } from '../projection/indexed-table.js';
import { rowReaderOf } from '../topics/topic-rows.js';
import { checkWrite } from '../topics/topic-writes.js';
import { topic } from '../topics/topic.js';
import { ITEM_BYTES_MAX } from './field-index.js';
import { Partition, find, type Row } from '../testing/searched-partition.js';
import { SEARCH_LIMITS } from './query-plan.js';
import type { QueryOptions } from './query-types.js';

const many = (count: number, rowOf: (n: number) => Row, ttlMs?: number) =>
  Array.from({ length: count }, (_, n) => [`k${String(n).padStart(6, '0')}`, rowOf(n), ttlMs] as const);

describe('a large partition', () => {
  const ROWS = 3 * SEARCH_LIMITS.rows;
  const partition = new Partition([
    ['author', 'at'],
    ['tags', 'at'],
  ]);
  partition.put(
    many(ROWS, (n) => ({ author: `u${n % 300}`, at: n, tags: [`t${n % 2}`, 'all'], isDraft: n % 3 === 0 })),
  );
  const parsing = (options: QueryOptions) => {
    partition.parsed = 0;
    return { ...partition.find(options), parsed: partition.parsed };
  };

  test('counts, skips and merges by its indexes alone', () => {
    const newest = { orderBy: 'at', order: 'desc', limit: 2 } as const;
    expect(parsing({ ...newest, where: { tags: 'all' }, offset: 20_000 })).toMatchObject({
      keys: ['k009999', 'k009998'],
      total: ROWS,
      parsed: 0,
    });
    const author = Array.from({ length: 200 }, (_, n) => `u${n}`);
    expect(parsing({ ...newest, where: { author } })).toMatchObject({
      keys: ['k029899', 'k029898'],
      total: 20_000,
      parsed: 0,
    });
    expect(parsing({ ...newest, where: { tags: ['t0', 'all'] } })).toMatchObject({ total: ROWS, parsed: 0 });
    expect(parsing({ where: { tags: 't1' }, limit: 1 })).toMatchObject({
      keys: ['k000001'],
      total: ROWS / 2,
      parsed: 0,
    });
    expect(parsing({ limit: 1, offset: 25_000 })).toMatchObject({ keys: ['k025000'], total: ROWS, parsed: 0 });
  });

  test('parses only the rows that its narrowest index leaves', () => {
    expect(parsing({ where: { tags: 'all', author: 'u3', isDraft: true }, orderBy: 'at' })).toMatchObject({
      total: 100,
      parsed: 100,
    });
  });

  test('refuses a query that no index serves before it parses a row, and prints the index', () => {
    partition.parsed = 0;
    const query = { where: { tags: 'all', isDraft: true }, orderBy: 'at' };
    expect(() => partition.find(query)).toThrow(/more than 10000 rows.* by: \[\['tags', 'isDraft', 'at'\]\]/);
    expect(() => partition.find({ where: { isDraft: true }, total: false })).toThrow("by: [['isDraft']]");
    expect(partition.parsed).toBe(0);
    expect(parsing({ ...query, total: false, limit: 2 })).toMatchObject({ keys: ['k000000', 'k000003'], parsed: 7 });
    expect(() => partition.find({ ...query, where: { tags: 'all', isDraft: null }, total: false })).toThrow(/add \[/);
  });

  test('serves a prefix by its keys or by an index, and counts only its own rows', () => {
    expect(parsing({ prefix: 'k00000', where: { isDraft: true }, orderBy: 'at' })).toMatchObject({
      total: 4,
      parsed: 10,
    });
    expect(parsing({ prefix: 'k01', where: { tags: 'all' }, orderBy: 'at' })).toMatchObject({
      total: 10_000,
      parsed: 0,
    });
    expect(parsing({ prefix: 'k0', where: { author: 'u3', isDraft: true } })).toMatchObject({
      total: 100,
      parsed: 100,
    });
    expect(() => partition.find({ prefix: 'k0', where: { isDraft: true } })).toThrow("by: [['isDraft']]");
  });

  test('takes another index while it changes, and asks for patience meanwhile', () => {
    partition.declare([['isDraft']]);
    partition.build(ROWS / 2);
    expect(() => partition.find({ where: { isDraft: true } })).toThrow(/are being built: \d\d %/);
    partition.put(many(3000, () => ({ isDraft: true })));
    partition.build();
    expect(partition.find({ where: { isDraft: true } }).total).toBe(ROWS / 3 + 2000);
  });
});

describe('operators in a partition beyond the limit on rows', () => {
  const ROWS = 3 * SEARCH_LIMITS.rows;
  const partition = new Partition([
    ['tenant', 'priority', 'due', 'assignee', 'title'],
    ['author'],
    ['assignee'],
    ['labels'],
    ['due'],
  ]);
  const rowOf = (n: number) => ({
    tenant: 'acme',
    priority: n % 3,
    due: n % 10 === 0 ? null : n,
    author: `u${n % 5}`,
    assignee: `u${n % 4}`,
    title: `Issue ${n}`,
    labels: [`a${n % 2}`, `b${n % 3}`],
    body: `Text ${n}`,
    isOpen: n % 2 === 0,
  });
  partition.put(many(ROWS, rowOf));

  test.each<[QueryOptions, number, string[]]>([
    [{ where: { due: { gt: 5, lte: 20_000 } }, orderBy: 'due' }, 17_995, ['k000006', 'k000007']],
    [{ where: { assignee: { not: 'u0' } } }, 22_500, ['k000001', 'k000002']],
    [{ where: { author: { startsWith: 'u' } } }, ROWS, ['k000000', 'k000001']],
    [{ where: { labels: { all: ['a1', 'b0'] } } }, 5000, ['k000003', 'k000009']],
    [{ where: { labels: { not: 'b0' } } }, 20_000, ['k000001', 'k000002']],
    [{ where: { or: [{ author: 'u0' }, { assignee: 'u0' }] } }, 12_000, ['k000000', 'k000004']],
    [{ where: { tenant: 'acme', title: { contains: 'UE 2999', mode: 'insensitive' } } }, 11, ['k002999', 'k029990']],
    [{ where: { $key: { not: 'k000000' } } }, ROWS - 1, ['k000001', 'k000002']],
    [{ orderBy: 'due', nulls: 'last' }, ROWS, ['k000001', 'k000002']],
    [
      { where: { tenant: 'acme', assignee: { not: 'u2' } }, orderBy: [['priority', 'desc'], 'due'], nulls: 'last' },
      22_500,
      ['k000005', 'k000008'],
    ],
  ])('indexes answer %j without a row', (query, total, keys) => {
    partition.parsed = 0;
    expect(partition.find({ ...query, limit: 2 })).toMatchObject({ total, keys, missingIndex: null });
    expect(partition.parsed).toBe(0);
  });

  test('many conditions on each item count against its limit, and no index is advised that would not help', () => {
    const or = Array.from({ length: 99 }, (_, n) => ({ title: { startsWith: `x${n}`, mode: 'insensitive' } }) as const);
    expect(() => partition.find({ where: { tenant: 'acme', or } })).toThrow('no index can seek these conditions');
    expect(partition.find({ where: { tenant: 'acme', or: or.slice(0, 8) } }).total).toBe(0);
  });

  test('a page in an order of mixed directions ends after its own rows, also behind a cursor', () => {
    const query: QueryOptions = {
      where: { tenant: 'acme', body: { contains: 'Text' } },
      orderBy: [['priority', 'desc'], 'due'],
      nulls: 'last',
      total: false,
      limit: 5000,
    };
    const { cursor } = partition.find(query);
    partition.parsed = 0;
    expect(partition.find({ ...query, cursor, limit: 2 }).keys).toEqual(['k016667', 'k016673']);
    expect(partition.parsed).toBeLessThan(10);
  });

  test.each<[QueryOptions, string[][]]>([
    [{ where: { isOpen: true, due: { gt: 1 } }, orderBy: ['author', 'title'] }, [['isOpen', 'author', 'title', 'due']]],
    [{ where: { or: [{ author: 'u0' }, { isOpen: true }] } }, [['isOpen']]],
    [{ where: { tenant: 'acme', body: { contains: 'x' } } }, [['tenant', 'body']]],
    [{ where: { isOpen: { not: true }, labels: { all: ['a1', 'b0'], not: 'c' } } }, [['labels', 'isOpen']]],
  ])('the refusal of %j names indexes that serve it', (query, by) => {
    const other = new Partition(partition.table.fields!.rule.by.slice(0, 2));
    other.put(many(SEARCH_LIMITS.rows + 1, rowOf));
    expect(() => other.find(query)).toThrow(expect.objectContaining({ details: expect.objectContaining({ by }) }));
    other.declare([['author'], ...by]);
    other.build();
    expect(other.find(query).missingIndex).toBeNull();
  });
});

test('expired rows that are still in memory are not counted, however many they are', () => {
  const partition = new Partition([['kind']]);
  partition.put(many(3000, () => ({ kind: 'a' })));
  for (const expiring of [10, 2000]) {
    partition.put(many(expiring, () => ({ kind: 'a' }), 5));
    partition.pass(5);
    expect(partition.find({ where: { kind: 'a' }, limit: 1, offset: 1 })).toMatchObject({
      keys: [`k${String(expiring + 1).padStart(6, '0')}`],
      total: 3000 - expiring,
    });
  }
});

test("a computed view's own entries are neither found nor counted", () => {
  const definition = new ProjectionDefinition(emptyView({ topic: 't', name: 'v', version: 1, by: [['n']] }));
  const table = new IndexedTable(new MapView(projectionMapOptions(definition)), definition);
  for (const key of [Buffer.from('\0a'), Buffer.concat([RESERVED_KEY_PREFIX, Buffer.from('x')]), Buffer.from('b')])
    table.write(
      { effect: 'put', key, value: Buffer.from('{"n":1}'), ttlMs: null, indexed: [] },
      { offset: asOffset(1), logTime: asLogTime(1) },
    );
  for (const query of [{}, { where: { n: 1 } }, { orderBy: 'other' }])
    expect(find(table, query)).toMatchObject({ keys: ['\0a', 'b'], total: 2 });
  expect(table.map.indexBytes).toBe(table.fields!.bytes);
});

describe('an index of a declared topic', () => {
  test('sees defaults, transforms, dates and upgrades, and keeps a value that does not fit', () => {
    const users = topic('users', {
      value: z.object({ email: z.string().toLowerCase(), role: z.string().default('member'), since: z.coerce.date() }),
      upgrade: ({ mail, ...rest }) => (mail === undefined ? rest : { ...rest, email: mail }),
      by: [['email'], ['role', 'since']],
    });
    const partition = new Partition(users.by, rowReaderOf(users));
    partition.put(
      Object.entries({
        ann: { email: 'Ann@x', since: 2000 },
        bob: { mail: 'bob@x', since: 1000 },
        cy: { email: 'cy@x' },
      }),
    );
    expect(partition.find({ where: { email: ['ann@x', 'bob@x', 'cy@x'] } }).keys).toEqual(['ann', 'bob', 'cy']);
    expect(partition.find({ where: { role: 'member' }, orderBy: 'since', from: new Date(1000) }).keys).toEqual([
      'bob',
      'ann',
    ]);
  });

  test('stays right although the schema gives a stored value other fields at each read', () => {
    let reads = 0;
    const notes = topic('notes', { value: z.object({ n: z.number().default(() => ++reads) }), by: [['n']] });
    const partition = new Partition(notes.by, rowReaderOf(notes));
    partition.put(many(50, () => ({})));
    for (const round of [-1, -2]) {
      partition.put(many(-10 * round, () => ({ n: round })));
      partition.build();
      expect(partition.find({ where: { n: round } }).total).toBe(-10 * round);
      expect(partition.table.fields!.all[0].items.size).toBe(50);
    }
  });

  test('calls a schema that had to be stopped no more for that value, and after ten such values not at all', () => {
    let calls = 0;
    const stop = () => {
      calls++;
      throw new Overrun('it has not returned');
    };
    const schema = { '~standard': { version: 1, vendor: 'test', validate: (value: unknown) => ({ value }) } } as const;
    const notes = topic('notes', { value: schema, by: [['n']] });
    Object.defineProperty(notes, 'value', { get: stop });
    const partition = new Partition();
    partition.table.declare(notes.by!, rowReaderOf(notes));
    for (let round = 0; round < 3; round++) partition.put(many(2, (n) => ({ n })));
    expect([calls, partition.find({ where: { n: 1 } }).total]).toEqual([2, 1]);
    partition.put(many(50, (n) => ({ n })));
    expect(calls).toBe(10);
    expect(() => partition.find({ where: { n: 1 } })).toThrow('its schema had to be stopped for 10 entries');
  });

  test('refuses a write that is too large for it, and names the limit', () => {
    const posts = topic('posts', { value: z.object({ tags: z.array(z.string()) }), by: [['tags']] });
    const write = (tags: string[]) => () =>
      checkWrite(posts, { key: Buffer.from('a'), value: Buffer.from(JSON.stringify({ tags })) });
    expect(write(Array.from({ length: 1000 }, (_, n) => `t${n}`))).not.toThrow();
    expect(write(Array.from({ length: 1001 }, (_, n) => `t${n}`))).toThrow(/field tags: .* 1000 elements/);
    expect(write(['x'.repeat(ITEM_BYTES_MAX)])).toThrow('at most 2048 bytes');
  });

  test.each([
    [['a'], 'a list of fields for each index'],
    [[[]], '1 to 8 different fields'],
    [[['a', 'a']], '1 to 8 different fields'],
    [[['$key']], 'cannot name $key'],
    [Array.from({ length: 17 }, () => ['a']), 'at most 16'],
  ])('is refused as by: %j', (by, problem) => {
    expect(() => topic('t', { value: z.any(), by: by as never })).toThrow(problem);
    expect(() => new ProjectionDefinition(emptyView({ topic: 't', name: 'v', version: 1, by: by as never }))).toThrow(
      problem,
    );
  });

  test('needs values and a view', () => {
    expect(() => topic('t', { events: { a: z.any() }, by: [['a']] } as never)).toThrow('by is for a topic of values');
    expect(() => topic('t', { value: z.any(), view: { kind: 'none' }, by: [['a']] })).toThrow('with a view');
  });
});
