import type { Customer, Line, Order, Product, RowIn, TopicName } from './schemas.js';

export type Tables = { readonly [Topic in TopicName]: Map<string, RowIn<Topic>> };

export interface Change {
  readonly topic: TopicName;
  readonly key: string;
  /** The row's JSON text, or null if the row is deleted. */
  readonly value: string | null;
}

export type ChangeKind = 'newOrder' | 'nextStatus' | 'touch' | 'correct';

const COUNTRIES = 'de fr it es nl pl se at ch be dk fi'.split(' ');
const COLOURS = 'black white red green blue sand'.split(' ');
const WORDS =
  'please leave the parcel with our neighbour at number twelve and ring twice since nobody is home before six solid oak frame washable cover'.split(
    ' ',
  );
const FIRST_STATUSES = [
  'placed',
  'paid',
  'shipped',
  'delivered',
  'delivered',
  'delivered',
  'delivered',
  'cancelled',
] as const;
const NEXT_STATUS = {
  placed: 'paid',
  paid: 'shipped',
  shipped: 'delivered',
  delivered: 'cancelled',
  cancelled: 'placed',
} as const;
const ORDERS_PER_CUSTOMER = 5;
const ORDERS_PER_PRODUCT = 25;
/** The first orders are spread over half of this time, which is two months. */
const TIME_STEPS_MS = 1e10;

export const emptyTables = (): Tables => ({
  customers: new Map(),
  products: new Map(),
  orders: new Map(),
  lines: new Map(),
});

/** The rows of the four topics. Each public method changes rows and returns the changes. The same calls always give the same data. */
export class Shop {
  readonly tables = emptyTables();
  private readonly customers: number;
  private readonly products: number;
  private placedOrders = 0;
  private seed = 1;
  private timeMs = Date.parse('2026-01-01');

  constructor(private readonly firstOrders: number) {
    this.customers = Math.ceil(firstOrders / ORDERS_PER_CUSTOMER);
    this.products = Math.ceil(firstOrders / ORDERS_PER_PRODUCT);
  }

  /** Makes the rows from which the views are first built. */
  fill(): Change[] {
    const at = this.now();
    return [
      ...Array.from({ length: this.customers }, (_, n) => this.set('customers', `c${n}`, this.customer(n, at))),
      ...Array.from({ length: this.products }, (_, n) => this.set('products', `p${n}`, this.product(at))),
      ...Array.from({ length: this.firstOrders }, () => this.newOrder(this.oneOf(FIRST_STATUSES))).flat(),
    ];
  }

  /** Makes at least `size` changes of one kind. */
  batch(kind: ChangeKind, size: number): Change[] {
    const changes: Change[] = [];
    while (changes.length < size) changes.push(...this[kind]());
    return changes;
  }

  /** Adds an order, which has two lines on average. */
  private newOrder(status: Order['status'] = this.oneOf(['placed', 'paid', 'paid'])): Change[] {
    const key = `o${this.placedOrders++}`;
    const at = this.now();
    const lines = Array.from({ length: 1 + this.below(3) }, () => this.line(key, at));
    const order: Order = {
      customer: this.anyCustomer(),
      status,
      channel: this.oneOf(['web', 'app', 'shop']),
      cents: lines.reduce((sum, line) => sum + line.quantity * line.cents - line.discount, 0),
      currency: 'EUR',
      shipTo: this.address(),
      payment: `${this.hex(8)}-${this.hex(4)}-4${this.hex(3)}-a${this.hex(3)}-${this.hex(12)}`,
      coupon: this.below(5) === 0 ? this.hex(6) : null,
      note: this.words(16),
      createdAt: at,
      updatedAt: at,
    };
    return [this.set('orders', key, order), ...lines.map((line, n) => this.set('lines', `${key}-${n}`, line))];
  }

  private nextStatus(): Change[] {
    return this.update('orders', this.anyOrder(), ({ status }) => ({
      status: NEXT_STATUS[status],
      updatedAt: this.now(),
    }));
  }

  /** Changes fields that no join reads: a product's stock, or a customer's last visit. */
  private touch(): Change[] {
    return this.below(2) === 0
      ? this.update('products', this.anyProduct(), () => ({ stock: this.below(200), updatedAt: this.now() }))
      : this.update('customers', this.anyCustomer(), ({ visits }) => ({ visits: visits + 1, seenAt: this.now() }));
  }

