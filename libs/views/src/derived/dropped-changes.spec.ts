import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { InPlaceTables } from '../testing/in-place-views.js';
import { topic } from '../topics/topic.js';
import { count, max, sum } from './aggregate-calls.js';
import { Drift } from './dead-rows.js';
import { RECHECKED_PARTNERS_MAX } from './dropped-changes.js';
import { fieldsReadBy } from './read-fields.js';
import { table } from './sources.js';
import type { Table } from './table.js';

interface Shop {
  readonly name: string;
  readonly visits: number;
  readonly chain?: string;
}
interface Product {
  readonly shop: string;
  readonly cents?: number;
}

const PRODUCTS = 3 * RECHECKED_PARTNERS_MAX;
const shops = table<Shop>('shops');
const products = table<Product>('products');
const declaredShops = table(topic('shops', { value: z.object({ name: z.string(), visits: z.int() }) }));

let combined = 0;
const named = (_: unknown, { name }: { readonly name: string }) => (combined++, { name });
const shopOf = ({ shop }: Product): string => shop;
const nameOf = (shop: { readonly name: string }): string => shop.name;
const sizes = (rows: Table<{ name: string }>) => rows.groupBy(({ name }) => ({ name })).aggregate({ n: count() });

/** One shop with many products. */
const open = (chain: Table<unknown>, options = { fieldsReadBy }) => {
  const tables = new InPlaceTables();
  tables.put('shops', 's', { name: 'a', visits: 0, chain: 's' });
  for (let n = 0; n < PRODUCTS; n++) tables.put('products', `p${n}`, { shop: 's' });
  const [view] = tables.open([chain], options);
  view.rows();
  const putShop = (shop: Partial<Shop>): void => {
    tables.now += 10;
    tables.put('shops', 's', { name: 'a', visits: 0, chain: 's', ...shop });
  };
  return { tables, view, putShop };
};

describe.each<[string, Table<{ name: string }>]>([
  ['a table', products.join(shops, shopOf, named)],
  ['a declared table', products.leftJoin(declaredShops, shopOf, named as never)],
  [
    'a map whose function gets whole rows',
    products.join(
      shops.map((shop) => ({ name: nameOf(shop) })),
      shopOf,
      named,
    ),
  ],
  [
    'a filter on that field',
    products.join(
      shops.filter(({ visits }) => visits >= 0),
      shopOf,
      named,
    ),
  ],
  [
    'a table that another step reads whole',
    products.join(shops, shopOf, named).whereExists(
      shops,
      () => 1,
      (shop) => Object.keys(shop).length / 3,
    ),
  ],
  ['a view', products.join(shops.view({ name: 'inner', version: 1 }), shopOf, named)],
  [
    'an aggregate',
    products.join(
      shops.groupBy((_, key) => ({ key })).aggregate({ name: max(nameOf), visits: sum(({ visits }) => visits) }),
      shopOf,
      named,
    ),
  ],
  [
    'another join',
    products.join(
      shops.join(
        shops,
        ({ chain }) => chain,
        (shop, chain) => ({ ...shop, chainVisits: chain.visits }),
      ),
      shopOf,
      named,
    ),
  ],
  ['the right side of joinMany', products.joinMany(shops, shopOf, (_, key) => key, named)],
  [
    'the left side of joinMany',
    shops
      .map((shop) => ({ ...shop }))
      .joinMany(
        products,
        (_, key) => key,
        shopOf,
        ({ name }) => (combined++, { name }),
      ),
  ],
])('a row with many partners that comes from %s', (_, joined) => {
  test.each([
    ['a change of a field that the join does not read', { visits: 1 }],
    ['a write that changes nothing', {}],
  ])('is not combined again after %s, but after a new name', (_change, shop) => {
    const { view, putShop } = open(sizes(joined));
    combined = 0;
    putShop(shop);
    expect([view.rows(), combined]).toEqual([{ a: { name: 'a', n: PRODUCTS } }, 0]);
    putShop({ ...shop, name: 'b' });
    expect([view.rows(), view.rebuilds]).toEqual([{ b: { name: 'b', n: PRODUCTS } }, []]);
  });
});

test('a change of a field that only a filter reads ends at that filter', () => {
  let calls = 0;
  const { view, putShop } = open(
    shops.filter(({ visits }) => visits < 5).aggregate({ last: max(({ name }) => (calls++, name)) }),
  );
  putShop({ visits: 4 });
  expect([view.rows(), calls]).toEqual([{ all: { last: 'a' } }, 1]);
  putShop({ visits: 5 });
  expect(view.rows()).toEqual({});
});

describe('a function that reads the clock', () => {
  test('gets the time of a change of any field', () => {
    const { view, putShop } = open(products.join(shops, shopOf, () => Date.now()));
    putShop({ visits: 1 });
    expect([view.rows()['p0'], view.rebuilds]).toEqual([11, []]);
  });

  // The second join keeps its left rows, which come from a flatMap.
  const stamped = products
    .flatMap(({ shop }) => [{ shop }])
    .leftJoin(shops, shopOf, (_, shop) => (shop === null ? Date.now() + Math.random() : 0));

  test.each([false, true])('for the first time has the view built again, with a restart between: %s', (restarts) => {
    const { tables, view } = open(stamped);
    tables.now = 50;
    tables.put('products', 'p0', { shop: 's', cents: 1 });
    if (restarts) view.restart();
    else view.rows();
    tables.put('shops', 's', undefined);
    const [unhurried] = tables.open([stamped]);
    expect(view.rows()).toEqual(unhurried.rows());
    expect(Math.floor(view.rows()['p0/0'] as number)).toBe(50);
    expect(view.rebuilds).toEqual(['a function has begun to read the clock or a random number']);
  });

  test('is remembered through a restart, although the probe meets no such row', () => {
    const { view, putShop } = open(
      products.join(shops, shopOf, (_, { name }) => name).union(shops.map(() => Date.now())),
    );
    view.restart();
    putShop({ visits: 1 });
    expect([view.rows()['1/s'], view.rebuilds]).toEqual([11, []]);
  });
});

