import { randomInt } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { NestFactory } from '@nestjs/core';
import { startTestNode } from 'tideline/testing';
import { AppModule } from './app.module.js';
import { OrdersService } from './orders.service.js';
import * as views from './views.js';

const node = await startTestNode({ views: Object.values(views), operators: 'marked' });
process.env.TIDELINE_ADDRESS = node.address;
const app = await NestFactory.create(AppModule, { forceCloseConnections: true });
await app.listen(process.env.PORT ?? 3000, '127.0.0.1');
console.log(`The shop is at ${await app.getUrl()}/ and Tideline's console at ${node.url}/`);

let isOpen = true;
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => (isOpen = false));
const products = Object.keys(views.PRICES) as (keyof typeof views.PRICES)[];
const customers = ['Ann', 'Bob', 'Cy'];
for (const name of customers) await node.client.topic(views.customers).set(name.toLowerCase(), { name });
for (let n = 1; isOpen; n++) {
  const lines = [{ product: products[randomInt(products.length)], quantity: randomInt(1, 4) }];
  await app.get(OrdersService).place(`o${n}`, { customer: customers[n % 3].toLowerCase(), lines });
  if (n % 5 > 0) await app.get(OrdersService).pay(`o${n}`);
  await setTimeout(250);
}
await app.close();
await node.stop();
