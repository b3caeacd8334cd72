import { Test } from '@nestjs/testing';
import { TidelineClient } from 'tideline';
import { TidelineModule } from 'tideline/nest';
import { startTestNode } from 'tideline/testing';
import { orders, revenue } from './views';

test('an order adds to the revenue', async () => {
  const node = await startTestNode({ views: [orders, revenue] });
  const app = await Test.createTestingModule({
    imports: [TidelineModule.forRoot({ addresses: [node.address] })],
  }).compile();
  try {
    const client = app.get(TidelineClient);
    await client.topic(orders).set('o1', { customer: 'ann', cents: 500 });
    expect(await client.view(revenue).get('ann')).toEqual({ customer: 'ann', orders: 1, cents: 500 });
  } finally {
    await app.close().then(node.stop);
  }
}, 120_000);
