import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { json } from '#client';
import { PUT_IF } from '#wire';
import { startTestNode, type TestNode } from '../../../apps/package/src/testing.js';
import { OrderTotals } from './order-totals.js';

let node: TestNode;
beforeAll(async () => {
  node = await startTestNode({ topics: ['orders'], views: [OrderTotals] });
});
afterAll(() => node.stop());

test('the example of docs/projections.md appends an event once, for the projection and for a consumer', async () => {
  const [, example] = /## Events under a condition.*?```js\n(.*?)```/s.exec(
    readFileSync('docs/projections.md', 'utf8'),
  )!;
  const printed: unknown[][] = [];
  const run = new Function('client', 'json', 'console', `return (async () => {${example}})()`);
  await run(node.client, json, { log: (...parts: unknown[]) => printed.push(parts) });
  expect(printed).toEqual([
    ['condition-failed'],
    [{ customer: 'ann', status: 'paid', cents: 700 }],
    [['item-added', 'item-added', 'paid']],
  ]);
});

test('a topic without a view takes no conditions', async () => {
  await node.client.createTopic('plain', { view: { kind: 'none' } });
  const record = { key: 'k', value: 'v', op: { name: PUT_IF, args: [Buffer.from([1])] } };
  await expect(node.client.append('plain', [record])).rejects.toThrow('takes no conditions');
});
