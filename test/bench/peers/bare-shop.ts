import { BEST_CUSTOMERS, byRank, isPaid, type RankedCustomer } from '../application/model.js';
import type { InProcessShop } from '../application/probe.js';
import type { Customer, Line, Order, Product } from '../application/schemas.js';
import type { Tables } from '../application/shop.js';

/** Whether a row is added to the totals or taken from them. */
type Sign = 1 | -1;

/** The rows of a grouping, each of which exists while its group has members. */
class Totals<Row> extends Map<string, Row> {
  private readonly sizes = new Map<string, number>();

  /** Counts a member in or out, and returns the group's row for the caller to change. */
  count(key: string, sign: Sign, empty: () => Row): Row {
    const row = this.get(key) ?? empty();
    const size = (this.sizes.get(key) ?? 0) + sign;
    if (size === 1) this.set(key, row);
    if (size > 0) this.sizes.set(key, size);
    else {
      this.sizes.delete(key);
      this.delete(key);
    }
    return row;
  }
}

/** The rows of a table by the value of one field, and then by key. */
class Members<Row> {
  private readonly groups = new Map<string, Map<string, Row>>();
  private readonly none: ReadonlyMap<string, Row> = new Map();

  of(group: string): ReadonlyMap<string, Row> {
    return this.groups.get(group) ?? this.none;
  }

  add(group: string, key: string, row: Row): void {
    const members = this.groups.get(group);
    if (members === undefined) this.groups.set(group, new Map([[key, row]]));
    else members.set(key, row);
  }

  remove(group: string, key: string): void {
    const members = this.groups.get(group);
    if (members?.delete(key) && members.size === 0) this.groups.delete(group);
  }
}

const addOrder = (totals: { orders: number; cents: number }, { cents }: Order, sign: Sign): void => {
  totals.orders += sign;
  totals.cents += sign * cents;
};

/**
 * Code that is written by hand for exactly the shop's twelve views, as the floor for any general engine. It has no log, disk, network or
 * indexes for lists. It changes sums in place. A maximum and a ranking cannot be undone so, and are computed again at the end of a batch.
 */
export class BareShop implements InProcessShop {
  readonly views = {
    'by-customer': new Map<string, { customer: string; orders: number; cents: number; last: string }>(),
    'by-status': new Totals<{ status: string; channel: string; orders: number; cents: number }>(),
    'by-day': new Totals<{ day: string; orders: number; cents: number }>(),
    'by-country': new Totals<{ country: string; segment: string; orders: number; cents: number }>(),
    'order-list': new Map<string, object>(),
    'best-customers': new Map<string, { country: string; best: RankedCustomer[] }>(),
    'by-category': new Totals<{ category: string; cents: number; buyers: number }>(),
    'by-product': new Totals<{ product: string; quantity: number; cents: number }>(),
    'by-brand': new Totals<{ brand: string; month: string; cents: number }>(),
    baskets: new Totals<{ order: string; lines: number; quantity: number }>(),
    'low-stock': new Map<string, object>(),
    'idle-customers': new Map<string, object>(),
  };
  readonly listeners = {
    customers: this.changeCustomer.bind(this),
    products: this.changeProduct.bind(this),
    orders: this.changeOrder.bind(this),
    lines: this.changeLine.bind(this),
  };
  private readonly ordersByCustomer = new Members<Order>();
  private readonly linesByOrder = new Members<Line>();
  private readonly linesByProduct = new Members<Line>();
  private readonly rankedByCountry = new Members<RankedCustomer>();
  /** The number of sales for each pair of a category and a customer. */
  private readonly purchases = new Map<string, number>();
  private readonly changedCustomers = new Set<string>();
  private readonly changedCountries = new Set<string>();

  constructor(private readonly tables: Tables) {}

  finishBatch(): void {
    for (const customer of this.changedCustomers) this.totalCustomer(customer);
    for (const country of this.changedCountries) this.rank(country);
    this.changedCustomers.clear();
    this.changedCountries.clear();
  }

  private changeCustomer(key: string, former?: Customer, row?: Customer): void {
    const isSame =
      former?.name === row?.name &&
      former?.email === row?.email &&
      former?.country === row?.country &&
      former?.segment === row?.segment;
    if (isSame) return;
    for (const [orderKey, order] of this.ordersByCustomer.of(key)) {
      this.countInCountry(order, former, -1);
      this.countInCountry(order, row, 1);
      this.list(orderKey, order, row);
    }
    if (former !== undefined) {
      this.rankedByCountry.remove(former.country, key);
      this.changedCountries.add(former.country);
    }
    this.changedCustomers.add(key);
  }

  private changeProduct(key: string, former?: Product, row?: Product): void {
    if (row?.isActive && row.stock < 20) {
      const { title, category, stock, colours } = row;
      this.views['low-stock'].set(key, { title, category: category.toUpperCase(), stock, colour: colours.at(-1) });
    } else this.views['low-stock'].delete(key);
    if (former?.category === row?.category && former?.brand === row?.brand) return;
    for (const line of this.linesByProduct.of(key).values()) {
      const order = this.tables.orders.get(line.order);
      this.countSale(line, order, former, -1);
      this.countSale(line, order, row, 1);
    }
  }

