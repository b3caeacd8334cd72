import { setTimeout as pause } from 'node:timers/promises';
import { TidelineClient } from '#client';
import type { SeededCluster } from '../seeded-cluster.js';

const [ORDERS, CUSTOMERS, TRANSFERS] = [60, 15, 6];
const TTL_MS_MAX = 3_000;

/** Matches the note of an order. No two writes have the same one. */
export const NOTES = /note-\d+-/g;
/** Its row has the sum 0 unless it shows a part of a transaction. */
export const BALANCE = 'balance';

/**
 * Returns the application's views. Each release changes the result for a few orders, and no version. The long texts give the view `padded`
 * a file of several blocks, so that it changes while it is written.
 */
export const viewsOf = (release: number): string => `
  import { z } from 'zod';
  import { Apply, View, asc, avg, collect, count, countDistinct, max, median, sum, table, topic, top } from 'tideline/views';
  const bonusOf = (cents) => (cents === 7 ? ${release} : 0);
  const order = z.object({ customer: z.string(), cents: z.number(), note: z.string(), tags: z.array(z.string()).default(['none']) });
  export const orders = topic('orders', { value: order, partitions: 2, by: [['customer', 'cents'], ['note'], ['tags']] });
  export const customers = topic('customers', { value: z.object({ city: z.string() }), by: [['city']] });
  export const legs = topic('legs', { value: z.number(), partitions: 2 });
  @View({ topic: orders, name: 'edits', version: 1, indexes: { often: ({ edits }) => edits + bonusOf(edits) }, by: [['edits']] })
  export class Edits { @Apply() put(state, { value }) { return value && { edits: (state?.edits ?? 0) + 1, customer: value.customer }; } }

  const priced = table(orders).map((row) => {
    if (row.cents === 13) throw new Error('an unlucky order');
    return { ...row, cents: row.cents + bonusOf(row.cents) };
  });
  const cents = (row) => row.cents;
  const columns = { orders: count(), most: max(cents), prices: countDistinct(cents), mean: avg(cents) };
  const placed = () => priced.join(table(customers), (row) => row.customer, (row, { city }) => ({ ...row, city }));
  export const spending = priced.groupBy(({ customer }) => ({ customer })).aggregate(columns).view({ name: 'spending', version: 1, by: [['most']] });
  export const joined = placed().view({ name: 'joined', version: 1, by: [['city', 'cents']] });
  export const cities = placed().groupBy(({ city }) => ({ city })).aggregate(columns).view({ name: 'cities', version: 1 });
  export const cheap = priced.filter((row) => row.cents < 15).view({ name: 'cheap', version: 1, partitioned: true, by: [['cents']] });
  export const tags = table(orders).flatMap(({ tags, cents }) => tags.map((tag) => ({ tag, cents })))
    .groupBy(({ tag }) => ({ tag })).aggregate({ best: top(2, cents) }).view({ name: 'tags', version: 1 });
  export const busy = table(Edits).groupBy(({ customer }) => ({ customer })).aggregate({ edits: sum((row) => row.edits) })
    .leftJoin(table(spending), (_, key) => key, (row, spent) => ({ ...row, most: spent?.most ?? null })).view({ name: 'busy', version: 1 });
  const customer = (row) => row.customer;
  export const peers = priced.whereExists(table(customers), customer, (_, key) => key).union(priced.whereNotExists(table(customers), customer, (_, key) => key))
    .leftJoinMany(table(orders), cents, cents, (row, peer) => ({ customer: row.customer, cents: peer?.cents ?? null })).groupBy(({ customer }) => ({ customer }))
    .aggregate({ all: collect(cents), middle: median(cents), exact: sum((row) => row.cents / 100, { scale: 2 }), least: top(1, [asc(cents)]) }).view({ name: 'peers', version: 1 });
  export const recent = priced.during((row) => ({ from: Date.now() + 50 * (row.cents % 7), until: Date.now() + 300 * row.cents }))
    .groupBy(({ customer }) => ({ customer })).aggregate({ orders: count(), lastMs: max(() => Date.now()) })
    .during(({ orders, lastMs }) => ({ from: lastMs + 400 * (orders % 3) })).view({ name: 'recent', version: 1 });
  export const padded = table(orders).aggregate({ notes: countDistinct(({ note }) => note.padEnd(7000)) }).view({ name: 'padded', version: 1 });
  export const balance = table(legs).aggregate({ sum: sum((leg) => leg) }).view({ name: '${BALANCE}', version: 1 });`;

export const VIEW_NAMES = [
  'spending',
  'joined',
  'cities',
  'cheap',
  'tags',
  'busy',
  'peers',
  'recent',
  'padded',
  BALANCE,
];

/** Writes orders, customers and transfers. The checks need no model of them, so a write may fail. */
export class Shop {
  writes = 0;
  private client: TidelineClient | null = null;

  constructor(private readonly cluster: SeededCluster) {}

  /** Replaces the client, whose producer may be ahead of a log that has lost its end. */
  async connect(): Promise<TidelineClient> {
    this.disconnect();
    const addresses = this.cluster.processes.map(({ nativeAddress }) => nativeAddress);
    return (this.client = await TidelineClient.connect({ addresses }));
  }

  disconnect(): void {
    this.client?.close().catch(() => undefined);
    this.client = null;
  }

  private below(bound: number): number {
    return Math.floor(this.cluster.simulation.upTo(bound));
  }

  async writeAtOnce(writes: number): Promise<void> {
    await Promise.all(Array.from({ length: writes }, () => this.write()));
  }

  /** Writes for as long as `goesOn` says so. */
  async work(goesOn: () => boolean): Promise<void> {
    while (goesOn()) {
      const isServed = this.cluster.processes.some(({ running }) => running);
      if (isServed) void this.write();
      await pause(this.below(200));
    }
  }

  async write(): Promise<void> {
    if (this.client !== null) await this.send(this.client, ++this.writes).catch(() => undefined);
  }

  private send(client: TidelineClient, n: number): Promise<unknown> {
    const options = this.below(4) === 0 ? { ttlMs: 1 + this.below(TTL_MS_MAX) } : {};
    // Customers with high numbers have few orders, so their groups come and go.
    const customer = `c${this.below(1 + this.below(2 * CUSTOMERS))}`;
    const [key, cents] = [`o${this.below(ORDERS)}`, this.below(30)];
    const tags = [undefined, [], [`t${this.below(5)}`, `t${this.below(5)}`]][this.below(3)];
    const order = JSON.stringify({ customer, cents, note: `note-${n}-`, tags });
    const kind = this.below(10);
    if (kind === 0) return client.del('orders', key);
    if (kind < 3) return client.set('customers', customer, JSON.stringify({ city: `city${this.below(6)}` }), options);
    if (kind > 3) return client.set('orders', key, order, options);
    const transfer = this.below(TRANSFERS);
    return client.transaction(async (tx) => {
      tx.set('legs', `from${transfer}`, String(-n));
      tx.set('legs', `to${transfer}`, String(n));
      tx.set('orders', key, order);
    });
  }
}
