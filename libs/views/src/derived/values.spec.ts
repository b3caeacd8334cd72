import { describe, expect, test } from '@jest/globals';
import { partitionOf } from '#kernel';
import { bytesOfKey, textOfKey } from '../projection/key-text.js';
import { groupKey, keysOfNamesakes } from './grouping.js';
import { events, table } from './sources.js';
import { avg, count, countDistinct, max, min, sum, top } from './aggregate-calls.js';
import type { RowOf, Table } from './table.js';
import { testViews } from './test-views.js';

interface Row {
  readonly g: string | number | boolean | null;
  readonly n?: number | null;
}

const v1 = { name: 'v', version: 1 };
const longKey = (id: number): Buffer => Buffer.from(id.toString(16).padStart(16, '0'), 'hex');
/** Tables and events offer the same calls for groups. */
const SOURCES = [
  ['a table', <Value>() => table<Value>('t')],
  ['events', <Value>() => events<Value>('t') as unknown as Table<Value>],
] as const;

describe.each(SOURCES)('an aggregate over %s', (_, source) => {
  test('skips null and undefined, and is null without input', () => {
    const view = source<Row>()
      .groupBy(({ g }) => ({ g }))
      .aggregate({
        rows: count(),
        total: sum(({ n }) => n),
        mean: avg(({ n }) => n),
        least: min(({ n }) => n),
        most: max(({ n }) => n),
        kinds: countDistinct(({ n }) => n),
        best: top(3, ({ n }) => n),
      })
      .view(v1);
    const views = testViews([view]);
    for (const [i, n] of [null, 2, undefined, 6, null].entries()) views.put('t', `k${i}`, { g: 'some', n });
    views.put('t', 'other', { g: 'none', n: null });
    const best = [6, 2].map((n) => ({ g: 'some', n }));
    expect([views.rows(view), views.deadLetters(view)]).toEqual([
      {
        some: { g: 'some', rows: 5, total: 8, mean: 4, least: 2, most: 6, kinds: 2, best },
        none: { g: 'none', rows: 1, total: null, mean: null, least: null, most: null, kinds: 0, best: [] },
      },
      [],
    ]);
  });

  test('has a group for each value, and changes a key only where two values make the same', () => {
    const view = source<Row>()
      .groupBy(({ g }) => ({ g }))
      .aggregate({ rows: count() })
      .view(v1);
    const views = testViews([view]);
    const groups = (): unknown =>
      Object.entries(views.rows(view))
        .sort(([a], [b]) => (a < b ? -1 : 1))
        .map(([key, { g, rows }]) => [key, g, rows]);
    for (const [i, g] of ['', '', '1', 2, null].entries()) views.put('t', `a${i}`, { g });
    expect(groups()).toEqual([
      ['""', '', 2],
      ['1', '1', 1],
      ['2', 2, 1],
      ['null', null, 1],
    ]);
    for (const [i, g] of ['""', 1, 'null'].entries()) views.put('t', `b${i}`, { g });
    expect(groups()).toEqual([
      ['""', '""', 1],
      ['""%~2', '', 2],
      ['1', 1, 1],
      ['1%~2', '1', 1],
      ['2', 2, 1],
      ['null', null, 1],
      ['null%~2', 'null', 1],
    ]);
  });

  test('keeps the digits of 64-bit ids, and orders them as numbers', () => {
    const rows = source<{ id: string | number }>();
    const ids = rows
      .groupBy(({ id }) => ({ id }))
      .aggregate({})
      .view(v1);
    const range = rows
      .aggregate({ least: min(({ id }) => id), most: max(({ id }) => id) })
      .view({ name: 'range', version: 1 });
    const views = testViews([ids, range]);
    const put = (id: string): void => views.put('t', id, Buffer.from(`{"note":"\\" ${id}","id": ${id}}`));
    for (const id of ['1234567890123456789', '1234567890123456800', '999999999999999999']) put(id);
    expect(Object.values(views.rows(ids)).map(({ id }) => id)).toEqual([
      '1234567890123456789',
      1234567890123456800,
      '999999999999999999',
    ]);
    expect(views.rows(range)).toEqual({ all: { least: '999999999999999999', most: 1234567890123456800 } });
    for (const id of ['1234567890123456801', '-9007199254740993', '7']) put(id);
    expect(views.rows(range)).toEqual({ all: { least: '-9007199254740993', most: '1234567890123456801' } });
  });

  test('reads a value that is a bare number, and refuses to add what it would have to round', () => {
    const view = source<number>()
      .aggregate({ total: sum((n) => n) })
      .view(v1);
    const views = testViews([view]);
    for (const text of ['42', '0.12345678901234567', '9007199254740993']) views.put('t', text, Buffer.from(text));
    expect([views.rows(view), views.deadLetters(view)]).toEqual([
      { all: { total: 42 + Number('0.12345678901234567') } },
      [{ key: '9007199254740993', error: 'TypeError: sum takes finite numbers, not "9007199254740993"' }],
    ]);
  });

  test('tells binary keys apart', () => {
    const view = source()
      .groupBy((_row, at: string | { key: string }) => ({ key: typeof at === 'string' ? at : at.key }))
      .aggregate({ rows: count() })
      .view(v1);
    const views = testViews([view]);
    const keys = Array.from({ length: 300 }, (_key, id) => longKey(id));
    for (const key of keys) views.append('t', { key, value: {} });
    expect([Object.keys(views.rows(view)).map(bytesOfKey), views.deadLetters(view)]).toEqual([keys, []]);
  });
});