describe('an impure function is found', () => {
  let rate = 1;
  const total = products.aggregate({ total: sum(({ cents = 1 }) => rate * cents) });

  test('when its row is written again unchanged', () => {
    const { tables, view } = open(total);
    rate++;
    tables.put('products', 'p0', { shop: 's' });
    expect(() => view.rows()).toThrow(Drift);
  });

  test('when a row with few partners is written again unchanged', () => {
    const { tables, view, putShop } = open(
      products.join(shops, shopOf, () => rate).aggregate({ total: sum((n) => n) }),
    );
    for (let n = RECHECKED_PARTNERS_MAX; n < PRODUCTS; n++) tables.put('products', `p${n}`, undefined);
    view.rows();
    rate++;
    putShop({});
    expect(() => view.rows()).toThrow(Drift);
  });

  test('by the probe of a resumed view, also for a row with many partners', () => {
    const pairs = shops.joinMany(
      products,
      (_, key) => key,
      shopOf,
      () => rate,
    );
    const { view } = open(pairs);
    expect(view.restart()).toBe(true);
    rate++;
    expect(view.restart()).toBe(false);
  });
});

describe('a function that uses more of a row than was expected', () => {
  const expectingName = { fieldsReadBy: () => ({ fields: ['name'] }) };
  const swallowed = (shop: Shop): unknown => {
    try {
      return shop.visits;
    } catch {
      return -1;
    }
  };

  test.each<[string, (shop: Shop) => unknown, unknown]>([
    ['another field', ({ visits }) => visits, 7],
    ['another field, and catches the error', swallowed, 7],
    ['a spread', (shop) => ({ ...shop }).visits, 7],
    ['the names of its fields', (shop) => Object.keys(shop).length, 3],
    ['a test for a field', (shop) => 'visits' in shop, true],
    ['its JSON', (shop) => JSON.stringify(shop).length, 35],
    ['the row as its result', (shop) => shop, { name: 'a', visits: 7, chain: 's' }],
    ['the row as a part of its result', (shop) => [shop], [{ name: 'a', visits: 7, chain: 's' }]],
  ])('has its view built again with whole rows: %s', (_, change, expected) => {
    const { view, putShop } = open(shops.map(change), expectingName);
    putShop({ visits: 7 });
    expect(view.rows()).toEqual({ s: expected });
    expect([view.rebuilds, view.leftOut()]).toEqual([['a function has used more of a row than its code shows'], []]);
  });

  test('is noticed in a join whose rows have the field for another step', () => {
    const lying = (call: (...given: never[]) => unknown, position: number) =>
      call.name === 'visitsOf' ? { fields: [] } : fieldsReadBy(call, position);
    const visitsOf = (_: unknown, shop: Shop): number => shop.visits;
    const { view, putShop } = open(products.join(shops, shopOf, visitsOf).union(shops), { fieldsReadBy: lying });
    putShop({ visits: 7 });
    expect([view.rows()['0/p0'], view.rebuilds.length]).toEqual([7, 1]);
  });
});

test.each<[string, Table<unknown>]>([
  ['a map', declaredShops.map(({ name }) => JSON.parse(name))],
  ['a grouping behind a filter', shops.filter(({ name }) => name).aggregate({ n: sum(({ name }) => name as never) })],
  ['a step behind a union', shops.union(products).filter((row) => JSON.parse((row as Shop).name ?? '1'))],
  [
    'a step behind whereExists',
    shops.whereExists(products, (_, key) => key, shopOf).map(({ name }) => JSON.parse(name)),
  ],
  [
    'joinMany',
    shops.joinMany(
      products,
      (_, key) => key,
      shopOf,
      ({ name }) => JSON.parse(name),
    ),
  ],
  [
    'joinMany behind a map',
    shops
      .map((shop) => ({ ...shop }))
      .joinMany(
        products,
        (_, key) => key,
        shopOf,
        ({ name }) => JSON.parse(name),
      ),
  ],
])('a row that fails in %s is listed with all its present fields', (_, chain) => {
  const { view, putShop } = open(chain);
  putShop({ visits: 9 });
  expect(JSON.parse(view.leftOut()[0].value)).toMatchObject({ name: 'a', visits: 9 });
});

test("a getter of a schema's result runs only where a function reads it, and with the row's time", () => {
  const value = z.object({ name: z.string() }).transform(({ name }) => ({
    name,
    get seen(): number {
      if (name === 'a') throw new Error('not for this shop');
      return Date.now();
    },
  }));
  const { view, putShop } = open(table(topic('shops', { value })).map((shop) => (shop.name === 'a' ? 0 : shop.seen)));
  expect(view.rows()).toEqual({ s: 0 });
  putShop({ name: 'b' });
  expect(view.rows()).toEqual({ s: 11 });
});

test('a field that is not enumerable reaches a join as it does with whole rows', () => {
  const value = z.object({ name: z.string() }).transform((shop) => Object.defineProperty(shop, 'hidden', { value: 1 }));
  const joined = products.join(table(topic('shops', { value })), shopOf, (_, shop: any) => ({ hidden: shop.hidden }));
  const { tables, view } = open(joined);
  expect(view.rows()).toEqual(tables.open([joined])[0].rows());
});
