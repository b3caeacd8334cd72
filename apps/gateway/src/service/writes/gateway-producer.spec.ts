import { expect, test } from '@jest/globals';
import { VirtualTime } from '../../../../../libs/kernel/src/testing/index.js';
import { DEFAULT_LIMITS } from '../gateway-options.js';
import { GatewayProducer } from './gateway-producer.js';

test('a topic that gets no further batch is not remembered as one to pack', () => {
  const time = new VirtualTime();
  const parts = { log: { topics: [] }, cluster: null, limits: DEFAULT_LIMITS, time: { clock: time, scheduler: time } };
  const producer = new GatewayProducer(parts as never);
  producer.packNext({ topic: 'deleted', partition: 0 });
  time.pass(3_600_000);
  producer.packNext({ topic: 'orders', partition: 0 });
  expect([...producer['packed'].keys()]).toEqual(['orders']);
});
