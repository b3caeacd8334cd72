import { expect, test } from '@jest/globals';
import type { Cluster } from '#api';
import { TidelineClient } from '#client';
import { untilTrue } from '../../support/until-true.js';
import { ask, call } from './rest-calls.js';
import { onSeededNodes, type SeededCluster } from './seeded-cluster.js';
import type { SeededNode } from './seeded-node.js';
import { trim } from './trim.js';

const KEYS = [...'abcdefgh'];
const TOTALS = `
  import { Apply, View } from 'tideline/views';
  @View({ topic: 'default', name: 'totals', version: 1 })
  export class Totals { @Apply('sold') add(total) { return (total ?? 0) + 1; } }`;

const sell = async (node: SeededNode, topic: string) => {
  const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
  await client.append(
    topic,
    KEYS.map((key) => ({ key, type: 'sold', value: '1' })),
  );
};
const split = async (cluster: SeededCluster, topic: string) => {
  const ended = await cluster.tideline(cluster.processes[0], 'topic', 'alter', topic, '--partitions', '2', '--yes');
  expect(ended).toMatchObject({ code: 0 });
};
const read = (node: SeededNode, view: string) =>
  Promise.all(KEYS.map((key) => call(node, `/v1/views/${view}/entries/${key}`)));
const statusOf = (node: SeededNode) => call<Cluster>(node, '/v1/cluster');
const leadersIn = ({ topics }: Cluster) => topics.flatMap(({ partitions }) => partitions.map(({ leader }) => leader));

test(
  'topics that are split while they move get their children on the new node',
  onSeededNodes(async (cluster) => {
    const topics = ['default', 'refunds'];
    const [first] = await cluster.start({ nodes: 1, args: ['--topics=default:1,refunds:1'] });
    for (const topic of topics) await sell(first, topic);
    const second = cluster.launch('node-2', 1, [cluster.join(0), '--topics=default:1']);
    Object.assign(second.disk.faults, { latencyMsMin: 200, latencyMsMax: 200 });
    await untilTrue('the new node', async () => (await statusOf(first)).nodes[1]?.state === 'up');
    const drained = cluster.tideline(first, 'cluster', 'drain', '1');
    await untilTrue('both moves', async () => (await statusOf(first)).moves.length === 2);
    await Promise.all(topics.map((topic) => split(cluster, topic)));
    expect(leadersIn(await statusOf(first))).toEqual([2, 2, 2, 2]);
    for (const topic of topics) expect(await read(first, topic)).toEqual(KEYS.map(() => 1));
    expect(await drained).toMatchObject({ code: 0 });
  }),
);

test(
  "a new view is built for a child whose node shares no partition with its trimmed parent's",
  onSeededNodes(async (cluster) => {
    const args = ['--topics=default:1', '--snapshot-interval-ms=1000'];
    const [first] = await cluster.start({ nodes: 1, args });
    await trim(first, 'default', 'sold');
    await sell(first, 'default');
    await split(cluster, 'default');
    cluster.launch('node-2', 1, [cluster.join(0), ...args]);
    await untilTrue('a move', async () => {
      const status = await statusOf(first);
      return leadersIn(status).includes(2) && status.moves.length === 0;
    });
    // The child's node is the first of the release, so it must learn where the view of the parent begins.
    const [parent, child] = leadersIn(await statusOf(first));
    for (const id of [child!, parent!]) {
      await cluster.node(`node-${id}`).stop();
      const node = cluster.launch(`node-${id}`, id - 1, args, TOTALS);
      await cluster.ready();
      const answers = await Promise.all(KEYS.map((key) => ask(node, `/v1/views/totals/entries/${key}`)));
      expect(answers.map(({ status }) => status)).toContain(200);
    }
    expect(await read(first, 'totals')).toEqual(KEYS.map(() => 1));
  }),
);
