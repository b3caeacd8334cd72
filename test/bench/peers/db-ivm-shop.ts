/**
 * The shop's twelve views in @tanstack/db-ivm. It has no log, disk, network or indexes for lists, and nobody reads from it.
 *
 * Each join gets only the fields that are read behind it, so a change of other fields cancels out at its input. Where many rows share a
 * join's value, each is a tuple that begins with the row's key, by which db-ivm finds the row without hashing the others.
 */
import {
  D2,
  MultiSet,
  filter,
  groupBy,
  groupByOperators,
  join,
  map,
  output,
  reduce,
  type IStreamBuilder,
} from '@tanstack/db-ivm';
import { BEST_CUSTOMERS, byRank, isPaid, type RankedCustomer } from '../application/model.js';
import type { InProcessShop, RowListener } from '../application/probe.js';
import type { Customer, Line, Order, Product } from '../application/schemas.js';

type Keyed<Row> = IStreamBuilder<[key: string, row: Row]>;

interface Sale {
  readonly product: string;
  readonly quantity: number;
  readonly cents: number;
  readonly customer: string;
  readonly month: string;
  readonly category: string;
  readonly brand: string;
}

const { count, max, sum } = groupByOperators;

/** db-ivm takes a change as the removal of the former row and the addition of the new one. */
const inputOf = <Row>(graph: D2) => {
  const rows = graph.newInput<[string, Row]>();
  let changes: [[string, Row], number][] = [];
  const listener: RowListener<Row> = (key, former, row) => {
    if (former !== undefined) changes.push([[key, former], -1]);
    if (row !== undefined) changes.push([[key, row], 1]);
  };
  const send = (): void => {
    if (changes.length > 0) rows.sendData(new MultiSet(changes));
    changes = [];
  };
  return { rows: rows as Keyed<Row>, listener, send };
};

const mapped = <From, To>(rows: IStreamBuilder<From>, to: (row: From) => To): IStreamBuilder<To> => rows.pipe(map(to));

const rekeyed = <From, const To>(rows: IStreamBuilder<From>, to: (row: From) => [string, To]): Keyed<To> =>
  mapped(rows, to);

/** The right side of each kind of join. db-ivm's own type allows null on both sides of any join. */
interface RightSides<Right> {
  readonly inner: Right;
  readonly left: Right | null;
  readonly anti: null;
}

const joined = <Left, Right, Kind extends keyof RightSides<Right>>(
  left: Keyed<Left>,
  right: Keyed<Right>,
  kind: Kind,
) => left.pipe(join(right, kind)) as Keyed<[Left, RightSides<Right>[Kind]]>;

/** Keeps the rows of a grouping, which has at most one removal and one addition for each group in a batch. */
const groupsOf = <Row>(groups: Keyed<Row>, keyOf: (row: Row) => string): Map<string, Row> => {
  const view = new Map<string, Row>();
  groups.pipe(
    output((changes) => {
      for (const [[, row], times] of changes.getInner()) if (times < 0) view.delete(keyOf(row));
      for (const [[, row], times] of changes.getInner()) if (times > 0) view.set(keyOf(row), row);
    }),
  );
  return view;
};

/** Keeps the rows of a join or a filter. One batch may add a row and remove it again, in any order, so a key's changes are added up. */
const rowsOf = <Row>(rows: Keyed<Row>): Map<string, Row> => {
  const view = new Map<string, Row>();
  const isSame = (a: Row, b: Row): boolean => {
    for (const field in a) if (a[field] !== b[field]) return false;
    return true;
  };
  rows.pipe(
    output((changes) => {
      for (const [key, ofKey] of Map.groupBy(changes.getInner(), ([[key]]) => key)) {
        const netOf = (row: Row): number =>
          ofKey.reduce((net, [[, other], times]) => (isSame(row, other) ? net + times : net), 0);
        for (const [[, row]] of ofKey) if (netOf(row) < 0) view.delete(key);
        for (const [[, row]] of ofKey) if (netOf(row) > 0) view.set(key, row);
      }
    }),
  );
  return view;
};

const totalsOfOrders = <Row extends { readonly cents: number }>() => ({
  orders: count<Row>(),
  cents: sum<Row>(({ cents }) => cents),
});

/** db-ivm has no count of distinct values, so this aggregate supplies one. */
const buyers = {
  preMap: ({ customer }: Sale): string | number => customer,
  reduce: (customers: [string | number, number][]) => new Set(customers.map(([customer]) => customer)).size,
};

const salesOf = (lines: Keyed<Line>, paid: Keyed<Order>, products: Keyed<Product>): IStreamBuilder<Sale> => {
  const withOrders = joined(
    rekeyed(lines, ([key, line]) => [
      line.order,
      [key, line.product, line.quantity, line.quantity * line.cents - line.discount],
    ]),
    rekeyed(paid, ([key, order]) => [key, [order.customer, order.createdAt.slice(0, 7)]]),
    'inner',
  );
  const withProducts = joined(
    rekeyed(withOrders, ([, [[key, product, quantity, cents], [customer, month]]]) => [
      product,
      [key, quantity, cents, customer, month],
    ]),
    rekeyed(products, ([key, { category, brand }]) => [key, [category, brand]]),
    'inner',
  );
  return mapped(withProducts, ([product, [[, quantity, cents, customer, month], [category, brand]]]) => ({
    product,
    quantity,
    cents,
    customer,
    month,
    category,
    brand,
  }));
};

