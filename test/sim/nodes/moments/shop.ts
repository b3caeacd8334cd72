import { setTimeout as pause } from 'node:timers/promises';
import { json, type TidelineClient } from '#client';
import { isTidelineError, randomBelow } from '#kernel';
import type { Simulation } from '../simulation.js';
import { History, type Model, type Rows } from './model.js';

export const ORDERS = 8;
export const SHOPS = 2;
const TTL_MS_MAX = 600;
/** A writer waits this long before it repeats a rejected write, or looks again for an expiry. */
const AGAIN_MS = 100;

/** The tables of the database and their views have this prefix. */
export const prefixOf = (owner: string): string => (owner === 'database' ? 'pg-' : '');

const declarationsOf = (prefix: string, name: string, version: number): string => {
  const bound = (table: string): string => (prefix === '' ? '' : `postgres: { table: '${table}' }`);
  return `
    export const orders${name} = topic('${prefix}orders', { value: order, partitions: 2, by: [['owner', 'cents']], ${bound('orders')} });
    export const shops${name} = topic('${prefix}shops', { value: z.object({ n: z.int() }), ${bound('shops')} });
    @View({ topic: orders${name}, name: '${prefix}copies', version: ${version},
      indexes: { shop: ({ shop }) => shop }, sorted: { price: ({ owner, cents }) => owner + cents } })
    export class Copies${name} { @Apply() put(_state, { value }) { return value && { ...value }; } }
    export const totals${name} = table(orders${name}).groupBy(({ owner }) => ({ owner }))
      .aggregate({ orders: count(), n: sum(({ n }) => n) }).view({ name: '${prefix}totals', version: ${version} });
    export const joined${name} = table(orders${name})
      .join(table(shops${name}), ({ shop }) => shop, ({ owner, cents, n }, shop) => ({ owner, cents, n, shopN: shop.n }))
      .view({ name: '${prefix}joined', version: ${version}, by: [['owner', 'cents']] });
    export const cheap${name} = table(orders${name}).filter(({ cents }) => cents < 60)
      .view({ name: '${prefix}cheap', version: ${version}, partitioned: true });`;
};

/** All versions give the same rows, so one model serves them all. */
export const viewsOf = (hasDatabase: boolean, version: number): string => `
  import { z } from 'zod';
  import { Apply, View, count, sum, table, topic } from 'tideline/views';
  const order = z.object({ owner: z.string(), shop: z.string(), cents: z.int(), n: z.int() });
  ${declarationsOf('', '', version)}
  ${hasDatabase ? declarationsOf('pg-', 'OfDatabase', version) : ''}`;

/** A change without a value deletes its row. */
interface Change {
  readonly table: 'orders' | 'shops';
  readonly key: string;
  readonly value: Rows['orders' | 'shops'][string] | undefined;
}

/** Ann and Bob make transactions, Cy and Dee plain writes, `lessee` writes rows with a TTL, and `database` commits to PostgreSQL. */
export class Writers {
  steps = 0;
  private isWriting = false;
  private loops: Promise<void>[] = [];

  constructor(
    private readonly simulation: Simulation,
    private readonly client: TidelineClient,
    private readonly model: Model,
    owners: readonly string[],
  ) {
    for (const owner of owners) model.histories[owner] = new History(owner);
  }

  start(pauseMsMax: number): void {
    this.isWriting = true;
    this.loops = Object.values(this.model.histories).map(async (history) => {
      // A commit of the database takes no simulated time, whereas the other steps take some round trips.
      const msMax = pauseMsMax + (history.owner === 'database' ? 40 : 0);
      for (; this.isWriting; await pause(this.simulation.upTo(msMax))) await this.step(history);
    });
  }

  /** Resolves when every step is acknowledged. */
  async stop(): Promise<void> {
    this.isWriting = false;
    await Promise.all(this.loops);
  }

  private step(history: History): Promise<void> {
    const { client, simulation } = this;
    const { owner } = history;
    const n = ++this.steps;
    const isPlain = owner === 'cy' || owner === 'dee';
    const changes = Array.from({ length: isPlain ? 1 : 3 }, () => this.drawChange(owner, n));
    if (owner === 'lessee') return this.lease(history, this.drawOrder(owner, n));
    const isTransaction = owner === 'ann' || owner === 'bob';
    const tally = isTransaction && simulation.pick([true, false]) ? { [`f${n % 2}`]: String(n) } : {};
    return this.write(history, changes, tally, async () => {
      const [{ table, key, value }] = changes;
      if (isPlain) return value ? client.set(table, key, json(value)) : client.del(table, key);
      if (owner === 'database')
        return simulation.database.commit((tx) => {
          for (const each of changes)
            if (each.value) tx.put(each.table, each.key, each.value);
            else tx.delete(each.table, each.key);
        });
      return client.transaction(async (tx) => {
        for (const each of changes)
          if (each.value) tx.set(each.table, each.key, json(each.value));
          else tx.delete(each.table, each.key);
        for (const field of Object.entries(tally)) tx.command('default', owner, 'hset', field);
      });
    });
  }

  /** The expiry is a step too. A default read that misses the row acknowledges it, since an expired row never comes back. */
  private async lease(history: History, change: Change): Promise<void> {
    const { client, simulation } = this;
    const { key, value } = change;
    const { rows } = history;
    const ttlMs = Math.ceil(simulation.upTo(TTL_MS_MAX));
    const written = this.write(history, [change], {}, () => client.set('orders', key, json(value), { ttlMs }));
    const acknowledge = history.begin(rows);
    await written;
    await pause(ttlMs + simulation.upTo(TTL_MS_MAX));
    while ((await client.get('orders', key)) !== null) await pause(AGAIN_MS);
    acknowledge();
  }

  private async write(
    history: History,
    changes: readonly Change[],
    tally: Rows['tally'],
    send: () => Promise<unknown>,
  ): Promise<void> {
    const { orders, shops } = history.rows;
    const rows = { orders: { ...orders }, shops: { ...shops }, tally: { ...history.rows.tally, ...tally } };
    for (const { table, key, value } of changes)
      if (value) Object.assign(rows[table], { [key]: value });
      else delete rows[table][key];
    const acknowledge = history.begin(rows);
    // A full node rejects writes. The client's timeout outlasts every fault, so no outcome may be unknown.
    for (;;) {
      const [sent] = await Promise.allSettled([send()]);
      if (sent.status === 'fulfilled') break;
      const error: unknown = sent.reason;
      if (!isTidelineError(error) || error.outcome !== 'rejected' || !error.retriable) throw error;
      await pause(AGAIN_MS);
    }
    acknowledge();
  }

  private drawOrder(owner: string, n: number): Change {
    const { rng } = this.simulation;
    const value = { owner, shop: `${owner}-${randomBelow(rng, SHOPS)}`, cents: 10 + randomBelow(rng, 90), n };
    return { table: 'orders', key: `${owner}-${randomBelow(rng, ORDERS)}`, value };
  }

  private drawChange(owner: string, n: number): Change {
    const { rng } = this.simulation;
    const kind = randomBelow(rng, 5);
    if (kind === 0) return { table: 'shops', key: `${owner}-${randomBelow(rng, SHOPS)}`, value: { n } };
    return { ...this.drawOrder(owner, n), ...(kind === 1 && { value: undefined }) };
  }
}
