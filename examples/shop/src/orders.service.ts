import { BadRequestException, ConflictException, Injectable, NotFoundException } from '@nestjs/common';
import { TidelineClient, isTidelineError, json, type Transaction } from 'tideline';
import type { Order, Placed } from './views.js';

export const PRICES = new Map(Object.entries({ tea: 450, coffee: 700, cocoa: 380, honey: 620, biscuits: 250 }));

@Injectable()
export class OrdersService {
  constructor(private readonly tideline: TidelineClient) {}

  async place(id: string, { customer, lines }: Omit<Placed, 'cents'>): Promise<void> {
    const isLine = (line: Placed['lines'][0]) =>
      PRICES.has(line?.product) && Number.isSafeInteger(line.quantity) && line.quantity > 0;
    if (typeof customer !== 'string' || !customer || !Array.isArray(lines) || !lines.every(isLine))
      throw new BadRequestException('an order has a customer, and lines with a product and a quantity');
    const cents = lines.reduce((total, { product, quantity }) => total + PRICES.get(product)! * quantity, 0);
    await this.append({
      conditions: [{ key: id, ifAbsent: true }],
      commands: [{ key: id, type: 'placed', value: json({ customer, lines, cents }) }],
    });
    await this.tideline.del('carts', customer);
  }

  async pay(id: string): Promise<void> {
    // The topic's own view holds the order's last event, whose offset is the order's version.
    const last = await this.tideline.get('orders', id);
    if (last === null) throw new NotFoundException();
    const order = await this.tideline.view<Order>('order-states').get(id);
    if (order?.status !== 'open') throw new ConflictException('the order is paid already');
    await this.append({
      conditions: [{ key: id, ifOffset: last.offset }],
      commands: [{ key: id, type: 'paid', value: json({}) }],
    });
  }

  private async append(event: Transaction): Promise<void> {
    await this.tideline.transaction('orders', event).catch((error: unknown) => {
      throw isTidelineError(error, 'condition-failed') ? new ConflictException('another request came first') : error;
    });
  }
}
