import { describe, expect, test } from '@jest/globals';
import {
  asc,
  avg,
  collect,
  count,
  countDistinct,
  desc,
  max,
  median,
  min,
  percentile,
  sum,
  top,
} from './aggregate-calls.js';
import { events, table } from './sources.js';
import type { Aggregates, RowOf } from './table.js';
import { testViews } from './test-views.js';

const v1 = { name: 'v', version: 1 };
const valueOf = ({ value }: { value: any }) => value;

/** Each computes the columns of these values, and returns the row and the errors. */
const PLACES = {
  'a table': (columns: Aggregates<any, any>) => table('t').aggregate(columns).view(v1),
  events: (columns: Aggregates<any, any>) => events('t').aggregate(columns).view(v1),
  'a session': (columns: Aggregates<any, any>) => events('t').sessions(1000, columns).to('out', v1),
};

describe.each(Object.entries(PLACES))('over %s', (place, declare) => {
  const resultOf = (columns: Aggregates<any, any>, values: unknown[]) => {
    const view: any = declare(columns);
    const views = testViews([view]);
    for (const [i, value] of values.entries()) views.put('t', place === 'a session' ? 'k' : `k${i}`, { value });
    views.advance(60_000);
    const row: any = place === 'a session' ? views.records(view)[0]?.value : views.rows(view).all;
    return { row, errors: views.deadLetters(view).map(({ error }) => error) };
  };

  test('count with a function skips null and undefined, and counts false, 0 and the empty text', () => {
    const columns = { rows: count(), values: count(valueOf), mapped: [valueOf].map(count)[0] };
    expect(resultOf(columns, [null, false, undefined, 0, '', {}]).row).toMatchObject({ rows: 6, values: 4, mapped: 6 });
    expect(resultOf(columns, [null]).row).toMatchObject({ rows: 1, values: 0 });
  });

  test('min, max, countDistinct, top and collect take dates, and the functions behind them get dates', () => {
    const dateOf = ({ value }: any) => (value === null ? null : new Date(value));
    const columns = {
      first: min(dateOf),
      last: max(dateOf),
      days: countDistinct(dateOf),
      all: collect(dateOf),
      newest: collect((row: any) => ({ at: dateOf(row), text: dateOf(row)?.toJSON() }), desc(dateOf)),
      latest: top(1, (row: any) => row.at as Date | null),
      earliest: top(1, [asc((row: any) => row.at)]),
    };
    const seen: any[] = [];
    const rows: any = (place === 'a table' ? table('t') : events('t')).map((row: any) => ({ ...row, at: dateOf(row) }));
    const results = place === 'a session' ? rows.sessions(1000, columns) : rows.aggregate(columns);
    const noted = results.map((row: any) => seen.push(row));
    const views = testViews([place === 'a session' ? noted.to('out', v1) : noted.view(v1)]);
    for (const [i, value] of [5, null, -7, 1e14, 5].entries())
      views.put('t', place === 'a session' ? 'k' : `k${i}`, { value });
    views.advance(60_000);
    const [early, middle, late] = [-7, 5, 1e14].map((ms) => new Date(ms));
    expect(seen.at(-1)).toMatchObject({
      first: early,
      last: late,
      days: 3,
      all: [early, middle, middle, late, null],
      newest: [...[late, middle, middle, early].map((at) => ({ at, text: at.toJSON() })), { at: null }],
      latest: [{ at: late }],
      earliest: [{ at: early }],
    });
  });

  test('collect keeps null and repeated values, skips undefined, and sorts by the values or by an order', () => {
    const columns = { sorted: collect(valueOf), reversed: collect(valueOf, desc(valueOf)) };
    expect(resultOf(columns, ['b', 10, null, undefined, 9, 'ab', 'a', 'é', 'b', -1]).row).toMatchObject({
      sorted: [-1, 9, 10, 'a', 'ab', 'b', 'b', 'é', null],
      reversed: ['é', 'b', 'b', 'ab', 'a', 10, 9, -1, null],
    });
    const objects = [9, 10].map((id) => ({ id, name: 'a b' }));
    expect(resultOf({ all: collect(valueOf) }, objects.toReversed()).row.all).toEqual(objects);
  });

  test('collect and percentile have every one of many values', () => {
    const numbers = Array.from({ length: 101 }, (_, i) => (i * 37) % 101);
    const columns = { all: collect(valueOf), low: percentile(0, valueOf), high: percentile(0.905, valueOf) };
    expect(resultOf(columns, numbers).row).toMatchObject({
      all: numbers.toSorted((a, b) => a - b),
      low: 0,
      high: 90.5,
    });
  });

  test('median counts repeated numbers, interpolates, and is null without numbers', () => {
    const medianOf = (...values: unknown[]) => resultOf({ middle: median(valueOf) }, values).row.middle;
    expect([medianOf(1, 1, 1, 9, null), medianOf(4, 1), medianOf(null)]).toEqual([1, 2.5, null]);
  });

  test('top orders by several fields, and puts null last', () => {
    const rows = [
      [2, 'b'],
      [2, 'ba'],
      [2, null],
      [1, 'a'],
      [null, 'a'],
    ];
    const order = [({ value }: any) => value[0], asc(({ value }: any) => value[1])];
    const { row } = resultOf({ all: top(9, order), first: top(1, order) }, rows.toReversed());
    expect([row.all.map(valueOf), row.first.map(valueOf)]).toEqual([rows, [rows[0]]]);
  });

  test('a numeric order compares decimal texts by their amounts, in all their digits', () => {
    const sorted = [
      '-100',
      '-9.5',
      '-9',
      '-0.01',
      '0.00',
      '1e-3',
      0.5,
      '9',
      '9.01',
      '10',
      '9007199254740992',
      '9007199254740993',
    ];
    const numeric = { numeric: true } as const;
    const columns = {
      up: collect(valueOf, asc(valueOf, numeric)),
      down: collect(valueOf, desc(valueOf, numeric)),
      least: min(valueOf, numeric),
      most: max(valueOf, numeric),
    };
    expect(resultOf(columns, [null, 'NaN', ...sorted.toReversed()])).toMatchObject({
      row: { up: [...sorted, null], down: [...sorted.toReversed(), null], least: sorted[0], most: sorted.at(-1) },
      errors: [expect.stringContaining('a numeric order takes finite numbers, or decimal texts')],
    });
  });

  test('a sum and a mean with a scale are exact, for numbers and for texts', () => {
    const columns = { total: sum(valueOf, { scale: 2 }), mean: avg(valueOf, { scale: 2 }) };
    expect(resultOf(columns, [0.1, 0.2, null, 19.99 * 3]).row).toMatchObject({ total: 60.27, mean: 20.09 });
    expect(resultOf(columns, ['-0.1', '-.2', '0.2500']).row).toMatchObject({
      total: '-0.05',
      mean: '-0.016666666666666667',
    });
    expect(resultOf(columns, ['12345678901234567890.01', '1e2']).row.total).toBe('12345678901234567990.01');
    expect(resultOf(columns, [null]).row).toMatchObject({ total: null, mean: null });
  });

  test.each([
    [1.005, 'more decimal places than the scale of sum, which is 2'],
    ['1.001', 'more decimal places'],
    ['NaN', 'sum takes finite numbers, or decimal texts'],
    ['', 'sum takes finite numbers, or decimal texts'],
  ])('an exact sum lists %p, and does not round it', (value, message) => {
    expect(resultOf({ total: sum(valueOf, { scale: 2 }) }, [1, value])).toMatchObject({
      row: { total: 1 },
      errors: [expect.stringContaining(message)],
    });
  });

  test('a total that no number holds is listed, and not rounded', () => {
    expect(resultOf({ total: sum(valueOf, { scale: 2 }) }, [1e15, 0.01])).toEqual({
      row: undefined,
      errors: [expect.stringContaining('the sum 1000000000000000.01 has more digits than a number holds')],
    });
  });
});

