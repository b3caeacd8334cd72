import { describe, expect, test } from '@jest/globals';
import { Apply, View } from '../projection/definition.js';
import type { ViewEvent } from '../projection/view-event.js';
import { viewDefinitionOf } from './plan.js';
import { events, table } from './sources.js';
import { avg, count, countDistinct, max, min, sum, top } from './aggregate-calls.js';
import type { RowOf } from './table.js';
import { testViews, triedViews } from './test-views.js';

interface Order {
  customer: string;
  status: 'open' | 'paid';
  cents: number;
  lines: { product: string; qty: number }[];
}
interface Checkout {
  at: number;
  cents: number;
}

const orders = table<Order>('orders');
const customers = table<{ name: string }>('customers');
const paid = orders.filter((order) => order.status === 'paid');
const byCustomer = paid
  .groupBy((order) => ({ customer: order.customer }))
  .aggregate({ orders: count(), cents: sum((order) => order.cents) });
const revenue = byCustomer.view({ name: 'revenue', version: 1 });
const order = (customer: string, cents: number, lines: Order['lines'] = []): Order => ({
  customer,
  status: 'paid',
  cents,
  lines,
});
const v1 = { name: 'v', version: 1 };

describe('a grouping', () => {
  test('takes a row back when it changes its group, is filtered out, is deleted or expires', () => {
    const shop = testViews([revenue]);
    shop.put('orders', 'o1', order('ann', 500));
    shop.put('orders', 'o2', order('ann', 70), { ttlMs: 1000 });
    shop.put('orders', 'o3', order('cy', 1));
    shop.put('orders', 'o1', order('bob', 500));
    shop.put('orders', 'o3', { ...order('cy', 1), status: 'open' });
    const bob: RowOf<typeof revenue> = { customer: 'bob', orders: 1, cents: 500 };
    expect(shop.rows(revenue)).toEqual({ ann: { customer: 'ann', orders: 1, cents: 70 }, bob });
    shop.advance(1000);
    expect(shop.rows(revenue)).toEqual({ bob });
    shop.delete('orders', 'o1');
    expect(shop.rows(revenue)).toEqual({});
  });

  test('finds the next best value when the best one is taken back', () => {
    const view = orders
      .aggregate({
        least: min((each) => each.cents),
        last: max((each) => each.customer),
        mean: avg((each) => each.cents),
        buyers: countDistinct((each) => each.customer),
      })
      .view(v1);
    const shop = testViews([view]);
    for (const [i, row] of [order('zoe', -3), order('ann', 2), order('ann', 4)].entries())
      shop.put('orders', `o${i}`, row);
    expect(shop.rows(view)).toEqual({ all: { least: -3, last: 'zoe', mean: 1, buyers: 2 } });
    shop.delete('orders', 'o0');
    expect(shop.rows(view)).toEqual({ all: { least: 2, last: 'ann', mean: 3, buyers: 1 } });
  });

  test('loses no small summand beside a large one that is taken back', () => {
    const shop = testViews([revenue]);
    for (const [i, cents] of [1e30, 0.1, 0.2, 0.3].entries()) shop.put('orders', `o${i}`, order('ann', cents));
    shop.delete('orders', 'o0');
    expect(shop.rows(revenue)['ann'].cents).toBe(0.6);
  });

  test('keeps groups apart whose fields contain slashes, or have the same texts, in any order of rows', () => {
    const view = table<{ a: string | number; b: string }>('t')
      .groupBy(({ a, b }) => ({ a, b }))
      .aggregate({ rows: count() })
      .view(v1);
    const rows = [
      { a: 'x/y', b: 'z' },
      { a: 'x', b: 'y/z' },
      { a: 1, b: '' },
      { a: '1', b: '' },
    ];
    for (const ordered of [rows, rows.toReversed()]) {
      const views = testViews([view]);
      for (const [i, row] of ordered.entries()) views.put('t', `k${i}`, row);
      expect(views.rows(view)).toEqual({
        'x%2Fy/z': { ...rows[0], rows: 1 },
        'x/y%2Fz': { ...rows[1], rows: 1 },
        '1/': { a: 1, b: '', rows: 1 },
        '1/%~2': { a: '1', b: '', rows: 1 },
      });
    }
  });

  test('ranks the groups of the items of rows', () => {
    const best = paid
      .flatMap((each) => each.lines)
      .groupBy((line) => ({ product: line.product }))
      .aggregate({ sold: sum((line) => line.qty) })
      .aggregate({ best: top(2, (product) => product.sold) })
      .view(v1);
    const shop = testViews([best]);
    const lines = (...products: string[]): Order['lines'] => products.map((product) => ({ product, qty: 2 }));
    shop.put('orders', 'o1', order('ann', 1, lines('tea', 'rum', 'jam', 'tea')));
    expect(shop.rows(best)['all'].best).toEqual([
      { product: 'tea', sold: 4 },
      { product: 'jam', sold: 2 },
    ]);
    shop.put('orders', 'o1', order('ann', 1, lines('rum')));
    expect(shop.rows(best)['all'].best.map(({ product }) => product)).toEqual(['rum']);
  });
});

