import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { onSeededNodes } from '../seeded-cluster.js';

const AHEAD_MS = 60_000;
const VIEWS = `
  import { count, events } from 'tideline/views';
  export const ofOld = events('old').keyBy(() => 'all').to('all', { name: 'of-old', version: 1 });
  export const ofNew = events('new').keyBy(() => 'all').to('all', { name: 'of-new', version: 1 });
  export const counts = events('all').finalWindows({ sizeMs: 1000 }, { n: count() }).to('counts', { name: 'counts', version: 1 });`;

test(
  'a state that waits for a partition whose log time is behind appends few marks meanwhile',
  onSeededNodes(async (cluster) => {
    cluster.node('node-1').clockAheadMs = AHEAD_MS;
    const [node] = await cluster.start({ nodes: 1, args: ['--topics=old:1,all:1,counts:1'] });
    await node.stop();
    node.clockAheadMs = 0;
    await cluster.ready([cluster.launch(node.name, 0, ['--topics=new:1'], VIEWS)]);
    const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
    await pause(15_000);
    await client.append('old', [{ key: 'a', value: '1', timestamp: Date.now() + AHEAD_MS }]);
    await pause(1000);
    const endOfAll = async (): Promise<number> => (await client.fetch('all', { from: 0 })).commitOffset;
    const before = await endOfAll();
    await pause(20_000);
    expect((await client.fetch('counts', { from: 0 })).records).toEqual([]);
    expect((await endOfAll()) - before).toBeLessThan(100);

    await pause(AHEAD_MS);
    const { records } = await client.fetch('counts', { from: 0 });
    expect(records.map(({ value }): unknown => JSON.parse(String(value)))).toMatchObject([{ key: 'all', n: 1 }]);
  }),
);
