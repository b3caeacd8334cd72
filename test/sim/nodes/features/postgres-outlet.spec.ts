import { expect, test } from '@jest/globals';
import { FilledTable } from '../outlet/filled-table.js';
import { onSeededNodes } from '../seeded-cluster.js';

test(
  'a topic with into fills its table, and then updates and deletes rows there',
  onSeededNodes(async (cluster) => {
    const table = new FilledTable(cluster);
    await table.start();
    const counts = table.client.view('counts');
    for (const key of ['a', 'b', 'c']) await counts.set(key, { n: 1 });
    await table.untilEqual();
    expect(table.rows).toEqual({ a: 1, b: 1, c: 1 });

    await counts.set('a', { n: 2 });
    await table.client.del('counts', 'b');
    await table.untilEqual();
    expect(table.rows).toEqual({ a: 2, c: 1 });
  }),
);