  private changeOrder(key: string, former?: Order, row?: Order): void {
    if (former !== undefined) this.countOrder(key, former, -1);
    if (row === undefined) this.views['order-list'].delete(key);
    else this.countOrder(key, row, 1);
    const hasSameSales =
      isPaid(former) === isPaid(row) && former?.customer === row?.customer && former?.createdAt === row?.createdAt;
    if (hasSameSales) return;
    for (const line of this.linesByOrder.of(key).values()) {
      const product = this.tables.products.get(line.product);
      this.countSale(line, former, product, -1);
      this.countSale(line, row, product, 1);
    }
  }

  private changeLine(key: string, former?: Line, row?: Line): void {
    if (former !== undefined) {
      this.linesByOrder.remove(former.order, key);
      this.linesByProduct.remove(former.product, key);
      this.countLine(former, -1);
    }
    if (row !== undefined) {
      this.linesByOrder.add(row.order, key, row);
      this.linesByProduct.add(row.product, key, row);
      this.countLine(row, 1);
    }
  }

  private countOrder(key: string, order: Order, sign: Sign): void {
    const { status, channel } = order;
    const customer = this.tables.customers.get(order.customer);
    if (sign < 0) this.ordersByCustomer.remove(order.customer, key);
    else {
      this.ordersByCustomer.add(order.customer, key, order);
      this.list(key, order, customer);
    }
    this.changedCustomers.add(order.customer);
    addOrder(
      this.views['by-status'].count(`${status}/${channel}`, sign, () => ({ status, channel, orders: 0, cents: 0 })),
      order,
      sign,
    );
    if (!isPaid(order)) return;
    const day = order.createdAt.slice(0, 10);
    addOrder(
      this.views['by-day'].count(day, sign, () => ({ day, orders: 0, cents: 0 })),
      order,
      sign,
    );
    this.countInCountry(order, customer, sign);
  }

  private countInCountry(order: Order, customer: Customer | undefined, sign: Sign): void {
    if (!isPaid(order) || customer === undefined) return;
    const { country, segment } = customer;
    addOrder(
      this.views['by-country'].count(`${country}/${segment}`, sign, () => ({ country, segment, orders: 0, cents: 0 })),
      order,
      sign,
    );
  }

  private list(key: string, { status, cents, createdAt }: Order, customer: Customer | undefined): void {
    this.views['order-list'].set(key, {
      status,
      cents,
      createdAt,
      name: customer?.name ?? null,
      country: customer?.country ?? null,
    });
  }

  private countLine(line: Line, sign: Sign): void {
    const { order } = line;
    const basket = this.views.baskets.count(order, sign, () => ({ order, lines: 0, quantity: 0 }));
    basket.lines += sign;
    basket.quantity += sign * line.quantity;
    this.countSale(line, this.tables.orders.get(order), this.tables.products.get(line.product), sign);
  }

  private countSale(line: Line, order: Order | undefined, product: Product | undefined, sign: Sign): void {
    if (!isPaid(order) || product === undefined) return;
    const { category, brand } = product;
    const month = order.createdAt.slice(0, 7);
    const cents = sign * (line.quantity * line.cents - line.discount);
    this.views['by-brand'].count(`${brand}/${month}`, sign, () => ({ brand, month, cents: 0 })).cents += cents;

    const ofProduct = this.views['by-product'].count(line.product, sign, () => ({
      product: line.product,
      quantity: 0,
      cents: 0,
    }));
    ofProduct.quantity += sign * line.quantity;
    ofProduct.cents += cents;

    const ofCategory = this.views['by-category'].count(category, sign, () => ({ category, cents: 0, buyers: 0 }));
    ofCategory.cents += cents;
    const pair = `${category}/${order.customer}`;
    const before = this.purchases.get(pair) ?? 0;
    const after = before + sign;
    if (after === 0) this.purchases.delete(pair);
    else this.purchases.set(pair, after);
    if (before === 0 || after === 0) ofCategory.buyers += sign;
  }

  private totalCustomer(key: string): void {
    const orders = this.ordersByCustomer.of(key);
    const totals = { customer: key, orders: 0, cents: 0, last: '' };
    for (const order of orders.values()) {
      if (!isPaid(order)) continue;
      addOrder(totals, order, 1);
      if (order.createdAt > totals.last) totals.last = order.createdAt;
    }
    if (totals.orders === 0) this.views['by-customer'].delete(key);
    else this.views['by-customer'].set(key, totals);

    this.views['idle-customers'].delete(key);
    const customer = this.tables.customers.get(key);
    if (customer === undefined) return;
    const { name, email, country } = customer;
    if (orders.size === 0) this.views['idle-customers'].set(key, { name, email });
    if (totals.orders === 0) this.rankedByCountry.remove(country, key);
    else this.rankedByCountry.add(country, key, { customer: key, cents: totals.cents, name, country });
    this.changedCountries.add(country);
  }

  private rank(country: string): void {
    const best: RankedCustomer[] = [];
    for (const customer of this.rankedByCountry.of(country).values()) {
      if (best.length === BEST_CUSTOMERS && byRank(customer, best[BEST_CUSTOMERS - 1]) > 0) continue;
      best.push(customer);
      best.sort(byRank).splice(BEST_CUSTOMERS);
    }
    if (best.length === 0) this.views['best-customers'].delete(country);
    else this.views['best-customers'].set(country, { country, best });
  }
}