test('a join follows changes of both sides and of the foreign key', () => {
  const on = (each: Order): string => each.customer;
  const outer = orders.leftJoin(customers, on, (_, customer) => ({ name: customer?.name ?? null })).view(v1);
  const inner = orders.join(customers, on, (_, { name }) => name).view({ name: 'inner', version: 1 });
  const shop = testViews([outer, inner]);
  shop.put('orders', 'o1', order('ann', 1));
  shop.put('orders', 'o2', order('ann', 2));
  expect([shop.rows(outer), shop.rows(inner)]).toEqual([{ o1: { name: null }, o2: { name: null } }, {}]);
  shop.put('customers', 'ann', { name: 'Ann' });
  shop.put('orders', 'o2', order('bob', 2));
  shop.put('customers', 'ann', { name: 'Anne' });
  expect([shop.rows(outer), shop.rows(inner)]).toEqual([{ o1: { name: 'Anne' }, o2: { name: null } }, { o1: 'Anne' }]);
});

test('a view reads another derived view by its value or its name, and a projection', () => {
  @View({ topic: 'payments', name: 'balances', version: 1 })
  class Balances {
    @Apply()
    add(balance: number | null, { value }: ViewEvent<number>): number {
      return (balance ?? 0) + value;
    }
  }
  const large = revenue.filter(({ cents }) => cents > 100).view({ name: 'large', version: 1 });
  const owed = table<RowOf<typeof large>>('large')
    .join(
      table<number>('balances'),
      (_, key) => key,
      ({ cents }, balance) => cents - balance,
    )
    .view(v1);
  const shop = testViews([owed, large, Balances]);
  shop.put('orders', 'o1', order('ann', 500));
  shop.put('orders', 'o2', order('bob', 5));
  for (const key of ['ann', 'ann', 'bob']) shop.append('payments', { key, value: 100 });
  expect(shop.rows(owed)).toEqual({ ann: 300 });
});

