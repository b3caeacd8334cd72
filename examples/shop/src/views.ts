import { Apply, View, count, events, sum, table, top, type ViewEvent } from 'tideline/views';

export interface Placed {
  readonly customer: string;
  readonly lines: readonly { readonly product: string; readonly quantity: number }[];
  readonly cents: number;
}

export interface Order extends Placed {
  readonly status: 'open' | 'paid';
}

@View<Order>({ topic: 'orders', name: 'order-states', version: 1 })
export class OrderStates {
  @Apply('placed')
  placed(_order: Order | null, { value }: ViewEvent<Placed>): Order {
    return { ...value, status: 'open' };
  }

  @Apply('paid')
  paid(order: Order): Order {
    return { ...order, status: 'paid' };
  }
}

const orders = table<Order>('order-states');
const paid = orders.filter((order) => order.status === 'paid');

export const revenue = paid
  .groupBy((order) => ({ customer: order.customer }))
  .aggregate({ orders: count(), cents: sum((order) => order.cents) })
  .view({ name: 'revenue', version: 1 });

export const namedOrders = orders
  .leftJoin(
    table<{ name: string }>('customers'),
    (order) => order.customer,
    (order, customer) => ({ ...order, name: customer?.name ?? null }),
  )
  .view({ name: 'named-orders', version: 1 });

export const ordersPerMinute = events<Placed>('orders', 'placed')
  .window({ sizeMs: 60_000, keepMs: 3_600_000 })
  .aggregate({ orders: count() })
  .view({ name: 'orders-per-minute', version: 1 });

export const topProducts = paid
  .flatMap((order) => order.lines)
  .groupBy((line) => ({ product: line.product }))
  .aggregate({ sold: sum((line) => line.quantity) })
  .aggregate({ best: top(10, (product) => product.sold) })
  .view({ name: 'top-products', version: 1 });
