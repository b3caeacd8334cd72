import type { INestApplication } from '@nestjs/common';
import { Test } from '@nestjs/testing';
import request from 'supertest';
import { startTestNode, type TestNode } from 'tideline/testing';
import { AppModule } from '../src/app.module.js';
import * as views from '../src/views.js';

let node: TestNode;
let app: INestApplication;
let shop: ReturnType<typeof request>;

beforeAll(async () => {
  node = await startTestNode({ views: Object.values(views), operators: 'marked' });
  process.env.TIDELINE_ADDRESS = node.address;
  app = (await Test.createTestingModule({ imports: [AppModule] }).compile()).createNestApplication();
  shop = request(await app.listen(0, '127.0.0.1'));
}, 60_000);
afterAll(() => app.close().then(node.stop), 60_000);

const lines = [{ product: 'tea', quantity: 2 }];

test('an order is placed and paid once, and every view has it at once', async () => {
  await shop.put('/customers/ann').send({ name: 'Ann' }).expect(200);
  for (const wrong of [undefined, [{}]])
    await shop.post('/orders/o1').send({ customer: 'ann', lines: wrong }).expect(400);
  await shop.post('/orders/o1').send({ customer: 'ann', lines }).expect(201);
  await shop.post('/orders/o1').send({ customer: 'ann', lines }).expect(409);
  const payments = await Promise.all([1, 2, 3].map(() => shop.post('/orders/o1/payment')));
  expect(payments.map(({ status }) => status).sort()).toEqual([201, 409, 409]);

  await shop.get('/orders/o1').expect({ customer: 'ann', name: 'Ann', lines, cents: 900, status: 'paid' });
  expect(await node.client.view(views.revenue).get('ann')).toEqual({ customer: 'ann', orders: 1, cents: 900 });
  expect(await node.client.view(views.topProducts).get('all')).toEqual({ best: [{ product: 'tea', sold: 2 }] });
  expect((await node.client.view(views.ordersPerMinute).find()).entries).toMatchObject([{ value: { orders: 1 } }]);
}, 60_000);

test('a cart that is left for 30 minutes brings one reminder, and one that is ordered brings none', async () => {
  for (const customer of ['bob', 'cy']) await shop.put(`/carts/${customer}`).send({ lines }).expect(200);
  await shop.post('/orders/o2').send({ customer: 'cy', lines }).expect(201);
  await node.advance('30m');
  await node.caughtUp('reminders');
  const { records } = await node.client.fetch('reminders', { from: 0 });
  expect(records.map(({ key }) => String(key))).toEqual(['bob']);
}, 60_000);