  /** Changes a field that a join does read, or deletes a row. */
  private correct(): Change[] {
    const order = this.anyOrder();
    const correction = this.oneOf([
      () => this.update('products', this.anyProduct(), () => ({ category: `category ${this.below(40)}` })),
      () => this.update('customers', this.anyCustomer(), () => ({ country: this.oneOf(COUNTRIES) })),
      () => this.update('orders', order, () => ({ customer: this.anyCustomer() })),
      () => this.update('lines', `${order}-0`, ({ quantity }) => ({ quantity: quantity + 1 })),
      () => [this.set('lines', `${order}-1`, null)],
      () => [this.set('orders', order, null)],
    ]);
    return correction();
  }

  private set<Topic extends TopicName>(topic: Topic, key: string, row: RowIn<Topic> | null): Change {
    if (row === null) this.tables[topic].delete(key);
    else this.tables[topic].set(key, row);
    return { topic, key, value: row && JSON.stringify(row) };
  }

  /** Changes nothing if the row has been deleted. */
  private update<Topic extends TopicName>(
    topic: Topic,
    key: string,
    fieldsOf: (row: RowIn<Topic>) => Partial<RowIn<Topic>>,
  ): Change[] {
    const row = this.tables[topic].get(key);
    return row === undefined ? [] : [this.set(topic, key, { ...row, ...fieldsOf(row) })];
  }

  private customer(n: number, at: string): Customer {
    return {
      name: `Customer ${this.hex(8)}`,
      email: `customer.${n}@example.com`,
      country: this.oneOf(COUNTRIES),
      segment: this.oneOf(['private', 'private', 'business', 'public']),
      address: this.address(),
      tags: [this.oneOf(WORDS), this.oneOf(WORDS)],
      note: this.words(16),
      visits: this.below(50),
      createdAt: at,
      seenAt: at,
    };
  }

  private product(at: string): Product {
    return {
      title: this.words(4),
      sku: this.hex(12),
      category: `category ${this.below(40)}`,
      brand: `brand ${this.below(60)}`,
      cents: 100 + this.below(20_000),
      stock: this.below(200),
      isActive: this.below(10) > 0,
      colours: [this.oneOf(COLOURS), this.oneOf(COLOURS)],
      description: this.words(34),
      updatedAt: at,
    };
  }

  private line(order: string, at: string): Line {
    return {
      order,
      product: this.anyProduct(),
      quantity: 1 + this.below(4),
      cents: 100 + this.below(20_000),
      discount: this.below(100),
      taxRate: this.oneOf([0.07, 0.19]),
      title: this.words(4),
      colour: this.oneOf(COLOURS),
      warehouse: `warehouse ${this.below(5)}`,
      isGift: this.below(10) === 0,
      note: this.words(28),
      createdAt: at,
    };
  }

  private address(): Customer['address'] {
    return {
      street: `${this.words(2)} ${this.below(200)}`,
      city: `City ${this.below(300)}`,
      zip: `${10_000 + this.below(89_999)}`,
    };
  }

  private anyCustomer(): string {
    return `c${this.below(this.customers)}`;
  }

  private anyProduct(): string {
    return `p${this.below(this.products)}`;
  }

  private anyOrder(): string {
    return `o${this.below(this.placedOrders)}`;
  }

  /** Each time is later than the one before, so no two orders tie in a list. */
  private now(): string {
    this.timeMs += 1 + this.below(Math.ceil(TIME_STEPS_MS / this.firstOrders));
    return new Date(this.timeMs).toISOString();
  }

  private words(length: number): string {
    return Array.from({ length }, () => this.oneOf(WORDS)).join(' ');
  }

  private hex(length: number): string {
    return Array.from({ length }, () => this.below(16).toString(16)).join('');
  }

  private oneOf<const Item>(items: readonly Item[]): Item {
    return items[this.below(items.length)];
  }

  /** Draws from a linear congruential generator. */
  private below(limit: number): number {
    this.seed = (Math.imul(this.seed, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((this.seed / 2 ** 32) * limit);
  }
}
