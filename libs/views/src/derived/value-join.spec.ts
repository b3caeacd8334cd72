import { expect, test } from '@jest/globals';
import { count } from './aggregate-calls.js';
import { events, table } from './sources.js';
import type { RowOf } from './table.js';
import { testViews } from './test-views.js';

const v1 = { name: 'v', version: 1 };
const loans = table<{ film: any }>('loans');
const links = table<{ film: any; category: string }>('links');
const filmOf = ({ film }: { film: any }) => film;

const viewsOf = (view: any, rows: Record<string, Record<string, object>>) => {
  const views = testViews([view]);
  for (const [topic, entries] of Object.entries(rows))
    for (const [key, row] of Object.entries(entries)) views.put(topic, key, row);
  return views;
};

test('leftJoinMany has a row for each pair, and one for a row without a partner, under keys that cannot collide', () => {
  const view = loans
    .leftJoinMany(links, filmOf, filmOf, (_, link, key, otherKey) => [key, otherKey, link?.category ?? null])
    .view(v1);
  const views = viewsOf(view, {
    loans: { a: { film: 1 }, 'a/b': { film: 1 }, none: { film: null } },
    links: { 'b/c': { film: 1, category: 'x' }, c: { film: '1', category: 'y' }, unset: { film: null, category: 'z' } },
  });
  expect(views.rows(view)).toEqual({
    'a/b%2Fc': ['a', 'b/c', 'x'],
    'a/c': ['a', 'c', 'y'],
    'a%2Fb/b%2Fc': ['a/b', 'b/c', 'x'],
    'a%2Fb/c': ['a/b', 'c', 'y'],
    'none/': ['none', null, null],
  });
  views.delete('links', 'b/c');
  views.put('links', 'c', { film: 2, category: 'y' });
  expect(Object.keys(views.rows(view)).sort()).toEqual(['a%2Fb/', 'a/', 'none/']);
});

test('a value of several columns matches only if all are equal and none is null', () => {
  const values = { same: ['a', 'b,c'], shifted: ['a,b', 'c'], unset: ['a', null] };
  const rows = Object.fromEntries(Object.entries(values).map(([key, film]) => [key, { film }]));
  const [kept, dropped] = (['whereExists', 'whereNotExists'] as const).map((call) => {
    const view = loans[call](links, filmOf, filmOf).view(v1);
    return Object.keys(viewsOf(view, { loans: rows, links: { one: rows.same, other: rows.unset } }).rows(view)).sort();
  });
  expect([kept, dropped]).toEqual([['same'], ['shifted', 'unset']]);
});

test('with one function, whereExists looks for a key of the other table', () => {
  const view = loans.whereExists(links, filmOf).view(v1);
  const views = viewsOf(view, {
    loans: { a: { film: 7 }, b: { film: 8 }, c: { film: [7, 8] } },
    links: { 7: { film: 8 } },
  });
  expect([Object.keys(views.rows(view)), views.deadLetters(view)]).toMatchObject([
    ['a'],
    [{ key: 'c', error: expect.stringContaining('Make the key with groupKey') }],
  ]);
});

test('rows are matched by dates, and a value that cannot be compared is listed', () => {
  const dayOf = ({ film }: { film: any }) => new Date(film);
  const view = loans.whereExists(links, dayOf, dayOf).view(v1);
  const views = viewsOf(view, {
    loans: { a: { film: '2026-01-01' }, b: { film: '2026-01-02' }, c: { film: 'never' } },
    links: { x: { film: Date.parse('2026-01-01') } },
  });
  expect([Object.keys(views.rows(view)), views.deadLetters(view)]).toMatchObject([
    ['a'],
    [{ key: 'c', error: expect.stringContaining('whereExists compares texts, numbers, booleans and dates') }],
  ]);
});

test('the compiler refuses values that can never be equal', () => {
  const rows = table<{ id: number; text: string; at: Date | null }>('rows');
  type Row = RowOf<typeof rows>;
  const [pair, single] = [(row: Row) => [row.id, row.text] as const, (row: Row) => [row.id] as const];
  const [date, text] = [(row: Row) => row.at, (row: Row) => row.text];
  // @ts-expect-error -- The arrays differ in their lengths.
  rows.whereExists(rows, pair, single);
  // @ts-expect-error -- The text of a time has several forms.
  rows.whereExists(rows, date, text);
  const view = rows
    .whereExists(
      rows,
      (row) => [row.id, row.at],
      (row) => [row.text, row.at],
    )
    .view(v1);
  expect(viewsOf(view, { rows: { k: { id: 1, text: '1', at: null } } }).rows(view)).toEqual({});
});

test('a row has more partners than the index gives at a time', () => {
  const view = loans.joinMany(links, filmOf, filmOf, filmOf).aggregate({ pairs: count() }).view(v1);
  const many = Object.fromEntries(Array.from({ length: 600 }, (_, i) => [`k${i}`, { film: 1 }]));
  const views = viewsOf(view, { links: many, loans: { a: { film: 1 }, b: { film: 1 } } });
  expect(views.rows(view)).toEqual({ all: { pairs: 1200 } });
  views.put('loans', 'a', { film: 2 });
  expect(views.rows(view)).toEqual({ all: { pairs: 600 } });
});

test('a pair whose function fails is listed until one of its rows changes', () => {
  const view = loans.joinMany(links, filmOf, filmOf, (_, link) => link.category.length).view(v1);
  const views = viewsOf(view, { loans: { a: { film: 1 } }, links: { x: { film: 1 }, y: { film: 1, category: 'y' } } });
  expect([views.rows(view), views.deadLetters(view)]).toMatchObject([{ 'a/y': 1 }, [{ key: 'a/x' }]]);
  views.put('links', 'x', { film: 2 });
  expect([views.rows(view), views.deadLetters(view)]).toEqual([{ 'a/y': 1 }, []]);
});

test('a union keeps the rows that have the same key in both tables', () => {
  const view = loans.union(links).union(loans).view(v1);
  const views = viewsOf(view, { loans: { k: { film: 1 } }, links: { k: { film: 2 } } });
  expect(views.rows(view)).toEqual({ '0/0/k': { film: 1 }, '0/1/k': { film: 2 }, '1/k': { film: 1 } });
});

test.each<[string, () => any]>([
  ['joinMany takes a table and three functions', () => (loans as any).joinMany(links, filmOf, filmOf)],
  ['whereExists takes ordinary functions', () => (loans as any).whereExists(links)],
  ['leftJoinMany takes ordinary functions', () => loans.leftJoinMany(links, filmOf, filmOf, async () => 1)],
  ['union takes a table; aggregate events first', () => loans.union(events('e') as any)],
  ['events have no joinMany()', () => (events('e') as any).joinMany(links)],
])('a wrong chain is refused: %s', (message, chain) => {
  expect(() => chain().view(v1)).toThrow(message);
});
