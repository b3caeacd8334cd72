import { z } from 'zod';
import { startStandalone } from '#apps/standalone';
import { count, events, fold, table, topic } from '#views';

const placed = z.object({ customer: z.string(), cents: z.int() });
const orders = topic('orders', { partitions: 4, events: { placed, paid: z.object({ by: z.enum(['card', 'cash']) }) } });
const customers = topic('customers', {
  check: 'client',
  value: z
    .object({ name: z.string().min(1), from: z.int(), to: z.int().optional() })
    .refine(({ from, to = from }) => from <= to, { path: ['to'], error: 'is before from' }),
});

const lucky = (order: z.infer<typeof placed>): typeof order => {
  if (order.cents === 13) throw new RangeError('unlucky');
  return order;
};

const states = fold(orders, {
  name: 'states',
  version: 1,
  initial: null as z.infer<typeof placed> | null,
  on: { placed: (_, order) => lucky(order) },
  by: [['customer', 'cents']],
  indexes: { customer: (order) => order.customer },
});
const counted = events(orders, 'placed')
  .map(lucky)
  .aggregate({ orders: count() })
  .view({ name: 'counted', version: 1 });
const copied = events(orders, 'placed')
  .map(lucky)
  .to(topic('copies', { value: placed }), { name: 'copied', version: 1 });
const initials = table(customers).map(({ name }) => {
  if (name === '?') throw new RangeError('no name');
  return { initial: name[0] };
});
const named = table(states)
  .leftJoin(
    initials,
    ({ customer }) => customer,
    (order, row) => ({ ...order, ...row }),
  )
  .view({ name: 'named', version: 1, partitioned: true });

// This program is the node behind rows.long.spec.ts.
await startStandalone(process.argv.slice(2), { views: [orders, customers, states, counted, copied, named] });
