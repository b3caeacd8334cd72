import { expect, test } from '@jest/globals';
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster } from '#api';
import { TidelineClient } from '#client';
import { writeWholeSync } from '#storage';
import { UNREAD_COMMITS_MIN } from '../../../apps/materializer/src/partition/commit-gathering.js';
import { untilTrue } from '../../support/until-true.js';
import { ask } from './rest-calls.js';
import { onSeededNodes } from './seeded-cluster.js';

test(
  'a busy view that nobody has read has every write for a stale read, a default read and a condition',
  onSeededNodes(async (cluster) => {
    const [node] = await cluster.start({ nodes: 1, args: ['--topics=a'] });
    const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
    let written = 0;
    const readers = [
      async () => (await client.get('a', 'key', { consistency: 'stale' }))?.text(),
      async () => (await client.get('a', 'key'))?.text(),
      async () => client.set('a', `new-${written}`, '', { ifAbsent: true }).then(() => String(written)),
    ];
    for (let round = 0; round < 5; round++) {
      for (const read of readers) {
        for (let i = 0; i < 2 * UNREAD_COMMITS_MIN + round; i++) await client.set('a', 'key', String(++written));
        expect(await read()).toBe(String(written));
      }
    }
    await client.close();
  }),
);

test(
  'the status says that transactions wait for a partition whose journal is missing, until the journal is back',
  onSeededNodes(async (cluster) => {
    const [node] = await cluster.start({ nodes: 1, args: ['--topics=a,b'] });
    const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
    const writeBoth = (value: number) =>
      client.transaction(async (tx) => {
        for (const topic of ['a', 'b']) tx.set(topic, 'key', String(value));
      });
    for (let value = 1; value <= 10; value++) await writeBoth(value);
    await node.stop('SIGKILL');
    const moved = node.disk.files('.journal').map((path) => ({ path, bytes: Buffer.from(node.disk.contents(path)) }));
    for (const { path } of moved) node.disk.lose(path);
    node.start();
    const status = async () => JSON.stringify((await ask<Cluster>(node, '/v1/cluster').catch(() => null))?.json);
    await untilTrue('the problem', async () =>
      /transactions across partitions, wait for __groups/.test(await status()),
    );

    await node.stop();
    node.disk.restart();
    for (const { path, bytes } of moved) writeWholeSync(node.disk, path, bytes);
    node.start();
    await pause(5000);
    expect([await client.view('a').get('key'), await client.view('b').get('key')]).toEqual([10, 10]);
    await writeBoth(11);
    await client.close();
  }),
);
