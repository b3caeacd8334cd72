import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import type { Cluster } from '#api';
import { TidelineClient } from '#client';
import { untilTrue } from '../../support/until-true.js';
import { call } from './rest-calls.js';
import { onSeededNodes, type SeededCluster } from './seeded-cluster.js';

const ARGS = ['--topics=sales:1,copies:1', '--snapshot-interval-ms=1000'];
const STATELESS = 'map((n) => n)';
const STATEFUL = 'fold({ initial: 0, on: (sum, n, { emit }) => { emit(n); return sum + n; } })';

const viewsOf = (step: string, ...versions: number[]): string =>
  `import { events } from 'tideline/views';` +
  versions
    .map(
      (version) =>
        `export const v${version} = events('sales').${step}.to('copies', { name: 'copy', version: ${version} });`,
    )
    .join('\n');

/** Lets version 2 take over and append its start record. The node then loses all snapshots while its log is still whole, and gets sale 7. */
const afterLoss = async (cluster: SeededCluster, step: string) => {
  let sold = 0;
  const sell = async (...versions: number[]) => {
    const node = cluster.launch('node-1', 0, ARGS, viewsOf(step, ...versions));
    await pause(5_000);
    await call(node, '/v1/topics/sales/records', { body: { records: [{ key: 'a', value: ++sold }] } });
    await pause(5_000);
  };
  const [node] = await cluster.start({ nodes: 1, args: ARGS, views: viewsOf(step, 1) });
  await call(node, '/v1/topics/sales', { method: 'PATCH', body: { retention: { ms: 86_400_000 } } });
  // The start record is due once version 2 has two snapshots, because the retention could then trim the log. The later restarts give it those.
  for (const versions of [[1], [1], [1, 2], [2], [2], [2]]) {
    await node.stop();
    await sell(...versions);
  }
  await node.stop();
  for (const path of node.disk.files()) if (path.includes('/snapshots/')) node.disk.lose(path);
  await sell(2);
  const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
  return {
    copies: async (): Promise<number[]> =>
      (await client.fetch('copies', { partition: 0, from: 0 })).records.map(({ value }) => Number(String(value))),
    codes: async (): Promise<string[]> => (await call<Cluster>(node, '/v1/cluster')).problems.map(({ code }) => code),
  };
};

test(
  'a later version of a stream without states goes on after the loss of its snapshots, and repeats no record',
  onSeededNodes(async (cluster) => {
    const { copies, codes } = await afterLoss(cluster, STATELESS);
    await untilTrue('the last copy', async () => (await copies()).includes(7));
    expect(await copies()).toEqual([1, 2, 3, 4, 5, 6, 7]);
    expect(await codes()).toEqual([]);
  }),
);

test(
  'a later version of a stream reports the loss of the states that it had taken over',
  onSeededNodes(async (cluster) => {
    const { copies, codes } = await afterLoss(cluster, STATEFUL);
    await untilTrue('the report', async () => (await codes()).includes('view-unbuildable'));
    expect(await copies()).toEqual([1, 2, 3, 4, 5, 6]);
  }),
);
