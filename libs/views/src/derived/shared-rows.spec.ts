import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { InPlaceTables } from '../testing/in-place-views.js';
import type { Schema } from '../topics/schema.js';
import { topic } from '../topics/topic.js';
import { sum } from './aggregate-calls.js';
import { Drift } from './dead-rows.js';
import { fieldsReadBy } from './read-fields.js';
import { SharedRows } from './shared-rows.js';
import { table } from './sources.js';
import type { Table } from './table.js';

/** Three views with the same chain, on one host. */
const open = <Row>(value: Schema<unknown, Row>, chainOf: (rows: Table<Row>) => Table<unknown>, bytesMax?: number) => {
  const tables = new InPlaceTables();
  const shared = new SharedRows(bytesMax);
  const chain = chainOf(table(topic('t', { value })) as Table<Row>);
  const views = tables.open([chain, chain, chain], { fieldsReadBy, shared });
  const put = (key: string, row: unknown): unknown[] => {
    tables.now += 10;
    tables.put('t', key, row);
    return views.map((view) => view.rows());
  };
  put('none', undefined);
  return { tables, views, shared, put };
};

const thrice = (rows: unknown): unknown[] => [rows, rows, rows];
const totalOf = (rows: Table<{ n: number }>) => rows.aggregate({ total: sum(({ n }) => n) });
const numbers = z.object({ n: z.number() });

test('the views of a table run its schema once for each new row, and not for the row that it replaces', () => {
  let checks = 0;
  const { put } = open(
    numbers.refine(() => ++checks),
    totalOf,
  );
  put('k', { n: 1 });
  expect([put('k', { n: 2 }), checks]).toEqual([thrice({ all: { total: 2 } }), 2]);
});

test('no view sees what the function of another has done to a row', () => {
  const value = z.object({ n: z.number(), tags: z.array(z.string()), at: z.coerce.date() });
  const row = { n: 1, tags: ['a'], at: new Date(0) };
  const narrow = open(value, (rows) => rows.map(({ tags, at }) => tags.push('b') + at.setTime(at.getTime() + 10)));
  expect(narrow.put('k', row)).toEqual(thrice({ k: 12 }));
  const whole = open(value, (rows) => rows.map((each) => ++each.n + each.tags.push('b')));
  expect(whole.put('k', row)).toEqual(thrice({ k: 4 }));
});

const GOLD = { percent: 10 };
class Money {
  readonly #cents: number;
  constructor(cents: number) {
    this.#cents = cents;
  }
  get cents(): number {
    return this.#cents;
  }
}

test.each<[string, Schema<unknown, any>, (row: any) => unknown, unknown]>([
  ['a constant', z.object({ n: z.number().transform(() => GOLD) }), ({ n }) => n === GOLD, true],
  ['a constant as the whole row', numbers.transform(() => GOLD), (row) => row === GOLD, true],
  ['an instance', z.object({ n: z.number().transform((n) => new Money(n)) }), ({ n }) => n.cents, 1],
  ['a frozen row', numbers.readonly(), (row) => Object.isFrozen(row), true],
  [
    'a hidden field',
    numbers.transform((row) => Object.defineProperty(row, 'hidden', { value: 2 })),
    (row) => Reflect.get(row, 'hidden'),
    2,
  ],
  ["the row's time", z.object({ n: z.number().transform(() => Date.now()) }), ({ n }) => n, 21],
])('each view gets the result of a schema that gives %s', (_, value, change, expected) => {
  const { put, shared } = open(value, (rows) => rows.map(change));
  expect([put('k', { n: 1 }), shared.bytes]).toEqual([thrice({ k: expected }), 0]);
});

test('an impure schema is found when a row is written again unchanged', () => {
  let rate = 1;
  const { put } = open(z.object({ n: z.number().transform((n) => n * rate) }), totalOf);
  put('k', { n: 1 });
  rate++;
  expect(() => put('k', { n: 1 })).toThrow(Drift);
});

test('no value of a key is left once the views have applied its deletion', () => {
  const { put, shared } = open(numbers, totalOf);
  for (const n of [1, 2, 3]) put('k', { n });
  shared.age();
  expect(shared.bytes).toBeGreaterThan(0);
  expect([put('k', undefined), shared.bytes]).toEqual([thrice({}), 0]);
});

test('the shared rows stay within their limit, and leave when nobody uses them', () => {
  const { put, shared } = open(numbers, totalOf, 20_000);
  const sizes = Array.from({ length: 500 }, (_, n) => (put(`k${n % 200}`, { n }), shared.bytes));
  expect([Math.max(...sizes) > 15_000, Math.max(...sizes) <= 20_000]).toEqual([true, true]);
  shared.age();
  shared.age();
  expect(shared.bytes).toBe(0);
});
