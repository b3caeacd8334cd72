import { expect, test } from '@jest/globals';
import { asOffset, partitionOf } from '#kernel';
import { RecordWriter, type RecordWriterOptions } from './record-writer.js';
import type { GatewayRouter } from './routing/gateway-router.js';
import { ViewReader } from './view-reader.js';

test('a read command on a topic that is not cached yet returns its partition, and records the offset seen', async () => {
  const topics = new Map<string, object>();
  const router = {
    topicIfKnown: (name: string) => topics.get(name),
    topic: (name: string) => {
      topics.set(name, { name, partitions: Array.from({ length: 16 }, () => ({ group: 1 })) });
      return Promise.resolve(topics.get(name));
    },
    ask: () => Promise.resolve({ results: [{ ok: true, value: null }], position: { offset: asOffset(7) } }),
  } as unknown as GatewayRouter;
  const writer = new RecordWriter({ router } as RecordWriterOptions);
  const reader = new ViewReader(router, writer, {} as ViewReader['options']);
  const key = Buffer.from('cart-1');
  const partition = partitionOf(key, 16);
  expect(partition).toBeGreaterThan(0);
  expect(await reader.readCommand('carts', { key, name: 'llen', args: [] }, {})).toMatchObject({
    partition,
    offset: 7,
  });
  expect(writer.seen.offsetOf({ topic: 'carts', partition })).toBe(7);
});
