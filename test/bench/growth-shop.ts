/** The declared topics and the views whose restarts the benchmark `growth` measures. */
import { z } from 'zod';
import { count, max, sum, table, topic } from '#views';

const order = z.object({
  customer: z.string(),
  shop: z.int(),
  cents: z.int(),
  day: z.int(),
  status: z.string(),
  currency: z.string(),
  note: z.string(),
});
const customer = z.object({ name: z.string(), country: z.int() });

export const plainShop = () => ({
  orders: topic('orders', { value: order }),
  customers: topic('customers', { value: customer }),
});

export const wholeShop = () => {
  const orders = topic('orders', {
    value: order,
    by: [
      ['customer', 'day'],
      ['shop', 'cents'],
    ],
  });
  const { customers } = plainShop();
  const byShop = table(orders).groupBy(({ shop }) => ({ shop }));
  const totals = { orders: count(), cents: sum(({ cents }: { readonly cents: number }) => cents) };
  return {
    orders,
    customers,
    counted: byShop.aggregate(totals).view({ name: 'counted', version: 1 }),
    largest: byShop.aggregate({ cents: max(({ cents }) => cents) }).view({ name: 'largest', version: 1 }),
    spent: table(orders)
      .groupBy(({ customer }) => ({ customer }))
      .aggregate(totals)
      .view({ name: 'spent', version: 1 }),
    countries: table(orders)
      .join(
        table(customers),
        ({ customer }) => customer,
        ({ cents }, { country }) => ({ cents, country }),
      )
      .groupBy(({ country }) => ({ country }))
      .aggregate(totals)
      .view({ name: 'countries', version: 1 }),
  };
};
