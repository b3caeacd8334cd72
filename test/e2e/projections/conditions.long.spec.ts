import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { json } from '#client';
import { PUT_IF } from '#wire';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { OrderTotals } from './order-totals.js';

let node: TestNode;
beforeAll(async () => {
  node = await startTestNode({ topics: ['orders'], views: [OrderTotals] });
});
afterAll(() => node.stop());

test('an event under a condition is appended once, for the projection and for a consumer', async () => {
  const { client } = node;
  const added = (cents: number) => ({ key: 'o1', type: 'item-added', value: json({ customer: 'ann', cents }) });
  const appendAt = (version: number, event: ReturnType<typeof added>) =>
    client.transaction('orders', { conditions: [{ key: 'o1', ifOffset: version }], commands: [event] });

  const [{ lastOffset: first }] = await client.append('orders', [added(500)]);
  const { lastOffset: second } = await appendAt(first, added(200));
  await expect(appendAt(first, added(900))).rejects.toMatchObject({ code: 'condition-failed' });
  await appendAt(second, { key: 'o1', type: 'paid', value: json({}) });
  expect(await client.view('order-totals').get('o1')).toEqual({ customer: 'ann', status: 'paid', cents: 700 });

  const types: unknown[] = [];
  const stop = new AbortController();
  await client.consume('orders', { group: 'billing', signal: stop.signal }, ({ type }) => {
    types.push(type);
    if (type === 'paid') stop.abort();
  });
  expect(types).toEqual(['item-added', 'item-added', 'paid']);
});

test('a topic without a view takes no conditions', async () => {
  await node.client.createTopic('plain', { view: { kind: 'none' } });
  const record = { key: 'k', value: 'v', op: { name: PUT_IF, args: [Buffer.from([1])] } };
  await expect(node.client.append('plain', [record])).rejects.toThrow('takes no conditions');
});
