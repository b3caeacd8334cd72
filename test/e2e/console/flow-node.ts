import { z } from 'zod';
import { startStandalone } from '#apps/standalone';
import { events, sum, table, topic } from '#views';

interface Order {
  readonly customer: string;
  readonly cents: number;
}

const value = z.unknown();
const topics = [
  ...['customers', 'totals', 'abandoned'].map((name) => topic(name, { value })),
  topic('carts', { value, expiredTo: 'abandoned' }),
];
const named = events<Order>('orders')
  .lookup(
    table<string>('customers'),
    ({ customer }) => customer,
    ({ cents }, name) => ({ cents, name }),
  )
  .to(topic('named', { value }), { name: 'named', version: 1 });
/** Leaves out an order whose `cents` is no number. */
const revenue = table<Order>('orders')
  .aggregate({ cents: sum(({ cents }) => cents) })
  .view({ name: 'revenue', version: 1, publishTo: 'totals' });

// This program is the node behind the tests of the page Flow.
await startStandalone(process.argv.slice(2), { views: [...topics, named, revenue] });
