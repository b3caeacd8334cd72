import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import type { Cluster } from '#api';
import { TidelineClient } from '#client';
import { cleanups } from '../../libs/kernel/src/testing/index.js';
import { ask, call } from '../sim/nodes/rest-calls.js';
import { TIDELINE } from '../support/command-line.js';
import { reservePorts } from '../support/free-ports.js';
import { SHORT_LIVED_NODE } from '../support/short-life-flags.js';
import { TestProcess } from '../support/test-process.js';
import { untilTrue } from '../support/until-true.js';

const DEADLINE_MS = 180_000;
const VIEWS = `
  import { count, sum, table } from 'tideline/views';
  export const revenue = table('orders').groupBy(({ customer }) => ({ customer }))
    .aggregate({ orders: count(), cents: sum(({ cents }) => cents) }).view({ name: 'revenue', version: 1 });`;

interface StartedNode {
  readonly server: TestProcess;
  readonly httpAddress: string;
  readonly nativeAddress: string;
}

const isReady = async (node: StartedNode): Promise<boolean> => {
  if (!node.server.running) throw new Error(`${node.server.name} has ended`);
  return (await ask(node, '/readyz').catch(() => null))?.status === 200;
};

/** Resolves with the nodes in the order of their ids, once they are ready. */
const startNodes = async (): Promise<StartedNode[]> => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-three-nodes-'));
  const { basePort, release } = await reservePorts(3);
  cleanups.push(release, () => rmSync(folder, { recursive: true, maxRetries: 5 }));
  const views = join(folder, 'views.ts');
  writeFileSync(views, VIEWS);
  const ports = [basePort, basePort + 100, basePort + 200];
  const nodes = ports.map((port, i) => {
    const name = `node-${i + 1}`;
    const options = [
      `--data-dir=${join(folder, name)}`,
      `--base-port=${port}`,
      `--join=${ports.map((each) => `127.0.0.1:${each + 10}`).join()}`,
      '--topics=orders:1',
      `--views=${views}`,
      `--request-timeout-ms=${DEADLINE_MS}`,
      `--view-time-max=${DEADLINE_MS}`,
    ];
    const server = new TestProcess([process.execPath, ...SHORT_LIVED_NODE, TIDELINE, 'start', ...options], { name });
    cleanups.push(async () => void (await server.stop('SIGKILL')));
    return { server, httpAddress: `127.0.0.1:${port}`, nativeAddress: `127.0.0.1:${port + 1}` };
  });
  for (const node of nodes) await untilTrue(`${node.server.name} to be ready`, () => isReady(node), DEADLINE_MS);
  return nodes;
};

const leaderOf = async (nodes: readonly StartedNode[]): Promise<StartedNode> => {
  let id = 0;
  const hasLeader = async (): Promise<boolean> => {
    const { topics } = await call<Cluster>(nodes[0], '/v1/cluster');
    id = topics.find(({ name }) => name === 'orders')?.partitions[0].leader ?? 0;
    return id > 0;
  };
  await untilTrue('a leader of the orders', hasLeader, DEADLINE_MS);
  return nodes[id - 1];
};

test('three processes take writes before and after their leader is killed, and each survivor has the exact totals', async () => {
  const nodes = await startNodes();
  const addresses = nodes.map(({ nativeAddress }) => nativeAddress);
  const client = await TidelineClient.connect({ addresses, timeoutMs: DEADLINE_MS, connectTimeoutMs: DEADLINE_MS });
  cleanups.push(() => client.close());
  const orders = client.view('orders');
  await orders.set('o1', { customer: 'ann', cents: 500 });
  await orders.set('o2', { customer: 'ann', cents: 30 });
  await orders.set('o3', { customer: 'bob', cents: 7000 });
  expect(await client.view('revenue').get('ann')).toEqual({ customer: 'ann', orders: 2, cents: 530 });

  const leader = await leaderOf(nodes);
  await leader.server.stop('SIGKILL');
  await orders.set('o2', { customer: 'bob', cents: 40 });
  await orders.set('o4', { customer: 'ann', cents: 1 });

  // The client chooses its node itself, so each survivor is asked over REST.
  for (const node of nodes.filter((each) => each !== leader)) {
    expect(await call(node, '/v1/views/revenue/entries/ann')).toEqual({ customer: 'ann', orders: 2, cents: 501 });
    expect(await call(node, '/v1/views/revenue/entries/bob')).toEqual({ customer: 'bob', orders: 2, cents: 7040 });
  }
});
