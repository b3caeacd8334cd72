/** What the shop's views must hold, computed from all rows in the plainest way. */
import { isDeepStrictEqual } from 'node:util';
import type { Order } from './schemas.js';
import { emptyTables, type Tables } from './shop.js';

export const BEST_CUSTOMERS = 5;

export interface RankedCustomer {
  readonly customer: string;
  readonly cents: number;
  readonly name: string;
  readonly country: string;
}

export const byRank = (a: RankedCustomer, b: RankedCustomer): number =>
  b.cents - a.cents || (a.customer < b.customer ? -1 : 1);

export const isPaid = (order: Order | undefined): order is Order =>
  order !== undefined && order.status !== 'placed' && order.status !== 'cancelled';

const centsOf = (rows: readonly { readonly cents: number }[]): number =>
  rows.reduce((sum, { cents }) => sum + cents, 0);
const quantityOf = (rows: readonly { readonly quantity: number }[]): number =>
  rows.reduce((sum, { quantity }) => sum + quantity, 0);
const totalsOf = (orders: readonly Order[]) => ({ orders: orders.length, cents: centsOf(orders) });

const grouped = <Row, Fields extends object, Columns>(
  rows: Iterable<Row>,
  fieldsOf: (row: Row) => Fields,
  columnsOf: (members: Row[]) => Columns,
): Map<string, Fields & Columns> => {
  const groups = Map.groupBy(rows, (row) => Object.values(fieldsOf(row)).join('/'));
  return new Map(groups.entries().map(([key, members]) => [key, { ...fieldsOf(members[0]), ...columnsOf(members) }]));
};

const mapped = <Row, Result>(rows: Iterable<[string, Row]>, resultOf: (row: Row) => Result): Map<string, Result> =>
  new Map(Array.from(rows, ([key, row]) => [key, resultOf(row)]));

export const modelOf = ({ customers, products, orders, lines }: Tables) => {
  // The shop deletes no customer and no product.
  const customerOf = ({ customer }: { readonly customer: string }) => customers.get(customer)!;
  const paid = [...orders.values()].filter(isPaid);
  const buyers = new Set(orders.values().map(({ customer }) => customer));
  const sales = [...lines.values()].flatMap(({ order: key, product, quantity, cents, discount }) => {
    const order = orders.get(key);
    if (!isPaid(order)) return [];
    const { category, brand } = products.get(product)!;
    const month = order.createdAt.slice(0, 7);
    return { product, quantity, cents: quantity * cents - discount, customer: order.customer, month, category, brand };
  });
  const byCustomer = grouped(
    paid,
    ({ customer }) => ({ customer }),
    (rows) => ({
      ...totalsOf(rows),
      last: rows
        .map(({ createdAt }) => createdAt)
        .sort()
        .at(-1),
    }),
  );
  const ranked = byCustomer.values().map((row): RankedCustomer => {
    const { name, country } = customerOf(row);
    return { customer: row.customer, cents: row.cents, name, country };
  });
  return {
    'by-customer': byCustomer,
    'by-status': grouped(orders.values(), ({ status, channel }) => ({ status, channel }), totalsOf),
    'by-day': grouped(paid, ({ createdAt }) => ({ day: createdAt.slice(0, 10) }), totalsOf),
    'by-country': grouped(
      paid,
      (order) => ({ country: customerOf(order).country, segment: customerOf(order).segment }),
      totalsOf,
    ),
    'order-list': mapped(orders, (order) => {
      const { name, country } = customerOf(order);
      return { status: order.status, cents: order.cents, createdAt: order.createdAt, name, country };
    }),
    'best-customers': grouped(
      ranked,
      ({ country }) => ({ country }),
      (rows) => ({ best: rows.sort(byRank).slice(0, BEST_CUSTOMERS) }),
    ),
    'by-category': grouped(
      sales,
      ({ category }) => ({ category }),
      (rows) => ({ cents: centsOf(rows), buyers: new Set(rows.map(({ customer }) => customer)).size }),
    ),
    'by-product': grouped(
      sales,
      ({ product }) => ({ product }),
      (rows) => ({ quantity: quantityOf(rows), cents: centsOf(rows) }),
    ),
    'by-brand': grouped(
      sales,
      ({ brand, month }) => ({ brand, month }),
      (rows) => ({ cents: centsOf(rows) }),
    ),
    baskets: grouped(
      lines.values(),
      ({ order }) => ({ order }),
      (rows) => ({ lines: rows.length, quantity: quantityOf(rows) }),
    ),
    'low-stock': mapped(
      products.entries().filter(([, { isActive, stock }]) => isActive && stock < 20),
      ({ title, category, stock, colours }) => ({
        title,
        category: category.toUpperCase(),
        stock,
        colour: colours.at(-1),
      }),
    ),
    'idle-customers': mapped(
      customers.entries().filter(([key]) => !buyers.has(key)),
      ({ name, email }) => ({ name, email }),
    ),
  };
};

export type Model = ReturnType<typeof modelOf>;
export type ViewName = keyof Model;
/** The rows of each view, by key. */
export type Views = Readonly<Record<ViewName, ReadonlyMap<string, unknown>>>;

export const VIEW_NAMES = Object.keys(modelOf(emptyTables())) as ViewName[];

/** Returns a line for each view that differs from the model. */
export const differencesOf = (views: Views, model: Views): string[] =>
  VIEW_NAMES.flatMap((name) => {
    const found = views[name];
    const wanted = model[name];
    const key = [...found.keys(), ...wanted.keys()].find((key) => !isDeepStrictEqual(found.get(key), wanted.get(key)));
    if (key === undefined) return [];
    return `${name} has ${JSON.stringify(found.get(key))} for ${key}, and not ${JSON.stringify(wanted.get(key))}`;
  });
