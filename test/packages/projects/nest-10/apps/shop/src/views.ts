import { order } from '@app/shared';
import { count, sum, table, topic } from 'tideline/views';

export const orders = topic('orders', { value: order });
export const revenue = table(orders)
  .groupBy(({ customer }) => ({ customer }))
  .aggregate({ orders: count(), cents: sum(({ cents }) => cents) })
  .view({ name: 'revenue', version: 1 });
