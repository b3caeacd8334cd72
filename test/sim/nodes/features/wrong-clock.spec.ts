import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import type { Cluster } from '#api';
import { TidelineClient } from '#client';
import { Site } from '../follow/site.js';
import { call } from '../rest-calls.js';
import { onSeededNodes } from '../seeded-cluster.js';
import { startOneNode } from './one-node.js';

const HOUR_MS = 3_600_000;

test(
  "the windows of a followed Kafka topic stay right after the only node's clock was an hour ahead for two seconds",
  onSeededNodes(async (cluster) => {
    const site = new Site(cluster, 1);
    const [node] = await site.start();
    await site.work(10, 2000);
    node.clockAheadMs = HOUR_MS;
    await site.work(10, 400);
    node.clockAheadMs = 0;
    await site.work(10, 400);
    await site.compare();
  }),
);

test(
  "a node that has started with a wrong clock gives its records the cluster's time, and the status names it",
  onSeededNodes(async (cluster) => {
    const [, , node] = await cluster.start();
    await node.stop();
    node.clockAheadMs = HOUR_MS;
    node.start();
    await cluster.ready();
    const records = [{ key: 'a', value: 1 }];
    await call(node, '/v1/topics/default/records', { body: { records } });
    await call(node, '/v1/transactions', {
      body: { commands: [{ topic: 'default', key: 'n', op: { name: 'incr' } }] },
    });
    const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
    const written = (await client.fetch('default', { from: 0 })).records;
    expect(written.map(({ timestamp }) => Math.abs(timestamp - Date.now()) < 5000)).toEqual([true, true]);
    await pause(2000);
    expect(await call(node, '/v1/views/default/entries/a?at=1s')).toBe(1);
    expect((await call<Cluster>(node, '/v1/cluster')).problems).toMatchObject([
      {
        code: 'wrong-clock',
        detail: expect.stringMatching(/^log time is 1h behind the clock of node 3, and agrees with the other/),
      },
    ]);
  }),
);

test(
  '--clock-leap-max refuses a clock that is far ahead, and does not take an idle time for a leap',
  onSeededNodes(async (cluster) => {
    const { node, client } = await startOneNode(cluster, { args: ['--clock-leap-max=20s'] });
    await client.set('default', 'login', 'ann', { ttlMs: HOUR_MS / 2 });
    await pause(45_000);
    await node.stop('SIGKILL');
    node.clockAheadMs = HOUR_MS;
    node.start();
    expect(await node.process!.ended).toBe(1);

    node.clockAheadMs = 0;
    node.start();
    await cluster.ready();
    expect(String((await client.get('default', 'login'))?.value)).toBe('ann');
  }),
);

test(
  'a time to live that is set just after all machines have woken from a month of sleep lasts',
  onSeededNodes(async (cluster) => {
    const [node] = await cluster.start();
    const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
    await client.set('default', 'before', '', { ttlMs: HOUR_MS });
    cluster.simulation.skip(30 * 24 * HOUR_MS);
    await client.set('default', 'after', '', { ttlMs: HOUR_MS });
    await pause(1500);
    expect([await client.get('default', 'before'), await client.get('default', 'after')]).toEqual([
      null,
      expect.anything(),
    ]);
  }),
);
