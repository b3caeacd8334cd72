import { deepStrictEqual } from 'node:assert';
import type { TidelineClient } from '#client';
import type { Customer, Order } from './growth-views.js';

/** `indexes` stands for the two indexes of the orders. */
export type ViewName = 'orders' | 'counted' | 'largest' | 'spent' | 'countries' | 'joined' | 'states' | 'indexes';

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
    /** The views that are asked and checked. */
    public views: readonly ViewName[],
  ) {
    this.customers = Math.ceil(rows / 10);
  }

  async load(client: TidelineClient): Promise<void> {
    await this.write(client, 'customers', 0, this.customers);
    await this.write(client, 'orders', 0, this.rows);
  }

  /** Gives further orders another customer, shop and amount. The views answer after each batch, so that none falls behind. */
  async change(client: TidelineClient, count: number, batchRecords = BATCH_RECORDS): Promise<void> {
    for (const end = this.changed + count; this.changed < end;) {
      const from = this.changed;
      this.changed = Math.min(end, from + batchRecords);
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
    for (const view of this.views) {
      if (view === 'indexes') await this.find(client, 0);
      else await (view === 'states' ? this.lookUp(client, 0) : client.get(view, '0'));
    }
  }

  /** Compares sampled rows of each view with the model. @throws AssertionError */
  async check(client: TidelineClient): Promise<void> {
    for (const view of this.views) {
      if (view === 'indexes') await this.checkIndexes(client);
      else
        for (const [key, row] of this.expected(view))
          deepStrictEqual({ view, key, row: await rowOf(client, view, key) }, { view, key, row });
    }
    if (!this.views.includes('states')) return;
    const ids: string[] = [];
    for (let n = 0; n < this.rows; n++) if (this.order(n)?.customer === customerId(1)) ids.push(orderId(n));
    deepStrictEqual(await this.lookUp(client, 1), ids.sort());
  }

  /** Returns the number of a customer's orders and the last day among them, and the number of a shop's and their largest amount. */
  private async find(client: TidelineClient, number: number): Promise<number[][]> {
    const top = async (where: Record<string, string | number>, orderBy: 'day' | 'cents'): Promise<number[]> => {
      const { total, entries } = await client.find('orders', { where, orderBy, order: 'desc', limit: 1 });
      return [
        total ?? Number.NaN,
        ...entries.map(({ value }) => (JSON.parse(Buffer.from(value).toString()) as Order)[orderBy]),
      ];
    };
    return [await top({ customer: customerId(number) }, 'day'), await top({ shop: number }, 'cents')];
  }

  private async checkIndexes(client: TidelineClient): Promise<void> {
    const groups = Array.from({ length: SAMPLES }, (): number[][] => [[], []]);
    for (let n = 0; n < this.rows; n++) {
      const order = this.order(n);
      if (order === null) continue;
      groups[customerNumber(order.customer)]?.[0].push(order.day);
      groups[order.shop]?.[1].push(order.cents);
    }
    for (const [number, lists] of groups.entries()) {
      const found = lists.map((list) => [list.length, ...list.sort((a, b) => b - a).slice(0, 1)]);
      deepStrictEqual({ number, found: await this.find(client, number) }, { number, found });
    }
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

  private expected(view: Exclude<ViewName, 'indexes'>): [key: string, row: unknown][] {
    if (view === 'orders' || view === 'joined' || view === 'states') {
      // The cubes put samples among the deleted, the changed and the untouched orders.
      const numbers = Array.from({ length: SAMPLES }, (_, i) => Math.floor((i / SAMPLES) ** 3 * this.rows));
      return numbers.map((n) => [orderId(n), this.rowOfOrder(view, this.order(n))]);
    }
    const field = ({ counted: 'shop', largest: 'shop', spent: 'customer', countries: 'country' } as const)[view];
    const groups = Array.from({ length: SAMPLES }, () => ({ orders: 0, cents: 0, most: 0 }));
    for (let n = 0; n < this.rows; n++) {
      const order = this.order(n);
      if (order === null) continue;
      const customer = customerNumber(order.customer);
      const number = field === 'country' ? this.customer(customer)?.country : field === 'shop' ? order.shop : customer;
      if (number === undefined || number >= SAMPLES) continue;
      const group = groups[number];
      group.orders++;
      group.cents += order.cents;
      group.most = Math.max(group.most, order.cents);
    }
    return groups.map(({ orders, cents, most }, number) => {
      const key = field === 'customer' ? customerId(number) : number;
      const columns = view === 'largest' ? { cents: most } : { orders, cents };
      return [String(key), orders === 0 ? null : { [field]: key, ...columns }];
    });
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
