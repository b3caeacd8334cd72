import { expect, test } from '@jest/globals';
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster } from '#api';
import { TidelineClient } from '#client';
import { partitionOf } from '#kernel';
import { untilTrue } from '../../support/until-true.js';
import { ask, call } from './rest-calls.js';
import { onSeededNodes } from './seeded-cluster.js';

const totals = (version: number, options = ''): string => `
  @View({ topic: 'sales', name: 'totals', version: ${version}, ${options} })
  export class Totals${version} { @Apply() add() { return ${version}; } }`;
const FIRST = `import { Apply, View } from 'tideline/views'; ${totals(1)}`;
const SECOND = FIRST + totals(2, 'migrate: { from: Totals1, state: () => 2 }');
const KEYS = ['a', 'b', 'c', 'd', 'e', 'f'];

test(
  'a replaced version serves neither after a restart, nor after the loss of all snapshots, nor on a new node',
  onSeededNodes(async (cluster) => {
    const args = ['--topics=sales:2'];
    const [node] = await cluster.start({ nodes: 1, args, views: FIRST });
    await call(node, '/v1/topics/sales/records', { body: { records: KEYS.map((key) => ({ key, value: 1 })) } });
    await cluster.stop();
    await cluster.start({ nodes: 1, args, views: SECOND });
    await pause(2000);
    /** Returns the states that the running nodes answer within some seconds, ready or not. */
    const statesSeen = async (): Promise<unknown[]> => {
      const seen = new Set<unknown>();
      for (const untilMs = Date.now() + 4000; Date.now() < untilMs; await pause(20)) {
        for (const each of cluster.processes) {
          const answer = await ask<{ entries?: { value: unknown }[] }>(
            each,
            '/v1/views/totals/entries?values=true',
          ).catch(() => null);
          for (const { value } of answer?.json.entries ?? []) seen.add(value);
        }
      }
      return [...seen];
    };

    for (const losesSnapshots of [false, true]) {
      await node.stop();
      if (losesSnapshots) for (const path of node.disk.files()) if (path.includes('/snapshots/')) node.disk.lose(path);
      node.start();
      expect(await statesSeen()).toEqual([2]);
    }
    for (const place of [1, 2]) cluster.launch(`node-${place + 1}`, place, [cluster.join(0)], SECOND);
    expect(await statesSeen()).toEqual([2]);
  }),
);

test(
  'the status names a topic for as long as its view has a misplaced key, and its readers get every record',
  onSeededNodes(async (cluster) => {
    const [node] = await cluster.start({ nodes: 1, args: ['--topics=rooms:4,placed:4'] });
    const problems = async (): Promise<string[]> =>
      (await call<Cluster>(node, '/v1/cluster')).problems.flatMap(({ code, detail }) =>
        code === 'keys-misplaced' ? detail : [],
      );
    const untilProblems = (count: number): Promise<void> =>
      untilTrue(`${count} problems`, async () => (await problems()).length === count);
    const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
    const misplaced = KEYS.filter((key) => partitionOf(Buffer.from(key), 4) !== 0);
    const append = (keys: readonly string[], value: string | null): Promise<unknown> =>
      client.append(
        'rooms',
        keys.map((key) => ({ key, value })),
        { partition: 0, acks: 'applied' },
      );
    await client.append(
      'placed',
      KEYS.map((key) => ({ key, value: '1' })),
    );
    await append(KEYS, '1');
    await untilProblems(1);
    expect(await problems()).toEqual([
      expect.stringMatching(
        /topic rooms has keys outside their partitions, such as "\w" in partition 0.*murmur2_random/,
      ),
    ]);
    const { records } = await call<{ records: unknown[] }>(node, '/v1/topics/rooms/records?partition=0');
    expect(records).toHaveLength(KEYS.length);

    await append(misplaced.slice(1), null);
    await node.stop();
    node.start();
    await cluster.ready();
    await pause(3000);
    expect(await problems()).toEqual([expect.stringContaining(`such as "${misplaced[0]}"`)]);
    await append(misplaced.slice(0, 1), null);
    await untilProblems(0);
    await append(misplaced.slice(0, 1), '2');
    await untilProblems(1);
  }),
);
