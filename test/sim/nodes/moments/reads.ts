/* Each kind of read, beside the answer that an owner's rows must give. */
import { op, type FindOptions, type ScanOptions, type TidelineClient } from '#client';
import type { Answer, Order, Rows } from './model.js';
import { ORDERS, SHOPS, prefixOf } from './shop.js';

const PAGE_ROWS = 4;

type Row = readonly [key: string, value: { readonly cents: number }];

interface Asked {
  readonly client: TidelineClient;
  readonly owner: string;
  /** The view, with the owner's prefix. */
  readonly view: string;
  /** A number from 0 to 99, which chooses the key or the bound. */
  readonly choice: number;
}

type Read = (asked: Asked) => Promise<readonly [value: unknown, expected: Answer['expected']]>;

const ordersOf = ({ orders }: Rows): [string, Order][] => Object.entries(orders).sort(([a], [b]) => (a < b ? -1 : 1));
const byCents = (rows: readonly Row[]): Row[] => rows.toSorted(([, a], [, b]) => a.cents - b.cents);
const cheapOf = (rows: Rows): Row[] => ordersOf(rows).filter(([, { cents }]) => cents < 60);
const joinedOf = (rows: Rows): Row[] =>
  ordersOf(rows).flatMap(([key, { owner, shop, cents, n }]) =>
    rows.shops[shop] ? [[key, { owner, cents, n, shopN: rows.shops[shop].n }] as const] : [],
  );

const totalOf = (owner: string, rows: Rows): unknown => {
  const orders = Object.values(rows.orders);
  return orders.length === 0 ? null : { owner, orders: orders.length, n: orders.reduce((sum, { n }) => sum + n, 0) };
};

const get =
  (table: 'orders' | 'shops', keys: number): Read =>
  async ({ client, owner, view, choice }) => {
    const key = `${owner}-${choice % keys}`;
    return [await client.view(view).get(key), (rows) => rows[table][key] ?? null];
  };

/** Follows the cursors. The index has both fields, so the totals are counted by its ranks. */
const find =
  (rowsOf: (rows: Rows) => Row[]): Read =>
  async ({ client, owner, view, choice }) => {
    const least = Math.floor(choice / 2);
    const query = { where: { owner, cents: op({ gte: least }) }, orderBy: 'cents', limit: PAGE_ROWS };
    const found: Row[] = [];
    const totals = new Set<number>();
    let cursor: string | null = null;
    do {
      const page = await client.find(view, { ...query, cursor } as FindOptions);
      found.push(...page.entries.map((entry): Row => [entry.keyText(), entry.json()]));
      totals.add(page.total);
      cursor = page.cursor as string | null;
    } while (cursor !== null);
    const expected = (rows: Rows): unknown => {
      const matches = byCents(rowsOf(rows)).filter(([, { cents }]) => cents >= least);
      return [matches, matches.length];
    };
    return [[found, ...totals], expected];
  };

const scan = async ({ client, view }: Asked, options: ScanOptions): Promise<Row[]> => {
  const found: Row[] = [];
  for await (const entry of client.entries(view, { ...options, limit: PAGE_ROWS }))
    found.push([entry.keyText(), entry.json()]);
  return found;
};

/** A name ends with its view. */
const READS: Readonly<Record<string, Read>> = {
  'get of orders': get('orders', ORDERS),
  'get of shops': get('shops', SHOPS),
  'get of copies': get('orders', ORDERS),
  'get of totals': async ({ client, owner, view }) => [
    await client.view(view).get(owner),
    (rows) => totalOf(owner, rows),
  ],
  'find of orders': find(ordersOf),
  'find of joined': find(joinedOf),
  'scan of orders': async (asked) => [await scan(asked, { prefix: asked.owner }), ordersOf],
  'scan of cheap': async (asked) => [await scan(asked, { prefix: asked.owner }), cheapOf],
  'lookup of copies': async (asked) => {
    const value = `${asked.owner}-${asked.choice % SHOPS}`;
    const found = await scan(asked, { index: { name: 'shop', value } });
    return [found, (rows) => ordersOf(rows).filter(([, { shop }]) => shop === value)];
  },
  'range of copies': async (asked) => {
    const range = { index: 'price', from: asked.owner, to: `${asked.owner}~` };
    return [await scan(asked, { range }), (rows) => byCents(ordersOf(rows))];
  },
  'hmget of default': async ({ client, owner, view }) => {
    const { result } = await client.command<unknown[]>(view, owner, 'hmget', ['f0', 'f1']);
    return [result.map((field) => field && String(field)), ({ tally }) => [tally['f0'] ?? null, tally['f1'] ?? null]];
  },
};

/** A projection's state does not expire with its row, and only our own transactions write hashes. */
export const readsFor = (owner: string): string[] =>
  Object.keys(READS).filter((read) =>
    read.endsWith('default') ? owner === 'ann' || owner === 'bob' : !(owner === 'lessee' && read.endsWith('copies')),
  );

export const answerTo = async (
  client: TidelineClient,
  owner: string,
  read: string,
  choice: number,
): Promise<Answer> => {
  const view = prefixOf(owner) + read.split(' ').at(-1)!;
  const [value, expected] = await READS[read]({ client, owner, view, choice });
  return { owner, read, choice, value, expected };
};