const viewsOf = (
  customers: Keyed<Customer>,
  products: Keyed<Product>,
  orders: Keyed<Order>,
  lines: Keyed<Line>,
): InProcessShop['views'] => {
  type Spending = Pick<Order, 'cents'> & Pick<Customer, 'country' | 'segment'>;
  const paid = orders.pipe(filter(([, order]) => isPaid(order)));
  const paidRows = mapped(paid, ([, order]) => order);
  const names = rekeyed(customers, ([key, { name, country }]) => [key, [name, country]]);
  const sales = salesOf(lines, paid, products);
  const salesCents = sum<Sale>(({ cents }) => cents);

  const byCustomer = paidRows.pipe(
    groupBy(({ customer }: Order) => ({ customer }), {
      ...totalsOfOrders<Order>(),
      last: max(({ createdAt }: Order) => createdAt),
    }),
  );
  const byStatus = mapped(orders, ([, order]) => order).pipe(
    groupBy(({ status, channel }: Order) => ({ status, channel }), totalsOfOrders<Order>()),
  );
  const byDay = paidRows.pipe(
    groupBy(({ createdAt }: Order) => ({ day: createdAt.slice(0, 10) }), totalsOfOrders<Order>()),
  );
  const withSegments = joined(
    rekeyed(paid, ([key, { customer, cents }]) => [customer, [key, cents]]),
    rekeyed(customers, ([key, { country, segment }]) => [key, [country, segment]]),
    'inner',
  );
  const byCountry = mapped(withSegments, ([, [[, cents], [country, segment]]]): Spending => ({
    cents,
    country,
    segment,
  })).pipe(groupBy(({ country, segment }: Spending) => ({ country, segment }), totalsOfOrders<Spending>()));
  const withNames = joined(
    rekeyed(orders, ([key, { customer, status, cents, createdAt }]) => [customer, [key, status, cents, createdAt]]),
    names,
    'left',
  );
  const orderList = rekeyed(withNames, ([, [[key, status, cents, createdAt], customer]]) => [
    key,
    { status, cents, createdAt, name: customer?.[0] ?? null, country: customer?.[1] ?? null },
  ]);
  const spenders = joined(
    rekeyed(byCustomer, ([, { customer, cents }]) => [customer, cents]),
    names,
    'inner',
  );
  const bestCustomers = rekeyed(spenders, ([customer, [cents, [name, country]]]) => [
    country,
    [customer, { customer, cents, name, country }],
  ]).pipe(
    reduce((members): [{ country: string; best: RankedCustomer[] }, number][] => {
      const best = members
        .map(([[, row]]) => row)
        .sort(byRank)
        .slice(0, BEST_CUSTOMERS);
      return best.length === 0 ? [] : [[{ country: best[0].country, best }, 1]];
    }),
  );
  const byCategory = sales.pipe(groupBy(({ category }: Sale) => ({ category }), { cents: salesCents, buyers }));
  const byProduct = sales.pipe(
    groupBy(({ product }: Sale) => ({ product }), {
      quantity: sum<Sale>(({ quantity }) => quantity),
      cents: salesCents,
    }),
  );
  const byBrand = sales.pipe(groupBy(({ brand, month }: Sale) => ({ brand, month }), { cents: salesCents }));
  const baskets = mapped(lines, ([, line]) => line).pipe(
    groupBy(({ order }: Line) => ({ order }), {
      lines: count<Line>(),
      quantity: sum<Line>(({ quantity }) => quantity),
    }),
  );
  const lowStock = rekeyed(
    products.pipe(filter(([, { isActive, stock }]) => isActive && stock < 20)),
    ([key, { title, category, stock, colours }]) => [
      key,
      { title, category: category.toUpperCase(), stock, colour: colours.at(-1) },
    ],
  );
  const idle = joined(
    rekeyed(customers, ([key, { name, email }]) => [key, [name, email]]),
    rekeyed(orders, ([, { customer }]) => [customer, true]),
    'anti',
  );

  return {
    'by-customer': groupsOf(byCustomer, ({ customer }) => customer),
    'by-status': groupsOf(byStatus, ({ status, channel }) => `${status}/${channel}`),
    'by-day': groupsOf(byDay, ({ day }) => day),
    'by-country': groupsOf(byCountry, ({ country, segment }) => `${country}/${segment}`),
    'order-list': rowsOf(orderList),
    'best-customers': groupsOf(bestCustomers, ({ country }) => country),
    'by-category': groupsOf(byCategory, ({ category }) => category),
    'by-product': groupsOf(byProduct, ({ product }) => product),
    'by-brand': groupsOf(byBrand, ({ brand, month }) => `${brand}/${month}`),
    baskets: groupsOf(baskets, ({ order }) => order),
    'low-stock': rowsOf(lowStock),
    'idle-customers': rowsOf(rekeyed(idle, ([key, [[name, email]]]) => [key, { name, email }])),
  };
};

export const dbIvmShop = (): InProcessShop => {
  const graph = new D2();
  const customers = inputOf<Customer>(graph);
  const products = inputOf<Product>(graph);
  const orders = inputOf<Order>(graph);
  const lines = inputOf<Line>(graph);
  const views = viewsOf(customers.rows, products.rows, orders.rows, lines.rows);
  graph.finalize();
  return {
    views,
    listeners: {
      customers: customers.listener,
      products: products.listener,
      orders: orders.listener,
      lines: lines.listener,
    },
    finishBatch: () => {
      for (const input of [customers, products, orders, lines]) input.send();
      graph.run();
    },
  };
};
