/** The views of an application that was written against this release. */
export const VIEWS = `
import { Apply, View, count, events, sum, table } from 'tideline/views';

@View({ topic: 'orders', name: 'totals', version: 1, sorted: { cents: (order) => order.cents } })
export class Totals {
  @Apply('placed')
  placed(order, { value }) {
    return { customer: value.customer, cents: (order?.cents ?? 0) + value.cents };
  }
}

export const revenue = table('totals')
  .groupBy((order) => ({ customer: order.customer }))
  .aggregate({ cents: sum((order) => order.cents) })
  .view({ name: 'revenue', version: 1, publishTo: 'revenue-changes' });

export const placed = events('orders', 'placed').aggregate({ orders: count() }).view({ name: 'placed', version: 1 });`;

/** Each order was placed once before the topic was split from one partition to two, and once afterwards. */
export const ORDERS = ['o1', 'o2', 'o3', 'o4', 'o5', 'o6'];
export const placed = (key: string, cents: number) => ({ key, type: 'placed', value: { customer: 'ann', cents } });

/** The records that a Kafka producer sent, compressed, to the compacted topic `prices`. Its log was trimmed afterwards. */
export const PRICES = [
  { key: 'tea', value: '{"cents":450}', timestamp: '1700000000000', headers: { trace: 'a' } },
  { key: 'rice', value: '{"cents":200}', timestamp: '1700000001000', headers: { trace: 'b' } },
  { key: 'tea', value: '{"cents":500}', timestamp: '1700000002000', headers: { trace: 'c' } },
];