describe('windows over events', () => {
  const iso = (ms: number): string => new Date(ms).toISOString();
  const checkouts = events<Checkout>('checkouts');

  test('take late events until they expire, and drop later ones', () => {
    const view = checkouts
      .window({ sizeMs: 60_000, at: (checkout) => checkout.at, keepMs: 1000 })
      .aggregate({ orders: count(), cents: sum((checkout) => checkout.cents) })
      .view(v1);
    const shop = testViews([view], { now: 60_500 });
    for (const at of [60_000, 10, 59_999]) shop.append('checkouts', { value: { at, cents: 5 } });
    const second = { [iso(60_000)]: { windowStart: iso(60_000), orders: 1, cents: 5 } };
    expect(shop.rows(view)).toEqual({ [iso(0)]: { windowStart: iso(0), orders: 2, cents: 10 }, ...second });
    shop.advance(500);
    shop.append('checkouts', { value: { at: 20, cents: 5 } });
    expect(shop.rows(view)).toEqual(second);
  });

  test('overlap with everyMs, and vanish whole', () => {
    const view = checkouts
      .groupBy((_, { key }) => ({ till: key }))
      .window({ sizeMs: 20, everyMs: 10, keepMs: 0 })
      .aggregate({ orders: count() })
      .view(v1);
    const shop = testViews([view]);
    const counts = (): unknown => Object.entries(shop.rows(view)).map(([key, row]) => [key, row.orders]);
    for (const logTime of [15, 25]) shop.append('checkouts', { key: 'a', value: {}, logTime });
    expect(counts()).toEqual([
      [`a/${iso(10)}`, 2],
      [`a/${iso(20)}`, 1],
    ]);
    shop.advance(5);
    expect(counts()).toEqual([[`a/${iso(20)}`, 1]]);
  });

  test('count only the records of their type that have a value', () => {
    const view = events('checkouts', 'done').aggregate({ all: count() }).view(v1);
    const shop = testViews([view]);
    for (const event of [{ type: 'done', value: 1 }, { type: 'done', key: 'k' }, { value: 1 }])
      shop.append('checkouts', event);
    expect(shop.rows(view)).toEqual({ all: { all: 1 } });
  });
});

describe('a bad row', () => {
  test.each([
    [Buffer.from('{"status'), 'TypeError: the row is not JSON'],
    [Buffer.from(`${'['.repeat(65)}${']'.repeat(65)}`), 'RangeError: the row is nested deeper than 64'],
    [Buffer.from('null'), expect.stringContaining('Cannot read properties of null')],
    [{ ...order('ann', 1), cents: '7' }, 'TypeError: sum takes finite numbers, not "7"'],
    [order('ann', 1e300), 'RangeError: sum takes numbers up to 1e+290'],
    [{ status: 'paid', cents: 1 }, expect.stringContaining('customer is undefined')],
    [order('1%~2', 1), 'RangeError: the key of the group ends in %~ and a number, which is reserved'],
    [order('\ud800', 1), 'RangeError: the key of the group is not valid Unicode'],
    [order('é'.repeat(2100), 1), 'RangeError: the key of the group has more than 4064 bytes'],
  ])('is a dead letter until it is corrected, and harms no other (%#)', (bad, error) => {
    const shop = testViews([revenue]);
    shop.put('orders', 'good', order('ann', 5));
    shop.put('orders', 'bad', order('ann', 1));
    shop.put('orders', 'bad', bad);
    expect(shop.rows(revenue)).toEqual({ ann: { customer: 'ann', orders: 1, cents: 5 } });
    expect(shop.deadLetters(revenue)).toEqual([{ key: 'bad', error }]);
    shop.put('orders', 'bad', order('ann', 1));
    expect([shop.rows(revenue)['ann'].cents, shop.deadLetters(revenue)]).toEqual([6, []]);
  });

  test('is also one whose result has no JSON form', () => {
    const view = table<number>('t')
      .map((number) => (number < 0 ? undefined : { inverse: 1 / number }))
      .view(v1);
    const views = testViews([view]);
    for (const number of [2, 0, -1]) views.put('t', `k${number}`, number);
    expect(views.rows(view)).toEqual({ k2: { inverse: 0.5 } });
    expect(new Set(views.deadLetters(view).map(({ error }) => error))).toEqual(
      new Set(['RangeError: the row has the number Infinity in field inverse', 'TypeError: map returned undefined']),
    );
  });

  test('halts a view that asks for it, for as long as the row exists', () => {
    const strict = byCustomer.view({ ...v1, onError: 'halt' });
    const shop = testViews([strict]);
    shop.put('orders', 'bad', { ...order('ann', 1), cents: 'none' });
    expect(() => shop.rows(strict)).toThrow('view v has halted: aggregate, row "bad": TypeError: sum takes finite');
    shop.delete('orders', 'bad');
    expect(shop.rows(strict)).toEqual({});
  });
});

