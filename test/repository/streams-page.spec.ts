import { expect, test } from '@jest/globals';
import { transformSync } from 'esbuild';
import * as zod from 'zod';
import * as views from '#views/package';
import { blocksOf } from '../packages/page-steps.js';

const MINUTE_MS = 60_000;
const PACKAGES: Record<string, unknown> = { 'tideline/views': views, zod };

/** Runs the TypeScript of docs/streams.md as one module, and returns its exports. `test/packages` checks its types. */
const runPage = (): Record<string, views.Stream<unknown>> => {
  const blocks = blocksOf('docs/streams.md').filter(({ language }) => language === 'ts');
  const { code } = transformSync(blocks.map((block) => block.code).join('\n'), { loader: 'ts', format: 'cjs' });
  const module = { exports: {} };
  new Function('module', 'require', 'expect', code)(module, (name: string) => PACKAGES[name], expect);
  return module.exports;
};

const order = (customer: string, cents: number, items: string[] = []) => ({ customer, cents, items });

/** Returns the keys and values that the named stream has sent after two hours of the same orders, payments and readings. */
const sentBy = (name: string, ...beside: string[]): unknown[] => {
  const page = runPage();
  const shop = views.testViews([name, ...beside].map((each) => page[each]));
  const append = (minute: number, topic: string, type: string, key: string, value: unknown): void =>
    shop.append(topic, { key, type, value, logTime: minute * MINUTE_MS });
  shop.put('customers', 'ann', { name: 'Ann' });
  append(0, 'orders', 'order', 'o1', order('ann', 500, ['tea', 'cup']));
  append(0, 'readings', 'reading', 'roof', { celsius: -2, mode: 'heat' });
  append(0.5, 'readings', 'reading', 'roof', { celsius: 0, mode: 'heat' });
  append(1, 'readings', 'reading', 'cellar', { celsius: 9, mode: 'off' });
  append(2, 'phone-orders', 'order', 'p1', order('eve', 70));
  append(4, 'readings', 'reading', 'roof', { celsius: 5, mode: 'off' });
  append(5, 'payments', 'payment', 'first', { order: 'o1', method: 'card' });
  append(6, 'orders', 'order', 'o2', order('bob', 10_000, ['urn']));
  append(9, 'orders', 'order', 'o3', order('ann', 200));
  append(22, 'payments', 'payment', 'late', { order: 'o2', method: 'cash' });
  append(40, 'orders', 'order', 'o3', order('ann', 200));
  shop.advance(80 * MINUTE_MS);
  expect(shop.deadLetters(page[name])).toEqual([]);
  return shop.records(page[name]).map(({ key, value }) => ({ [key!]: value }));
};

const [o1, o2, o3] = [order('ann', 500, ['tea', 'cup']), order('bob', 10_000, ['urn']), order('ann', 200)];
const spree = (key: string, from: number, to: number, orders: number, cents: number) => ({
  [key]: { key, start: from * MINUTE_MS, end: to * MINUTE_MS, orders, cents },
});
const minute = (key: string, start: number, celsius: number) => ({
  [key]: { key, windowStart: new Date(start * MINUTE_MS).toISOString(), celsius },
});

/** Each recipe's streams, and the records in the topic of the first. */
const RECIPES: [string[], unknown[]][] = [
  [['byCustomer'], [{ ann: o1 }, { bob: o2 }, { ann: o3 }, { ann: o3 }]],
  [['frost'], [{ roof: { celsius: -2, mode: 'heat' } }]],
  [
    ['thaw'],
    [
      { roof: { celsius: 0, mode: 'heat' } },
      { cellar: { celsius: 9, mode: 'off' } },
      { roof: { celsius: 5, mode: 'off' } },
    ],
  ],
  [
    ['fromWeb', 'fromPhone'],
    [{ o1 }, { p1: order('eve', 70) }, { o2 }, { o3 }, { o3 }],
  ],
  [
    ['soldItems'],
    [{ o1: { order: 'o1', item: 'tea' } }, { o1: { order: 'o1', item: 'cup' } }, { o2: { order: 'o2', item: 'urn' } }],
  ],
  [
    ['named'],
    [
      { o1: { cents: 500, name: 'Ann' } },
      { o2: { cents: 10_000, name: null } },
      { o3: { cents: 200, name: 'Ann' } },
      { o3: { cents: 200, name: 'Ann' } },
    ],
  ],
  [['unique'], [{ o1 }, { o2 }, { o3 }]],
  [['sprees'], [spree('bob', 6, 6, 1, 10_000), spree('ann', 0, 9, 2, 700), spree('ann', 40, 40, 1, 200)]],
  [['perMinute'], [minute('roof', 0, -1), minute('cellar', 1, 9), minute('roof', 4, 5)]],
  [
    ['settled'],
    [
      { o1: { cents: 500, method: 'card' } },
      { o2: { cents: 10_000, method: null } },
      { o3: { cents: 200, method: null } },
      { o3: { cents: 200, method: null } },
    ],
  ],
  [['silent'], [{ cellar: { lastSeen: MINUTE_MS } }, { roof: { lastSeen: 4 * MINUTE_MS } }]],
  [['switched'], [{ roof: { from: 'heat', to: 'off' } }]],
];

test('the test on the page passes with its first example', () => {
  expect.assertions(1);
  runPage();
});

test.each(RECIPES)('the recipe %j sends its records', ([name, ...beside], records) => {
  expect(sentBy(name, ...beside)).toEqual(records);
});

test('no recipe of the page is left out here', () => {
  const tested = ['clicks', 'visits', ...RECIPES.flatMap(([names]) => names)];
  expect(Object.keys(runPage()).sort()).toEqual(tested.sort());
});
