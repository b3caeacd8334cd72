import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { expect, test } from '@jest/globals';
import { TidelineClient, json } from '#client';
import { cleanups } from '../../libs/kernel/src/testing/index.js';
import { startRealCluster } from '../support/real-cluster.js';
import { untilTrue } from '../support/until-true.js';

const RELEASE = process.env['TIDELINE_TEST_RELEASE_060'];

(RELEASE === undefined ? test.skip : test).each([
  ['a client of 0.6.0 on a node of this release', 'client'],
  ['a client of this release on a node of 0.6.0', 'node'],
  ['a client of this release at a separate gateway of 0.6.0', 'gateway'],
])('[versions] %s (built in TIDELINE_TEST_RELEASE_060) gets the results of a busy page', async (_what, released) => {
  const cluster = await startRealCluster({
    nodes: 1,
    topics: 'left:2,right:2',
    split: released === 'gateway',
    ...(released !== 'client' && { releaseOfLast: join(RELEASE!, 'dist/image') }),
  });
  const Reader: typeof TidelineClient =
    released === 'client'
      ? (await import(pathToFileURL(join(RELEASE!, 'dist/libs/client/src/index.js')).href)).TidelineClient
      : TidelineClient;
  const [writer, reader] = [await cluster.connect(), await Reader.connect({ addresses: cluster.addresses })];
  cleanups.push(() => Promise.all([writer.close(), reader.close()]).then(() => cluster.stop()));
  let isWriting = true;
  const writing = (async () => {
    for (let n = 1; isWriting; n++)
      await writer.transaction((tx) => ['left', 'right'].forEach((topic) => tx.set(topic, 'k', json(n))));
  })();
  const get = (view: string) => reader.view<number>(view).get('k');
  const results: unknown[][] = [];
  reader
    .live(async () => [await get('left'), await sleep(50).then(() => get('right'))])
    .subscribe({
      next: (pair) => results.push(pair),
      error: (error: unknown) => results.push([error]),
    });
  await untilTrue('five results', async () => results.length >= 5);
  isWriting = false;
  await writing;
  expect(results.filter(([left, right]) => left !== right)).toEqual([]);
});
