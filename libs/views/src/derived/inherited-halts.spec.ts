import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { asLogTime, asOffset } from '#kernel';
import { hashOfTexts } from '../projection/function-texts.js';
import { fold } from '../projection/fold.js';
import { topic } from '../topics/topic.js';
import { count, sum } from './aggregate-calls.js';
import { Dataflow } from './dataflow.js';
import { PlannedViews, viewDefinitionOf, type ViewDeclaration } from './plan.js';
import type { FedPartition } from './source-partition.js';
import { events, table } from './sources.js';
import type { Table } from './table.js';
import { testViews } from './test-views.js';

const order = z.object({ customer: z.string(), cents: z.int() });
const orders = topic('orders', { value: order, onError: 'halt' });
const customers = topic('customers', { value: z.object({ name: z.string() }) });
const named = { name: 'v', version: 1 };
const lenient = table(orders).view({ name: 'lenient', version: 1, onError: 'dead-letter' });

const plannedOf = (views: readonly ViewDeclaration[], topics = [orders]): PlannedViews =>
  new PlannedViews(
    views.map((view) => viewDefinitionOf(view)),
    new Map(topics.map((each) => [each.name, each])),
  );

test.each<[string, Table<unknown>]>([
  ['directly', table(orders)],
  ['through a view that leaves rows out', table(lenient)],
  ['on the left of a join', table(orders).whereExists(table(customers), ({ customer }) => customer)],
  [
    'on the right of a join',
    table(customers).whereExists(
      table(orders),
      (_customer, key) => key,
      ({ customer }) => customer,
    ),
  ],
])('a view that reads a halting topic %s has no answer until the row is mended', (_how, rows) => {
  const view = rows.aggregate({ rows: count() }).view(named);
  const shop = testViews([view]);
  shop.append('customers', { key: 'ann', value: { name: 'Ann' } });
  shop.append('orders', { key: 'o1', value: { customer: 'ann', cents: null } });
  expect(() => shop.rows(view)).toThrow(/view v has halted: .*topic orders, key "o1", field cents/);
  shop.append('orders', { key: 'o1', value: { customer: 'ann', cents: 5 } });
  expect(shop.rows(view)).toEqual({ all: { rows: 1 } });
});

test("a view's own onError counts before that of its topic", () => {
  const shop = testViews([lenient]);
  shop.append('orders', { key: 'o1', value: { customer: 'ann', cents: null } });
  shop.append('orders', { key: 'o2', value: { customer: 'ann', cents: 5 } });
  expect(shop.rows(lenient)).toEqual({ o2: { customer: 'ann', cents: 5 } });
});

test('a view that names a halting topic by a text halts too, and is not resumed from the file of one that did not', () => {
  const view = table('orders').view(named);
  const [[halting], [earlier]] = [[orders], []].map((topics) => plannedOf([view], topics).derived.get('v')!);
  expect([halting.halts(view.step), earlier.halts(view.step)]).toEqual([true, false]);
  expect(halting.id).not.toBe(earlier.id);
});

test('projections, streams and aggregates of events inherit the halt, and keep their states', () => {
  const definitionsOf = (onError: 'halt' | 'dead-letter') => {
    const sales = topic('sales', { events: { sold: order }, onError });
    const views = [
      fold(sales, { name: 'folded', version: 1, initial: 0, on: { sold: (total, { cents }) => total + cents } }),
      events(sales).to('copies', { name: 'copied', version: 1 }),
      events(sales)
        .aggregate({ cents: sum(({ cents }) => cents) })
        .view(named),
    ];
    const { projections, hidden } = plannedOf(views);
    return [...projections, ...hidden];
  };
  const [halting, earlier] = [definitionsOf('halt'), definitionsOf('dead-letter')];
  expect(halting.map(({ onError }) => onError)).toEqual(['halt', 'halt', 'halt']);
  expect(earlier.map(({ onError }) => onError)).toEqual(['dead-letter', 'dead-letter', 'dead-letter']);
  expect(halting.map((each) => [each.id, hashOfTexts(each.code)])).toEqual(
    earlier.map((each) => [each.id, hashOfTexts(each.code)]),
  );
});

test('the watches of a view end before any row of the publication in which it halts is written', () => {
  const view = table(orders)
    .groupBy(({ customer }) => ({ customer }))
    .aggregate({ cents: sum(({ cents }) => cents) })
    .view(named);
  const [plan] = plannedOf([view]).derived.get('v')!;
  const dataflow = new Dataflow(plan, { partitions: 1, owned: [0], sources: [{ partitions: 1, isScattered: false }] });
  const seen: string[] = [];
  dataflow.result.partitions.get(0)!.onChange(({ type }) => seen.push(type));
  const seenAfter = (cents: number | null, lack: string | null = null): string[] => {
    const [offset, logTime] = [asOffset(1), asLogTime(1)];
    const changes = [{ key: 'o1', value: JSON.stringify({ customer: 'ann', cents }), expiresAt: null, logTime }];
    const end = { view: 'orders', offset, commitOffset: offset, logTime };
    Array.from(dataflow.apply((dataflow.inputs[0] as FedPartition).apply({ isFirst: false, changes, end })));
    Array.from(dataflow.publish({ lack, watches: { areOpen: () => true, end: () => seen.push('end') } }));
    return seen.splice(0);
  };
  expect(seenAfter(5)).toEqual(['put']);
  expect(seenAfter(null)).toEqual(['end', 'delete']);
  expect(seenAfter(6)).toEqual(['put']);
  expect(seenAfter(7, 'the source lacks a row')).toEqual(['end', 'put']);
});