test('a group that collects more than the limit is listed, and returns when it fits again', () => {
  const view = table<{ value: string }>('t')
    .aggregate({ all: collect(({ value }) => value.repeat(400_000)) })
    .map(({ all }) => all.length)
    .view(v1);
  const views = testViews([view]);
  for (const value of 'abc') views.put('t', value, { value });
  expect([views.rows(view), views.deadLetters(view)]).toEqual([
    {},
    [expect.objectContaining({ key: 'all', error: expect.stringContaining('collect has more than 1048576 bytes') })],
  ]);
  views.delete('t', 'b');
  expect([views.rows(view), views.deadLetters(view)]).toEqual([{ all: 2 }, []]);
});

test('collect has every event, also if their values are long', () => {
  const view = events<string>('t')
    .aggregate({ all: collect((text) => text) })
    .map(({ all }) => all.length)
    .view(v1);
  const views = testViews([view]);
  for (let i = 0; i < 8; i++) views.put('t', 'k', '.'.repeat(100_000));
  expect([views.rows(view), views.deadLetters(view)]).toEqual([{ all: 8 }, []]);
});

test('the compiler refuses to order an exact total by its characters', () => {
  const totals = table<string>('t')
    .groupBy((_, key) => ({ key }))
    .aggregate({ total: sum((text) => text, { scale: 0 }) });
  // @ts-expect-error -- The text 9 would be the greatest.
  totals.aggregate({ most: max(({ total }) => total) });
  // @ts-expect-error -- The text 9 would come first.
  totals.aggregate({ best: top(1, [({ total }) => total]) });
  const view = totals.aggregate({ most: max(({ total }) => total, { numeric: true }) }).view(v1);
  const views = testViews([view]);
  for (const text of ['9', '10']) views.put('t', text, text);
  expect(views.rows(view)).toEqual({ all: { most: '10' } });
});

