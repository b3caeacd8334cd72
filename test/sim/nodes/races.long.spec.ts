import { expect, test } from '@jest/globals';
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster, TopicList } from '#api';
import { untilTrue } from '../../support/until-true.js';
import { ask, call } from './rest-calls.js';
import { onSeededNodes } from './seeded-cluster.js';
import type { SeededNode } from './seeded-node.js';
import { isRefused } from './simulated-http.js';

const put = (node: SeededNode) => ask(node, '/v1/views/default/entries/k', { method: 'PUT', body: 1 });

test(
  'no founder is ready before it has all topics of --topics',
  onSeededNodes(async (cluster) => {
    const names = ['default', ...'abcdefgh'];
    const nodes = [0, 1, 2].map((i) => cluster.launch(`node-${i}`, i, [cluster.join(0, 1, 2), `--topics=${names}`]));
    while (!nodes.some((node) => node.leadsMetadata)) await pause(1);
    const leader = nodes.find((node) => node.leadsMetadata)!;
    const followers = nodes.filter((node) => node !== leader);
    for (const { disk } of nodes) Object.assign(disk.faults, { latencyMsMin: 20, latencyMsMax: 60 });
    const countWhenReady = async (node: SeededNode) => {
      while (!(await node.isReady())) await pause(5);
      return (await call<TopicList>(node, '/v1/topics')).topics.length;
    };
    expect(await Promise.all(followers.map(countWhenReady))).toEqual([names.length, names.length]);
  }),
);

test(
  'the status finds the successor of a leader of the metadata that hangs',
  onSeededNodes(async (cluster) => {
    const nodes = await cluster.start();
    const other = nodes.find((node) => !node.leadsMetadata)!;
    await call(other, '/v1/cluster');
    nodes.find((node) => node.leadsMetadata)!.process!.pause(20_000);
    const { problems } = await call<Cluster>(other, '/v1/cluster');
    expect(JSON.stringify(problems)).not.toContain('the metadata have no leader');
  }),
);

test(
  'a write that a gateway cannot deliver until its time is up stays rejected',
  onSeededNodes(async (cluster) => {
    const nodes = await cluster.start({ args: ['--request-timeout-ms=1000'] });
    await call(nodes[0], '/v1/topics', { body: { name: 'lone', copies: 1 } });
    const [holder] = nodes.splice(nodes.indexOf(await cluster.leader('lone')), 1);
    await holder.stop();
    Object.assign(cluster.simulation.network.weather, { delayMsMin: 40, delayMsMax: 60 });
    const outcomeOf = async (_: unknown, n: number) => {
      await pause(100 + 37 * n);
      const request = { method: 'PUT', body: 'v', headers: { 'idempotency-key': `${n}` } };
      return ((await (await fetch(`${nodes[0].url}/v1/views/lone/entries/k`, request)).json()) as { outcome: string })
        .outcome;
    };
    expect(new Set(await Promise.all(Array.from({ length: 30 }, outcomeOf)))).toEqual(new Set(['rejected']));
  }),
);

test(
  'a node that is removed answers its requests before it ends',
  onSeededNodes(async (cluster) => {
    const [first, , , leaving] = await cluster.start({ nodes: 4 });
    for (const { disk } of cluster.processes) Object.assign(disk.faults, { latencyMsMin: 50, latencyMsMax: 60 });
    const lastOutcome = async () => {
      for (;;) {
        const answer = await put(leaving).catch((error: unknown) => (isRefused(error) ? 'rejected' : 'cut off'));
        if (typeof answer === 'string') return answer;
        if (answer.status !== 200) return answer.json.outcome;
      }
    };
    const outcomes = Promise.all([lastOutcome(), pause(30).then(lastOutcome)]);
    expect(await cluster.tideline(first, 'cluster', 'remove', '4')).toMatchObject({ code: 0 });
    expect(await outcomes).toEqual(['rejected', 'rejected']);
    expect(await leaving.process!.ended).toBe(0);
  }),
);

test(
  'a node that was away is ready only when the status has it up again',
  onSeededNodes(async (cluster) => {
    const [first, second] = await cluster.start();
    const stateOfSecond = async () =>
      (await call<Cluster>(first, '/v1/cluster')).nodes.find(({ id }) => id === 2)?.state;
    await untilTrue('the node to be up', async () => (await stateOfSecond()) === 'up');
    await second.stop();
    await untilTrue('the node to be away', async () => (await stateOfSecond()) === 'away');
    second.start();
    await cluster.ready();
    expect(await stateOfSecond()).toBe('up');
  }),
);

test(
  'the command line asks the next node when one is stopping',
  onSeededNodes(async (cluster) => {
    const [first, second] = await cluster.start();
    await put(first);
    Object.assign(first.disk.faults, { latencyMsMin: 200, latencyMsMax: 200 });
    first.kill('SIGTERM');
    await untilTrue('a refusal', async () => (await ask(first, '/v1/topics')).json.code === 'shutting-down');
    const ended = await cluster.tideline(
      first,
      '--http',
      `${first.httpAddress},${second.httpAddress}`,
      'cluster',
      'status',
    );
    expect(ended).toMatchObject({ code: 0, stderr: '' });
  }),
);

test(
  'the status of a new cluster names the view whose topic nobody declares, and none whose topics are being created',
  onSeededNodes(async (cluster) => {
    const views = `
      import { z } from 'zod';
      import { table, topic } from 'tideline/views';
      ${Array.from({ length: 8 }, (_, n) => `export const t${n} = topic('t${n}', { value: z.int() });`).join('')}
      const products = topic('products', { value: z.object({ price: z.int() }) });
      export const prices = table(products).view({ name: 'prices', version: 1 });
      export const lost = table('absent').view({ name: 'lost', version: 1 });`;
    // The nodes must report while they create the topics.
    cluster.simulation.network.weather.delayMsMax = 80;
    const [node] = [0, 1, 2].map((n) => cluster.launch(`node-${n + 1}`, n, [cluster.join(0, 1, 2)], views));
    const seen = new Set<string>();
    for (let looks = 0; looks < 20; looks++, await pause(250)) {
      const status = await ask<Partial<Cluster>>(node, '/v1/cluster').catch(() => null);
      for (const { code, detail } of status?.json.problems ?? [])
        if (code === 'view-rejected') seen.add(/view (\w+) is not hosted/.exec(detail)![1]);
    }
    expect([...seen]).toEqual(['lost']);
  }),
);