describe('a wrong definition is refused with the name of its view', () => {
  const rows = { rows: count() };
  const named = (name: string, source: string) => table(source).view({ name, version: 1 });
  test.each<[string, () => unknown]>([
    ['sizeMs is a whole number from 1', () => events('t').window({ sizeMs: 0 }).aggregate(rows).view(v1)],
    ['divides its sizeMs', () => events('t').window({ sizeMs: 10, everyMs: 3 }).aggregate(rows).view(v1)],
    ['in 101 windows', () => events('t').window({ sizeMs: 101, everyMs: 1 }).aggregate(rows).view(v1)],
    ['needs at', () => table('t').window({ sizeMs: 1 }).aggregate(rows).view(v1)],
    ['keepMs is for events', () => table('t').window({ sizeMs: 1, at: Number, keepMs: 1 }).aggregate(rows).view(v1)],
    ['top returns 1 to 1000', () => orders.aggregate({ best: top(1001, Number) }).view(v1)],
    ['rows is none of count', () => orders.aggregate({ rows: count as never }).view(v1)],
    ['neither async', () => orders.map(async () => 1).view(v1)],
    ['aggregate events first', () => orders.join(events('t') as never, String, String).view(v1)],
    ['is no name of a view', () => named('v', '__groups')],
    ['version is a whole number', () => orders.view({ name: 'v', version: 0 })],
    ['it reads itself: v → w → v', () => testViews([named('v', 'w'), named('w', 'v')])],
    ['two views have this name', () => testViews([named('v', 'a'), named('v', 'b')])],
    ['the same first source', () => testViews([named('v', 'a'), table('b').view({ name: 'v', version: 2 })])],
    ['cannot feed another', () => testViews([orders.view({ name: 'p', version: 1, partitioned: true }).view(v1)])],
  ])('%s', (cause, define) => {
    expect(define).toThrow(new RegExp(`^view v: .*${cause}`));
  });

  test('and the compiler refuses a field that the rows lack', () => {
    // @ts-expect-error The rows of the grouping have no status.
    const wrong = revenue.map((row) => row.status).view(v1);
    const shop = testViews([wrong]);
    shop.put('orders', 'o1', order('ann', 1));
    expect(shop.deadLetters(wrong)).toEqual([{ key: 'ann', error: 'TypeError: map returned undefined' }]);
  });
});

describe('a time that would lose events', () => {
  const stream = events('in').sessions(1000, { n: count() }).to('out', { name: 's', version: 1 });

  test.each<[unknown, string]>([
    [-5, "not -5. The test's clock begins at 0"],
    [NaN, 'not NaN'],
    ['x', 'not "x"'],
    [new Date(5), 'not a Date'],
  ])('is refused as the timestamp %p', (timestamp, words) => {
    const event = { key: 'k', value: 1, timestamp: timestamp as number };
    expect(() => testViews([stream]).append('in', event)).toThrow(words);
  });

  test.each<[unknown]>([[NaN], ['5'], [-5], [new Date(5)]])('is refused as now and by advance: %p', (ms) => {
    expect(() => testViews([stream], { now: ms as number })).toThrow('now is a number of ms from 0');
    const views = testViews([stream]);
    views.append('in', { key: 'k', value: 1 });
    expect(() => views.advance(ms as number)).toThrow(/^advance /);
    views.advance(0.5);
    views.advance(Infinity);
    expect(views.records(stream)).toHaveLength(1);
  });

  test('is taken without a stream that has a state, and a fraction is always taken', () => {
    const counted = events('in').aggregate({ n: count() }).view({ name: 'counted', version: 1 });
    const [plain, timed] = [testViews([counted], { now: -5 }), testViews([stream])];
    plain.append('in', { key: 'k', value: 1, timestamp: -5 });
    timed.append('in', { key: 'k', value: 1, timestamp: 1.5 });
    timed.advance(5_000);
    expect([plain.rows(counted), timed.records(stream).length]).toEqual([{ all: { n: 1 } }, 1]);
  });

  test('is taken in a trial, since a node has stored it', () => {
    const [views] = triedViews([viewDefinitionOf(stream)]);
    expect(() => views.append('in', { key: 'k', value: 1, timestamp: -5 })).not.toThrow();
  });
});
