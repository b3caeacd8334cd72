import { getJson, keyPath, send } from './api';
import { keyOfText } from './bytes';
import type { Topic } from './cluster-state';

const SAMPLE_ORDERS = 300;
const ITEMS = ['tea', 'rice', 'salt', 'ginger', 'paper', 'ink'];

const topicNamed = async (name: string, settings: object): Promise<void> => {
  const { data } = await getJson<{ topics: Topic[] }>('/v1/topics');
  if (!data.topics.some((topic) => topic.name === name)) await send('POST', '/v1/topics', { name, ...settings });
};

export const BRIEF = { view: 'sessions', key: 'ada' };

/** Writes an entry that expires in 30 s to a view with an archive. */
export const writeBriefEntry = async (idempotencyKey: string): Promise<{ partition: number; offset: number }> => {
  await topicNamed(BRIEF.view, { view: { archive: true } });
  const body = JSON.stringify({ user: 'Ada', cart: ['tea', 'rice'] });
  const path = `${keyPath(BRIEF.view, keyOfText(BRIEF.key))}&ttl=30s&acks=applied`;
  return send('PUT', path, body, { 'content-type': 'application/json', 'idempotency-key': idempotencyKey });
};

/** Writes the events of sample orders: all are placed, some are also paid and sent. */
export const writeSampleOrders = async (idempotencyKey: string): Promise<{ partition: number; lastOffset: number }> => {
  await topicNamed('orders', { partitions: 8 });
  const records = Array.from({ length: SAMPLE_ORDERS }, (_, i) => {
    const order = { item: ITEMS[i % ITEMS.length], qty: 1 + (i % 5), price: 3.5 + (i % 7) };
    const steps = ['placed', 'paid', 'sent'].slice(0, 1 + (i % 3));
    return steps.map((type) => ({ key: `order-${i + 1}`, type, value: { ...order, state: type } }));
  }).flat();
  return send('POST', '/v1/topics/orders/records', { records }, { 'idempotency-key': idempotencyKey });
};
