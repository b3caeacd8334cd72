import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { onSeededNodes } from '../seeded-cluster.js';
import { startOneNode } from './one-node.js';

const WINDOW_MS = 5000;
const VIEWS = `
  import { count, events, sum } from 'tideline/views';
  export const totals = events('sales')
    .finalWindows({ sizeMs: ${WINDOW_MS} }, { sales: count(), cents: sum((cents) => cents) })
    .to('totals', { name: 'totals', version: 1 });`;

test(
  'a stream sends one record for each key and window, after that window has ended',
  onSeededNodes(async (cluster) => {
    const { client } = await startOneNode(cluster, { args: ['--topics=sales:1,totals:1'], views: VIEWS });
    const sell = (key: string, cents: number) => client.append('sales', [{ key, value: String(cents) }]);
    const sent = async () =>
      (await client.fetch('totals', { from: 0 })).records.map(({ value }): unknown => JSON.parse(String(value)));
    const start = Math.ceil(Date.now() / WINDOW_MS) * WINDOW_MS;
    const [first, second] = [start, start + WINDOW_MS].map((ms) => new Date(ms).toISOString());
    await pause(start + 100 - Date.now());
    await sell('ann', 500);
    await sell('ann', 30);
    await sell('bob', 7);
    expect(await sent()).toEqual([]);

    await pause(WINDOW_MS);
    await sell('ann', 1);
    await pause(3 * WINDOW_MS);
    const totals = await sent();
    expect(totals).toHaveLength(3);
    expect(totals).toEqual(
      expect.arrayContaining([
        { key: 'ann', windowStart: first, sales: 2, cents: 530 },
        { key: 'bob', windowStart: first, sales: 1, cents: 7 },
        { key: 'ann', windowStart: second, sales: 1, cents: 1 },
      ]),
    );
  }),
);
