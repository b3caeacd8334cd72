import { Apply, View, count, max, sum, table, type ViewEvent } from '#views';

/** The views of the benchmark `growth`. A node loads only those of its case. */

export interface Order {
  readonly customer: string;
  readonly shop: number;
  readonly cents: number;
  readonly day: number;
}

export interface Customer {
  readonly name: string;
  readonly country: number;
}

const orders = table<Order>('orders');
const byShop = orders.groupBy(({ shop }) => ({ shop }));
const totals = { orders: count(), cents: sum(({ cents }: { readonly cents: number }) => cents) };
const withCustomers = orders.join(
  table<Customer>('customers'),
  ({ customer }) => customer,
  ({ cents }, { name, country }) => ({ cents, name, country }),
);

export const counted = byShop.aggregate(totals).view({ name: 'counted', version: 1 });
export const largest = byShop.aggregate({ cents: max(({ cents }) => cents) }).view({ name: 'largest', version: 1 });
export const countries = withCustomers
  .groupBy(({ country }) => ({ country }))
  .aggregate(totals)
  .view({ name: 'countries', version: 1 });
export const joined = withCustomers.view({ name: 'joined', version: 1 });

/** Every node loads this view of an empty topic, so that the fixed cost of a file of views is not divided among the rows. */
export const idle = table('idle').aggregate({ rows: count() }).view({ name: 'idle-rows', version: 1 });

type State = Omit<Order, 'day'>;

@View<State>({ topic: 'orders', name: 'states', version: 1, indexes: { customer: ({ customer }) => customer } })
class States {
  @Apply()
  keep(_state: State | null, { value }: ViewEvent<Order | null>): State | null {
    return value && { customer: value.customer, shop: value.shop, cents: value.cents };
  }
}
export const states = States;
