import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { z } from 'zod';
import { topic } from '../topics/topic.js';
import { count, max } from './aggregate-calls.js';
import { events, table } from './sources.js';
import type { TimeBounds } from './steps.js';
import type { Table } from './table.js';
import { testViews } from './test-views.js';

const NOW = Date.parse('2026-03-01Z');
const DAY = 86_400_000;
const v1 = { name: 'v', version: 1 };
const visits = topic('visits', { value: z.object({ page: z.string(), at: z.coerce.date() }) });
const visit = (page: string, days: number) => ({ page, at: new Date(NOW + days * DAY) });
const recent = table(visits).during(({ at }) => ({ from: at, until: at.getTime() + 30 * DAY }));

afterEach(() => void jest.restoreAllMocks());

test('a row enters at from and leaves at until, to the millisecond and without a write', () => {
  const view = recent.view(v1);
  const views = testViews([view], { now: new Date(NOW) as never });
  for (const [key, days] of Object.entries({ old: -30, present: -29, coming: 2 }))
    views.put(visits, key, visit('/', days));
  const keysAfter = (ms: number): string[] => (views.advance(ms), Object.keys(views.rows(view)));
  expect(views.rows(view)).toEqual({ present: visit('/', -29) });
  expect([DAY - 1, 1, DAY - 1, 1, 30 * DAY - 1, 1].map(keysAfter)).toEqual([
    ['present'],
    [],
    [],
    ['coming'],
    ['coming'],
    [],
  ]);
});

test('a write moves the bounds of a row, and a deleted or expired row never enters', () => {
  const view = recent.aggregate({ n: count() }).view(v1);
  const views = testViews([view], { now: NOW });
  for (const key of ['moved', 'deleted']) views.put(visits, key, visit('/', 1));
  views.put(visits, 'expired', visit('/', 1), { ttlMs: DAY / 2 });
  views.put(visits, 'moved', visit('/', 5));
  views.delete(visits, 'deleted');
  views.advance(2 * DAY);
  expect(views.rows(view)).toEqual({});
  views.advance(3 * DAY);
  expect(views.rows(view)).toEqual({ all: { n: 1 } });
});

test('it follows an aggregate, as HAVING max(at) > now() - 30 days does', () => {
  const view = table(visits)
    .groupBy(({ page }) => ({ page }))
    .aggregate({ lastMs: max(({ at }) => at.getTime()) })
    .during(({ lastMs }) => ({ until: lastMs + 30 * DAY }))
    .view(v1);
  const views = testViews([view], { now: NOW });
  views.put(visits, '1', visit('a', -29));
  views.put(visits, '2', visit('b', -29));
  views.put(visits, '3', visit('b', -20));
  views.advance(DAY);
  expect(Object.keys(views.rows(view))).toEqual(['b']);
});

test('time that passes calls the functions only for the rows that cross a bound, and skips a row whose whole span has passed', () => {
  const seen: string[] = [];
  const view = recent.filter((_, key) => seen.push(key)).view(v1);
  const views = testViews([view], { now: NOW });
  for (const days of [-40, -1, 1, 50, 90]) views.put(visits, `day ${days}`, visit('/', days));
  expect(seen.splice(0)).toEqual(['day -1']);
  views.advance(60 * DAY);
  expect([seen, Object.keys(views.rows(view))]).toEqual([['day 50'], ['day 50']]);
});

describe('the bounds', () => {
  const outcomeOf = (bounds: unknown): string => {
    const view = table('rows')
      .during(() => bounds as TimeBounds)
      .view(v1);
    const views = testViews([view], { now: NOW });
    views.put('rows', 'k', 1);
    return views.deadLetters(view).at(0)?.error ?? ('k' in views.rows(view) ? 'in' : 'out');
  };

  test.each<[TimeBounds, string]>([
    [{}, 'in'],
    [{ from: undefined, until: Infinity }, 'in'],
    [{ from: -Infinity, until: NOW + 0.5 }, 'in'],
    [{ from: NOW + 0.5 }, 'out'],
    [{ from: Infinity }, 'out'],
    [{ from: NOW, until: NOW }, 'out'],
    [{ from: NOW + DAY, until: NOW - DAY }, 'out'],
    [{ from: null }, 'out'],
    [{ from: 0, until: null }, 'out'],
  ])('%o keep a row %s', (bounds, outcome) => expect(outcomeOf(bounds)).toBe(outcome));

  test.each<[unknown, RegExp]>([
    [{ until: '2026-04-01' }, /until of during is a Date, .* not "2026-04-01"\. Make a Date/],
    [{ from: new Date('soon') }, /from of during .* not an invalid Date/],
    [{ until: NaN }, /not NaN/],
    [{ until: 5n }, /not a bigint/],
    [{ to: NOW }, /has the bounds from and until, and no to/],
    [new Date(NOW), /an object such as \{ from, until \}, not a Date/],
    [true, /not true/],
    [undefined, /not undefined/],
    [Promise.resolve({}), /during returned a promise/],
  ])('%o are reported', (bounds, error) => expect(outcomeOf(bounds)).toMatch(error));
});

test('a chain is refused if during gets no function, follows events, or makes the table of a lookup', () => {
  expect(() =>
    table(visits)
      .during({ until: 5 } as never)
      .view(v1),
  ).toThrow('during takes ordinary functions');
  expect(() => (events(visits) as any).during(() => ({}))).toThrow('events have no during(): use window()');
  const looking = events(visits).lookup(
    recent,
    ({ page }) => page,
    (row) => row,
  );
  expect(() => looking.to('out', v1)).toThrow('make it a view first');
});

describe('a function that reads the clock', () => {
  const orders = topic('orders', { value: z.object({ at: z.coerce.date() }), postgres: { table: 'orders' } });
  const isPast = ({ at }: { at: Date }): boolean => at < new Date();
  const mistakesOf = (rows: Table<{ at: Date }>, options = {}): string => {
    const warned = jest.spyOn(console, 'warn').mockImplementation(() => undefined);
    const views = testViews([rows.view({ ...v1, dates: ['at'], ...options })], { now: NOW });
    for (const each of [orders, visits]) views.put(each, 'k', visit('/', -1));
    return warned.mock.calls.join();
  };
  const joined = table(visits).join(
    table(orders),
    (_, key) => key,
    (_, order) => order,
  );

  test.each<[string, Table<{ at: Date }>, object?]>([
    ['a filter', table(orders).filter(isPast)],
    ['during', table(orders).during(() => ({ until: Date.now() + DAY }))],
    ['a step behind a join', joined.filter(isPast)],
    [
      'a step behind another view',
      table(table(orders).view({ name: 'inner', version: 1, dates: ['at'] })).filter(isPast),
    ],
    ['an index', table(orders), { indexes: { past: (row: { at: Date }) => String(isPast(row)) } }],
  ])('is reported with the way to write it, for a row from PostgreSQL in %s', (_, rows, options = {}) => {
    expect(mistakesOf(rows, options)).toMatch(/for a row from PostgreSQL.*during\.spec.*\.during\(\(row\) =>/);
  });

  test("is no mistake for a row of Tideline's own topic, whose time is that of its write", () => {
    expect(mistakesOf(table(visits).filter(isPast).union(table(orders)))).toBe('');
  });
});
