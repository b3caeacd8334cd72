import { count, events, fold, sum, table, top, topic } from 'tideline/views';
import { z } from 'zod';

export const PRICES = { tea: 450, coffee: 700, cocoa: 380, honey: 620, biscuits: 250 };
const line = z.object({
  product: z.enum(Object.keys(PRICES) as (keyof typeof PRICES)[]),
  quantity: z.int().min(1).max(99),
});
export const cart = z.object({ lines: z.array(line) });
export const newOrder = cart.extend({ customer: z.string().min(1) });
export type NewOrder = z.infer<typeof newOrder>;

const placed = newOrder.extend({ cents: z.int() });
export const orders = topic('orders', { partitions: 4, events: { placed, paid: z.object({}) } });
export const customers = topic('customers', { value: z.object({ name: z.string() }) });
export const carts = topic('carts', { value: cart, expiredTo: 'abandoned-carts' });
export const abandonedCarts = topic('abandoned-carts', { value: cart, view: { kind: 'none' } });
export const reminders = topic('reminders', { events: { reminder: cart } });

export const orderStates = fold(orders, {
  name: 'order-states',
  version: 1,
  initial: null as (z.infer<typeof placed> & { status: 'open' | 'paid' }) | null,
  on: {
    placed: (_, order) => ({ ...order, status: 'open' }),
    paid: (order) => order && { ...order, status: 'paid' },
  },
});
const paid = table(orderStates).filter((order) => order.status === 'paid');

export const revenue = paid
  .groupBy(({ customer }) => ({ customer }))
  .aggregate({ orders: count(), cents: sum((order) => order.cents) })
  .view({ name: 'revenue', version: 1 });

export const namedOrders = table(orderStates)
  .leftJoin(
    table(customers),
    (order) => order.customer,
    (order, customer) => ({ ...order, name: customer?.name ?? null }),
  )
  .view({ name: 'named-orders', version: 1 });

export const ordersPerMinute = events(orders, 'placed')
  .window({ sizeMs: 60_000, keepMs: 3_600_000 })
  .aggregate({ orders: count() })
  .view({ name: 'orders-per-minute', version: 1 });

export const topProducts = paid
  .flatMap((order) => order.lines)
  .groupBy(({ product }) => ({ product }))
  .aggregate({ sold: sum((line) => line.quantity) })
  .aggregate({ best: top(10, (row) => row.sold) })
  .view({ name: 'top-products', version: 1 });
