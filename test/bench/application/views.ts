/**
 * The shop's twelve views and three indexes. The functions differ in form on purpose, as an application's do: some destructure their
 * argument, some read its members, and one spreads it. The form may decide the cost, so a changed form makes earlier figures useless.
 */
import { asc, count, countDistinct, max, sum, table, top, topic } from '#views';
import { SCHEMAS } from './schemas.js';
import { customers, lines, products } from './topics.js';

export { customers, lines, products };
export const orders = topic('orders', {
  value: SCHEMAS.orders,
  by: [
    ['customer', 'createdAt'],
    ['status', 'createdAt'],
  ],
});

const named = (name: string) => ({ name, version: 1 });

const paid = table(orders).filter((o) => o.status !== 'placed' && o.status !== 'cancelled');

/** Three views share this chain. */
const sales = table(lines)
  .join(
    paid,
    (l) => l.order,
    (l, o) => ({
      product: l.product,
      quantity: l.quantity,
      cents: l.quantity * l.cents - l.discount,
      customer: o.customer,
      month: o.createdAt.slice(0, 7),
    }),
  )
  .join(
    table(products),
    (s) => s.product,
    (s, { category, brand }) => ({ ...s, category, brand }),
  );

export const byCustomer = paid
  .groupBy(({ customer }) => ({ customer }))
  .aggregate({ orders: count(), cents: sum((o) => o.cents), last: max((o) => o.createdAt) })
  .view(named('by-customer'));

export const byStatus = table(orders)
  .groupBy(({ status, channel }) => ({ status, channel }))
  .aggregate({ orders: count(), cents: sum((o) => o.cents) })
  .view(named('by-status'));

export const byDay = paid
  .groupBy((o) => ({ day: o.createdAt.slice(0, 10) }))
  .aggregate({ orders: count(), cents: sum((o) => o.cents) })
  .view(named('by-day'));

export const byCountry = paid
  .join(
    table(customers),
    (o) => o.customer,
    (o, c) => ({ cents: o.cents, country: c.country, segment: c.segment }),
  )
  .groupBy(({ country, segment }) => ({ country, segment }))
  .aggregate({ orders: count(), cents: sum((o) => o.cents) })
  .view(named('by-country'));

export const orderList = table(orders)
  .leftJoin(
    table(customers),
    (o) => o.customer,
    (o, c) => ({
      status: o.status,
      cents: o.cents,
      createdAt: o.createdAt,
      name: c?.name ?? null,
      country: c?.country ?? null,
    }),
  )
  .view({ ...named('order-list'), by: [['country', 'createdAt']] });

/** This view reads another view. */
export const bestCustomers = table(byCustomer)
  .join(
    table(customers),
    (r) => r.customer,
    (r, c) => ({ customer: r.customer, cents: r.cents, name: c.name, country: c.country }),
  )
  .groupBy(({ country }) => ({ country }))
  .aggregate({ best: top(5, [(r) => r.cents, asc((r) => r.customer)]) })
  .view(named('best-customers'));

export const byCategory = sales
  .groupBy(({ category }) => ({ category }))
  .aggregate({ cents: sum((s) => s.cents), buyers: countDistinct((s) => s.customer) })
  .view(named('by-category'));

export const byProduct = sales
  .groupBy(({ product }) => ({ product }))
  .aggregate({ quantity: sum((s) => s.quantity), cents: sum((s) => s.cents) })
  .view(named('by-product'));

export const byBrand = sales
  .groupBy(({ brand, month }) => ({ brand, month }))
  .aggregate({ cents: sum((s) => s.cents) })
  .view(named('by-brand'));

export const baskets = table(lines)
  .groupBy(({ order }) => ({ order }))
  .aggregate({ lines: count(), quantity: sum((l) => l.quantity) })
  .view(named('baskets'));

/** The function of `map` changes its argument, which no other view may see. */
export const lowStock = table(products)
  .filter((p) => p.isActive && p.stock < 20)
  .map((p) => {
    p.category = p.category.toUpperCase();
    return { title: p.title, category: p.category, stock: p.stock, colour: p.colours.reverse()[0] };
  })
  .view(named('low-stock'));

export const idleCustomers = table(customers)
  .whereNotExists(
    table(orders),
    (_c, key) => key,
    (o) => o.customer,
  )
  .map(({ name, email }) => ({ name, email }))
  .view(named('idle-customers'));
