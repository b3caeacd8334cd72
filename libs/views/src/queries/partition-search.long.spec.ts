import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { SeededRng, asLogTime, asOffset, randomBelow } from '#kernel';
import { MapView } from '#maps';
import { CLEAR, encodeOp } from '#wire';
import { BatchSource } from '../../../maps/src/testing/index.js';
import { Overrun } from '../boundary/boundary.js';
import { ProjectionDefinition, RESERVED_KEY_PREFIX, emptyView } from '../projection/definition.js';
import { IndexedTable, projectionMapOptions } from '../projection/indexed-table.js';
import { rowReaderOf } from '../topics/topic-rows.js';
import { checkWrite } from '../topics/topic-writes.js';
import { topic } from '../topics/topic.js';
import { ITEM_BYTES_MAX } from './field-index.js';
import { readJsonRow, type FieldLists, type RowReader } from './fields.js';
import { SEARCH_LIMITS } from './query-plan.js';
import type { QueryOptions } from './query-types.js';
import { cursorAfter, findRequestOf } from './query.js';

type Row = Record<string, unknown>;

class Partition {
  readonly source = new BatchSource();
  readonly map = new MapView();
  readonly table = new IndexedTable(this.map);
  /** The rows that queries and indexes have parsed. */
  parsed = 0;

  constructor(by: FieldLists = [], read: RowReader = readJsonRow) {
    this.declare(by, read);
  }

  declare(by: FieldLists, read: RowReader = readJsonRow): void {
    this.table.declare(by, (key, text) => (this.parsed++, read(key, text)));
  }

  put(rows: Iterable<readonly [key: string, row: unknown, ttlMs?: number]>): void {
    const records = Array.from(rows, ([key, row, ttlMs]) => ({
      key: Buffer.from(key),
      value: row === null ? null : Buffer.from(JSON.stringify(row)),
      ...(ttlMs !== undefined && { ttlMs }),
    }));
    for (let at = 0; at < records.length; at += 1000)
      this.map.applyBatches(this.source.records(records.slice(at, at + 1000)));
  }

  pass(ms: number): void {
    this.source.logTime += ms;
    this.map.applyBatches(this.source.timeRecord());
  }

  build(steps = Infinity): void {
    for (let left = steps; left > 0 && this.table.fields?.buildStep() === true; left--);
  }

  find(options: QueryOptions) {
    return find(this.table, options);
  }
}

const find = (table: IndexedTable, options: QueryOptions) => {
  const request = findRequestOf(options);
  const bounds = { ...request, view: 'v', bytesMax: Infinity, values: true, time: table.logTime };
  const search = table.search({ ...request, kind: 'find', partitions: 1 }, bounds);
  if (search.needsKeyOrder) table.map.prepareScan(Infinity);
  const { entries, more, total } = search.page();
  const cursor = more ? cursorAfter(entries.at(-1)!.place!, request.query) : null;
  return { keys: entries.map(({ key }) => String(key)), total, cursor };
};

const many = (count: number, rowOf: (n: number) => Row, ttlMs?: number) =>
  Array.from({ length: count }, (_, n) => [`k${String(n).padStart(6, '0')}`, rowOf(n), ttlMs] as const);

