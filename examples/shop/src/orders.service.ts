import { ConflictException, Injectable, NotFoundException } from '@nestjs/common';
import { TidelineClient } from 'tideline';
import { PRICES, carts, orderStates, type NewOrder } from './views.js';

@Injectable()
export class OrdersService {
  constructor(private readonly tideline: TidelineClient) {}

  async place(id: string, order: NewOrder): Promise<void> {
    const cents = order.lines.reduce((total, { product, quantity }) => total + PRICES[product] * quantity, 0);
    await this.tideline.view(orderStates).decide(id, (known) => {
      if (known) throw new ConflictException('the order is placed already');
      return { type: 'placed', value: { ...order, cents } };
    });
    await this.tideline.topic(carts).del(order.customer);
  }

  async pay(id: string): Promise<void> {
    await this.tideline.view(orderStates).decide(id, (order) => {
      if (!order) throw new NotFoundException();
      if (order.status === 'paid') throw new ConflictException('the order is paid already');
      return { type: 'paid', value: {} };
    });
  }
}
