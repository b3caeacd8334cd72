import { readFileSync } from 'node:fs';
import { BadRequestException, Body, Controller, Get, NotFoundException, Param, Post, Put, Sse } from '@nestjs/common';
import { TidelineClient } from 'tideline';
import type { ZodType } from 'zod';
import { OrdersService } from './orders.service.js';
import { cart, carts, customers, namedOrders, newOrder, topProducts, type NewOrder } from './views.js';

const valid = (schema: ZodType) => ({
  transform: (body: unknown) =>
    schema.parseAsync(body).catch(({ issues }) => Promise.reject(new BadRequestException(issues))),
});

@Controller()
export class AppController {
  constructor(
    private readonly tideline: TidelineClient,
    private readonly orders: OrdersService,
  ) {}

  @Put('customers/:id')
  async rename(@Param('id') id: string, @Body(valid(customers.value)) customer: { name: string }) {
    await this.tideline.topic(customers).set(id, customer);
  }

  @Put('carts/:customer')
  async saveCart(@Param('customer') customer: string, @Body(valid(cart)) saved: Pick<NewOrder, 'lines'>) {
    await this.tideline.topic(carts).set(customer, saved, { ttlMs: 30 * 60_000 });
  }

  @Post('orders/:id')
  place(@Param('id') id: string, @Body(valid(newOrder)) order: NewOrder) {
    return this.orders.place(id, order);
  }

  @Post('orders/:id/payment')
  pay(@Param('id') id: string) {
    return this.orders.pay(id);
  }

  @Get('orders/:id')
  async order(@Param('id') id: string) {
    return (await this.tideline.view(namedOrders).get(id)) ?? Promise.reject(new NotFoundException());
  }

  @Get()
  page() {
    return readFileSync('public/index.html', 'utf8');
  }

  @Sse('top-products')
  live() {
    return this.tideline.live(async () => ({
      data: (await this.tideline.view(topProducts).get('all')) ?? { best: [] },
    }));
  }
}