test('an aggregate becomes null again when its last input is taken back, and a key returns to its only group', () => {
  const view = table<Row>('t')
    .groupBy(({ g }) => ({ g }))
    .aggregate({ total: sum(({ n }) => n), mean: avg(({ n }) => n), most: max(({ n }) => n) })
    .view(v1);
  const views = testViews([view]);
  for (const [key, row] of [
    ['a', { g: '1', n: 5 }],
    ['b', { g: 1, n: 1 }],
    ['a', { g: '1' }],
  ] as const)
    views.put('t', key, row);
  views.delete('t', 'b');
  expect(views.rows(view)).toEqual({ 1: { g: '1', total: null, mean: null, most: null } });
});

test('the type of a result has null only if the function may return nothing', () => {
  const view = table<{ n: number; m?: number; text: string | null; loose: ReturnType<typeof JSON.parse> }>('t')
    .aggregate({
      a: sum(({ n }) => n),
      b: avg(({ loose }) => loose),
      c: max(({ n }) => n),
      d: sum(({ m }) => m),
      e: min(({ text }) => text),
    })
    .view(v1);
  const views = testViews([view]);
  views.put('t', 'k', { n: 1, text: null, loose: 2 });
  const row: RowOf<typeof view> = views.rows(view)['all'];
  const numbers: number[] = [row.a, row.b, row.c];
  // @ts-expect-error The sum may be null.
  const d: number = row.d;
  // @ts-expect-error The least text may be null.
  const e: string = row.e;
  expect([numbers, d, e]).toEqual([[1, 2, 1], null, null]);
});

test('groups of one key are in its partition', () => {
  const keys = keysOfNamesakes('null', 4, 7);
  expect([new Set(keys).size, new Set(keys.map((key) => partitionOf(Buffer.from(key), 7))).size]).toEqual([4, 1]);
});

test('a join finds a group by groupKey, and a binary key by textOfKey', () => {
  const visits = table<{ url: string; user: number }>('visits');
  const counts = visits
    .groupBy(({ url, user }) => ({ url, user }))
    .window({ sizeMs: 10, at: () => 15 })
    .aggregate({ rows: count() });
  const view = visits
    .join(
      counts,
      ({ url, user }) => groupKey({ url, user }, 10),
      ({ user }, { rows }) => ({ user, rows }),
    )
    .join(
      table<string>('users'),
      ({ user }) => textOfKey(longKey(user)),
      ({ rows }, name) => [name, rows],
    )
    .view(v1);
  const views = testViews([view]);
  for (const [id, name] of [
    [200, 'ann'],
    [201, 'bob'],
  ] as const)
    views.append('users', { key: longKey(id), value: name });
  views.put('visits', 'k', { url: 'https://a/b%20c', user: 200 });
  expect(views.rows(view)).toEqual({ k: ['ann', 1] });
});

test.each(['join', 'leftJoin', 'view'])('%s on events says what to do instead', (call) => {
  const untyped = events('t') as unknown as Record<string, () => unknown>;
  expect(() => untyped[call]()).toThrow(new RegExp(`^events have no ${call}\\(\\): (aggregate|use)`));
});
