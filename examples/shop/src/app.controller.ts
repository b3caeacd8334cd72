import { readFileSync } from 'node:fs';
import { Body, Controller, Get, NotFoundException, Param, Post, Put, Sse } from '@nestjs/common';
import { filter, map } from 'rxjs';
import { TidelineClient } from 'tideline';
import { CartsService } from './carts.service.js';
import { OrdersService } from './orders.service.js';
import type { Placed } from './views.js';

@Controller()
export class AppController {
  constructor(
    private readonly tideline: TidelineClient,
    private readonly orders: OrdersService,
    private readonly carts: CartsService,
  ) {}

  @Put('customers/:id')
  async rename(@Param('id') id: string, @Body('name') name: string = id) {
    await this.tideline.view('customers').set(id, { name });
  }

  @Put('carts/:customer')
  saveCart(@Param('customer') customer: string, @Body() cart: object = {}) {
    return this.carts.save(customer, cart);
  }

  @Post('orders/:id')
  place(@Param('id') id: string, @Body() order?: Placed) {
    return this.orders.place(id, { ...order! });
  }

  @Post('orders/:id/payment')
  pay(@Param('id') id: string) {
    return this.orders.pay(id);
  }

  @Get('orders/:id')
  async order(@Param('id') id: string) {
    return (await this.tideline.view('named-orders').get(id)) ?? Promise.reject(new NotFoundException());
  }

  @Get()
  page() {
    return readFileSync('public/index.html', 'utf8');
  }

  @Sse('top-products')
  topProducts() {
    const changes = this.tideline.view<object>('top-products').watch();
    return changes.pipe(
      filter((change) => change.type === 'put'),
      map(({ entry }) => ({ data: entry.value })),
    );
  }
}