describe('random queries', () => {
  const VALUES = [
    null,
    false,
    true,
    -1.5,
    0,
    2,
    255,
    1e21,
    '',
    'a',
    'a\0',
    'ab',
    'é',
    '\uffff',
    '😀',
    'x'.repeat(ITEM_BYTES_MAX),
  ];
  const INDEXES = [
    ['a'],
    ['b'],
    ['a', 'b'],
    ['tags', 'b'],
    ['a', 'tags', 'b'],
    ['tags'],
    ['b', 'a'],
    ['a', 'b', 'tags'],
    ['in.c', 'tags'],
  ];
  const KEYS = ['a', 'a/1', 'a/2', 'ab', 'b', 'é', '😀', ...Array.from({ length: 30 }, (_, n) => `k${n}`)];
  const valueIn = (row: Row, field: string) =>
    (field === 'in.c' ? (row['in'] as Row | undefined)?.['c'] : row[field]) ?? null;
  const rankOf = (value: unknown) =>
    value === null ? 0 : ['boolean', 'number', 'string', 'object'].indexOf(typeof value) + 1;
  const compare = (a: unknown, b: unknown): number => {
    if (rankOf(a) !== rankOf(b) || typeof a === 'object') return rankOf(a) - rankOf(b);
    return typeof a === 'string' ? Buffer.compare(Buffer.from(a), Buffer.from(b as string)) : Number(a) - Number(b);
  };
  const expected = (rows: [string, Row][], { where = {}, prefix = '', orderBy, order, from, to }: QueryOptions) => {
    const orderOf = ([key, row]: [string, Row]) => (orderBy === '$key' ? key : valueIn(row, orderBy as string));
    const isIn = (value: unknown, bound: unknown, holds: (order: number) => boolean) =>
      bound === undefined || (typeof value === typeof bound && holds(compare(value, bound)));
    const keys = rows
      .filter(([key, row]) =>
        Object.entries(where).every(([field, wanted]) =>
          [field === '$key' ? key : valueIn(row, field)].flat().some((value) => (wanted as unknown[]).includes(value)),
        ),
      )
      .filter(
        (row) =>
          row[0].startsWith(prefix) && isIn(orderOf(row), from, (n) => n >= 0) && isIn(orderOf(row), to, (n) => n < 0),
      )
      .sort((a, b) => compare(orderOf(a), orderOf(b)) || compare(a[0], b[0]))
      .map(([key]) => key);
    return order === 'desc' ? keys.reverse() : keys;
  };

  test.each([1, 2, 3])(
    'agree with a plain filter and sort while rows change and expire, and indexes are built (seed %i)',
    (seed) => {
      const rng = new SeededRng(seed);
      const below = (n: number) => randomBelow(rng, n);
      const pick = <T>(all: readonly T[]): T => all[below(all.length)];
      const some = <T>(all: readonly T[], max: number): T[] => Array.from({ length: below(max + 1) }, () => pick(all));
      const partition = new Partition();
      const rows = new Map<string, { row: Row; expiresAt: number }>();
      let values = VALUES;
      let found = 0;
      for (let step = 0; step < 400; step++) {
        if (step % 40 === 0) {
          values = [pick(VALUES), ...some(VALUES, 5)];
          partition.declare(some(INDEXES, 4));
        }
        for (const key of some(KEYS, 6)) {
          const b = below(40) === 0 ? some(values, 2) : pick(values);
          const row = { a: pick([...values, undefined]), b, tags: some(values, 3), in: { c: pick(values) } };
          const ttlMs = below(6) === 0 ? 1 + below(20) : undefined;
          const isDeleted = below(6) === 0;
          partition.put([isDeleted ? [key, null] : [key, row, ttlMs]]);
          if (isDeleted) rows.delete(key);
          else rows.set(key, { row, expiresAt: partition.source.logTime + (ttlMs ?? Infinity) });
        }
        partition.pass(below(4));
        partition.build(below(20));
        if (below(2) === 0) partition.map.expire({ until: partition.map.logTime, max: 100 });
        if (below(200) === 0) {
          partition.map.applyBatches(partition.source.records([{ key: null, op: encodeOp(CLEAR, []) }]));
          rows.clear();
        }
        const live = [...rows].filter(([, { expiresAt }]) => expiresAt > partition.source.logTime);
        for (let n = 0; n < 5; n++) {
          const fields = some(['a', 'b', 'tags', 'in.c', 'a', 'tags', '$key'], 2);
          const where = Object.fromEntries(
            fields.map((field) => [field, field === '$key' ? some(KEYS, 9) : some(values, 3)]),
          );
          const orderBy = pick(['$key', 'b', 'b', 'a']);
          const bounds =
            orderBy === '$key' ? KEYS : VALUES.filter((value) => typeof value === (n % 2 ? 'string' : 'number'));
          const [from, to] = [0, 0].map(() => (below(5) === 0 ? (pick(bounds) as string) : undefined));
          const query = {
            where,
            orderBy,
            order: pick(['asc', 'desc'] as const),
            from,
            to,
            prefix: pick(['', '', '', '', 'a', 'k1']),
          };
          const all = expected(
            live.map(([key, { row }]) => [key, row]),
            query,
          );
          const [offset, limit, total] = [pick([0, 0, 1, 3]), pick([0, 1, 2, 5, 50]), below(3) > 0];
          const page = partition.find({ ...query, offset, limit, total });
          const end = offset + limit;
          expect([query, page.keys, page.total]).toEqual([
            query,
            all.slice(offset, end),
            total ? all.length : undefined,
          ]);
          expect(page.cursor !== null).toBe(limit > 0 && all.length > end);
          found += page.keys.length;
          if (page.cursor === null) continue;
          expect(partition.find({ ...query, cursor: page.cursor, offset, limit, total }).keys).toEqual(
            all.slice(end + offset, 2 * end),
          );
        }
      }
      expect(found).toBeGreaterThan(500);
    },
  );
});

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
    [[['$key']], 'a list of fields'],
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

test.each<[unknown, string]>([
  [{ where: { author: undefined } }, 'where.author is undefined'],
  [{ where: { author: ['a', undefined] } }, 'where.author is undefined'],
  [{ where: { at: new Date(NaN) } }, 'where.at is no date'],
  [{ orderBy: 'at', to: new Date(8.64e15) }, 'the years 0 to 9999'],
  [{ where: { $key: 1 } }, 'has only texts'],
  [{ where: { a: Array.from({ length: 10_001 }, () => 1) } }, 'at most 10000 values'],
  [{ where: [] }, 'where is an object'],
  [{ where: null }, 'where is an object'],
  [{ author: 'ann' }, 'author is no option of find'],
  [{ order: 'DESC' }, 'asc or desc'],
  [{ from: '2026' }, 'from needs orderBy'],
  [{ orderBy: '$key', from: 1 }, 'which is a text'],
  [{ orderBy: 'a', from: 1, to: 'b' }, 'another type'],
  [{ limit: '20' }, 'limit is a whole number'],
  [{ offset: 100_001 }, 'from 0 to 100000'],
  [{ cursor: 'abcdefgh' }, 'cursor is not that of a page'],
  [{ order: 'desc', cursor: cursorAfter(Buffer.from('a'), findRequestOf({}).query) }, 'with this order'],
])('a wrong query is refused with its reason (%#)', (options, problem) => {
  expect(() => findRequestOf(options)).toThrow(problem);
});
