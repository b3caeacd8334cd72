import { deepStrictEqual } from 'node:assert';
import type { TidelineClient } from '#client';
import type { Customer, Order } from './growth-views.js';

export type ViewName = 'orders' | 'counted' | 'largest' | 'daily' | 'countries' | 'joined' | 'states';

const SHOPS = 1000;
const DAYS = 365;
const COUNTRIES = 50;
const BATCH_RECORDS = 4000;
const BATCHES_IN_FLIGHT = 3;
const SAMPLES = 40;
/** The number of orders that `disturb` deletes, and of customers that it changes or deletes. */
const DISTURBED = 100;

const mixed = (n: number): number => {
  const product = Math.imul(n + 1, 0x9e3779b1);
  return Math.imul(product ^ (product >>> 15), 0x85ebca6b) >>> 0;
};

const hex = (n: number): string => n.toString(16).padStart(8, '0');
/** Successive numbers give keys of 20 bytes in no order, as random ids have. */
const orderId = (n: number): string => `ord-${hex(mixed(n))}${hex(n)}`;
const customerId = (n: number): string => `cus-${hex(n)}`;
const customerNumber = (id: string): number => Number.parseInt(id.slice(4), 16);

const textOf = ({ customer, shop, cents, day }: Order): string =>
  `{"customer":"${customer}","shop":${shop},"cents":${cents},"day":${day},"status":"paid","currency":"EUR","note":"leave it at the front door"}`;

const rowOf = async (client: TidelineClient, view: string, key: string): Promise<unknown> => {
  const entry = await client.get(view, key);
  return entry && JSON.parse(Buffer.from(entry.value).toString());
};

/** The orders and customers of the benchmark `growth`. Each row follows from its number, so the model takes no memory. */
export class Orders {
  private readonly customers: number;
  /** The orders with lower numbers have been changed. */
  private changed = 0;
  private disturbed = 0;

  constructor(
    private readonly rows: number,
    private readonly views: readonly ViewName[],
  ) {
    this.customers = Math.ceil(rows / 10);
  }

  async load(client: TidelineClient): Promise<void> {
    await this.write(client, 'customers', 0, this.customers);
    await this.write(client, 'orders', 0, this.rows);
  }

  /** Gives further orders another customer, shop and amount. The views answer after each batch, so that none falls behind. */
  async change(client: TidelineClient, count: number): Promise<void> {
    for (const end = this.changed + count; this.changed < end;) {
      const from = this.changed;
      this.changed = Math.min(end, from + BATCH_RECORDS);
      await this.write(client, 'orders', from, this.changed);
      await this.ask(client);
    }
  }

  /** Deletes some orders, and changes and deletes some customers. */
  async disturb(client: TidelineClient): Promise<void> {
    this.disturbed = DISTURBED;
    await this.write(client, 'customers', 0, DISTURBED);
    await this.write(client, 'orders', 0, DISTURBED);
  }

  /** Resolves once every view has answered a default read. The projection answers from its index. */
  async ask(client: TidelineClient): Promise<void> {
    await client.get('customers', '0');
    for (const view of this.views) await (view === 'states' ? this.lookUp(client, 0) : client.get(view, '0'));
  }

  /** Compares sampled rows of each view with the model. @throws AssertionError */
  async check(client: TidelineClient): Promise<void> {
    for (const view of this.views) {
      for (const [key, row] of this.expected(view))
        deepStrictEqual({ view, key, row: await rowOf(client, view, key) }, { view, key, row });
    }
    if (!this.views.includes('states')) return;
    const ids: string[] = [];
    for (let n = 0; n < this.rows; n++) if (this.order(n)?.customer === customerId(1)) ids.push(orderId(n));
    deepStrictEqual(await this.lookUp(client, 1), ids.sort());
  }

  private async lookUp(client: TidelineClient, customer: number): Promise<string[]> {
    const index = { name: 'customer', value: customerId(customer) };
    const { entries } = await client.scan('states', { index });
    return entries.map(({ key }) => Buffer.from(key).toString());
  }

  private order(n: number): Order | null {
    if (n < this.disturbed) return null;
    const seed = mixed(n < this.changed ? n + this.rows : n);
    return {
      customer: customerId(seed % this.customers),
      shop: mixed(seed) % SHOPS,
      cents: mixed(seed + 1) % 1_000_000,
      day: mixed(seed + 2) % DAYS,
    };
  }

  private customer(n: number): Customer | null {
    if (n >= this.disturbed) return { name: `Customer ${n}`, country: n % COUNTRIES };
    return n % 2 === 0 ? null : { name: `Moved ${n}`, country: (n + 1) % COUNTRIES };
  }

  private async write(client: TidelineClient, topic: 'orders' | 'customers', from: number, to: number): Promise<void> {
    const recordOf = (n: number) => {
      if (topic === 'orders') {
        const order = this.order(n);
        return { key: orderId(n), value: order && textOf(order) };
      }
      const customer = this.customer(n);
      return { key: customerId(n), value: customer && JSON.stringify(customer) };
    };
    let next = from;
    const send = async (): Promise<void> => {
      while (next < to) {
        const first = next;
        next = Math.min(to, first + BATCH_RECORDS);
        await client.append(
          topic,
          Array.from({ length: next - first }, (_, i) => recordOf(first + i)),
        );
      }
    };
    await Promise.all(Array.from({ length: BATCHES_IN_FLIGHT }, send));
  }

  private expected(view: ViewName): [key: string, row: unknown][] {
    if (view === 'orders' || view === 'joined' || view === 'states') {
      // The cubes put samples among the deleted, the changed and the untouched orders.
      const numbers = Array.from({ length: SAMPLES }, (_, i) => Math.floor((i / SAMPLES) ** 3 * this.rows));
      return numbers.map((n) => [orderId(n), this.rowOfOrder(view, this.order(n))]);
    }
    const field = ({ counted: 'shop', largest: 'shop', daily: 'day', countries: 'country' } as const)[view];
    const groups = Array.from({ length: SAMPLES }, () => ({ orders: 0, cents: 0, most: 0 }));
    for (let n = 0; n < this.rows; n++) {
      const order = this.order(n);
      if (order === null) continue;
      const number = field === 'country' ? this.customer(customerNumber(order.customer))?.country : order[field];
      if (number === undefined || number >= SAMPLES) continue;
      const group = groups[number];
      group.orders++;
      group.cents += order.cents;
      group.most = Math.max(group.most, order.cents);
    }
    return groups.map(({ orders, cents, most }, number) => [
      String(number),
      orders === 0 ? null : { [field]: number, ...(view === 'largest' ? { cents: most } : { orders, cents }) },
    ]);
  }

  private rowOfOrder(view: 'orders' | 'joined' | 'states', order: Order | null): unknown {
    if (order === null) return null;
    if (view === 'orders') return JSON.parse(textOf(order));
    const { customer, shop, cents } = order;
    if (view === 'states') return { customer, shop, cents };
    const partner = this.customer(customerNumber(customer));
    return partner && { cents, ...partner };
  }
}