test('the types of the results follow from those of the rows', () => {
  const rows = table<{ n: number; text: string; note: string | null; extra?: number }>('t').aggregate({
    total: sum((row) => row.n, { scale: 2 }),
    texts: sum((row) => row.text, { scale: 2 }),
    mean: avg((row) => row.extra, { scale: 2 }),
    notes: collect((row) => row.note, [desc((row) => row.n), (row) => row.text]),
    extras: collect((row) => row.extra),
    middle: median((row) => row.n),
    high: percentile(0.9, (row) => row.extra),
    best: top(1, [(row) => row.n, asc((row) => row.text)]),
  });
  const row = { n: 1, text: '2', note: null };
  const expected: {
    total: number;
    texts: string;
    mean: number | null;
    notes: (string | null)[];
    extras: number[];
    middle: number;
    high: number | null;
    best: { n: number; text: string; note: string | null }[];
  } = { total: 1, texts: '2.00', mean: null, notes: [null], extras: [], middle: 1, high: null, best: [row] };
  const view = rows.view(v1);
  const views = testViews([view]);
  views.put('t', 'k', row);
  const got: typeof expected = views.rows(view).all;
  expect(got).toEqual(expected satisfies RowOf<typeof rows>);
});

test.each<[string, any]>([
  ['sum takes options such as { scale: 2 }', sum(valueOf, 2 as any)],
  ['avg takes options such as { scale: 2 }', avg(valueOf, { scale: 1.5 })],
  ['percentile takes a fraction from 0 to 1 first, such as 0.9, not 90', percentile(90, valueOf)],
  ['the order of top is one array of functions', top(1, [])],
  ['the order of collect is one array of functions', collect(valueOf, 'name' as any)],
  ['top returns 1 to 1000 rows, not 1001. collect returns all', top(1001, [valueOf])],
])('a wrong column is refused: %s', (message, column) => {
  expect(() => table('t').aggregate({ column }).view(v1)).toThrow(message);
});
