import { count, events, sum, table, top } from '#views';

export interface Order {
  readonly customer: string;
  readonly cents: number;
}

const orders = table<Order>('orders');

export const revenue = orders
  .groupBy(({ customer }) => ({ customer }))
  .aggregate({ orders: count(), cents: sum((order) => order.cents) })
  .view({ name: 'revenue', version: 1, indexes: { orders: (row) => row.orders } });

export const best = revenue.aggregate({ best: top(1, (row) => row.cents) }).view({ name: 'best', version: 1 });

export const named = orders
  .leftJoin(
    table<{ name: string }>('customers'),
    (order) => order.customer,
    ({ cents }, customer) => ({ cents, name: customer?.name ?? null }),
  )
  .view({ name: 'named', version: 1, partitioned: true });

export const written = events<Order>('orders')
  .groupBy(({ customer }) => ({ customer }))
  .aggregate({ cents: sum((order) => order.cents) })
  .view({ name: 'written', version: 1 });
