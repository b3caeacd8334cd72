import { expect, test } from '@jest/globals';
import { untilTrue } from '../../../support/until-true.js';
import { call } from '../rest-calls.js';
import { onSeededNodes } from '../seeded-cluster.js';
import { startOneNode } from './one-node.js';

test(
  'a compacted topic gives the latest old record of each key at its offset, and then every recent record',
  onSeededNodes(async (cluster) => {
    const { node, client } = await startOneNode(cluster);
    await call(node, '/v1/topics', { body: { name: 'prices', compact: true, retention: { ms: 2000 } } });
    const set = async (key: string, value: string) =>
      `${(await client.set('prices', key, value)).offset} ${key}=${value}`;
    await set('tea', 'outdated');
    await set('salt', 'outdated');
    const expected = [
      await set('rice', '1'),
      await set('tea', '2'),
      `${(await client.del('prices', 'salt')).offset} salt=null`,
    ];

    const { disk } = node;
    const hasOutdated = () => disk.files().some((path) => disk.contents(path).includes('outdated'));
    expect(hasOutdated()).toBe(true);
    await untilTrue('the outdated values to leave the disk', async () => !hasOutdated(), 120_000);

    expected.push(await set('milk', '3'), await set('milk', '4'));
    const read: string[] = [];
    for await (const { offset, key, value } of client.tail('prices', { from: 'earliest' })) {
      read.push(`${offset} ${String(key)}=${String(value)}`);
      if (String(value) === '4') break;
    }
    expect(read).toEqual(expected);
  }),
);
