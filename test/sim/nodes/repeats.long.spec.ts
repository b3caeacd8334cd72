import { setTimeout as pause } from 'node:timers/promises';
import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { SourceConnection, restoreBackup, takeBackup } from '#backup';
import { TidelineClient } from '#client';
import { IDEMPOTENCY_KEY_MS, partitionOf, systemScheduler } from '#kernel';
import { topic } from '#views';
import { SimulatedDisk } from '../../../libs/storage/src/testing/index.js';
import { untilTrue } from '../../support/until-true.js';
import { call } from './rest-calls.js';
import { FOLDER, onSeededNodes, type SeededCluster } from './seeded-cluster.js';
import type { SeededNode } from './seeded-node.js';

const MINUTE = 60_000;
const MONTH = 30 * 24 * 60 * MINUTE;
const ARGS = ['--topics=payments:1,accounts:1,totals:4', '--snapshot-interval-ms=1000'];
const KEYS = ['ann', 'bob', 'cat', 'dan'];
const accounts = topic('accounts', { value: z.number() });
const ONCE = { appends: [1, 1, 1, 1], updates: [1, 1, 1, 1], transactions: 1 };

const post = async (node: SeededNode, path: string, key: string, body: object): Promise<Response> =>
  fetch(node.url + path, {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'idempotency-key': key },
    body: JSON.stringify(body),
  });

const postUntilAnswered = (...request: Parameters<typeof post>): Promise<void> =>
  untilTrue(`an answer to ${request[2]}`, async () => (await post(...request)).ok, 2 * MINUTE);

const TRANSACTION = { commands: KEYS.map((key) => ({ topic: 'totals', key, op: { name: 'incr' } })) };

/** Makes the same writes of each kind under the same keys, and returns how often they have taken effect so far. */
const writeAll = async (node: SeededNode) => {
  const client = await TidelineClient.connect({ addresses: [node.nativeAddress], timeoutMs: MINUTE });
  for (const key of KEYS) {
    await client.append('payments', { key, op: { name: 'incr', args: [] } }, { idempotencyKey: key });
    await postUntilAnswered(node, '/v1/topics/payments/records', `rest-${key}`, {
      records: [{ key, op: { name: 'incr' } }],
    });
    await client.topic(accounts).update(key, (count) => (count ?? 0) + 1, { idempotencyKey: key });
  }
  await postUntilAnswered(node, '/v1/transactions', 'transaction', TRANSACTION);
  const countsIn = (view: string): Promise<number[]> =>
    Promise.all(KEYS.map(async (key) => Number((await client.get(view, key))?.text())));
  const counts = {
    appends: (await countsIn('payments')).map((count) => count / 2),
    updates: await countsIn('accounts'),
    transactions: Math.max(...(await countsIn('totals'))),
  };
  await client.close();
  return counts;
};

/** Sets the clocks of all nodes forward. `Date.now`, and so the clock of each client, stays as it is. */
const leap = ({ simulation: { clock } }: SeededCluster, ms: number): void => {
  const wallMs = clock.wallMs.bind(clock);
  clock.wallMs = () => wallMs() + ms;
};

const restartAfter = async (
  cluster: SeededCluster,
  ms: number,
  signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL',
): Promise<void> => {
  await cluster.stop(signal);
  leap(cluster, ms);
  for (const node of cluster.processes) node.start();
  await cluster.ready();
};

const split = async (cluster: SeededCluster): Promise<void> => {
  for (const name of ['payments', 'accounts']) {
    const ended = await cluster.tideline(cluster.processes[0], 'topic', 'alter', name, '--partitions', '4', '--yes');
    expect(ended).toMatchObject({ code: 0 });
  }
};

const restoreLater = async (cluster: SeededCluster): Promise<SeededNode> => {
  const { clock, rng } = cluster.simulation;
  const time = { clock, scheduler: systemScheduler };
  const backup = new SimulatedDisk(systemScheduler, rng.fork());
  const addresses = cluster.processes.map(({ nativeAddress }) => nativeAddress);
  const { source } = new SourceConnection({ ...time, addresses, hasTls: false, credentials: null, patienceMs: 30_000 });
  await takeBackup({ ...time, fs: backup, root: '/backup', source });
  await cluster.stop();
  leap(cluster, MONTH);
  const { disk, catalog } = cluster.node('restored');
  backup.crash();
  disk.putBack(backup.snapshot());
  disk.restart();
  const place = { fs: disk, root: '/backup', dataDir: `${FOLDER}/restored` };
  await restoreBackup({ ...place, clock, rng, until: null, openCatalog: async () => catalog });
  const restored = cluster.launch('restored', 1, ARGS);
  await cluster.ready([restored]);
  return restored;
};

/** Each story has its number of nodes, and may return the node that is asked afterwards. */
const OUTAGES: Record<string, [number, (cluster: SeededCluster) => Promise<SeededNode | void>]> = {
  'an outage of a month': [3, (cluster) => restartAfter(cluster, MONTH)],
  'several outages, with snapshots and checkpoints between them': [
    1,
    async (cluster) => {
      for (const signal of ['SIGKILL', 'SIGTERM', 'SIGKILL', 'SIGTERM'] as const) {
        await restartAfter(cluster, 4 * MINUTE, signal);
        await pause(3000);
      }
    },
  ],
  'an hour in which the only node stands still': [
    1,
    async ({ processes: [node] }) => {
      node.process!.pause(60 * MINUTE);
      await pause(60 * MINUTE);
    },
  ],
  'a split and an outage': [1, (cluster) => split(cluster).then(() => restartAfter(cluster, MONTH))],
  'a restore of a backup that is a month old': [1, restoreLater],
};

describe('a write that is repeated under its idempotency key', () => {
  for (const [what, [nodes, outage]] of Object.entries(OUTAGES))
    test(
      `takes effect once after ${what}`,
      onSeededNodes(async (cluster) => {
        const [first] = await cluster.start({ nodes, args: ARGS });
        expect(await writeAll(first)).toEqual(ONCE);
        expect(await writeAll((await outage(cluster)) ?? first)).toEqual(ONCE);
      }),
    );

  test(
    'takes effect again after five idle minutes, although the node has just restarted',
    onSeededNodes(async (cluster) => {
      const [node] = await cluster.start({ nodes: 1, args: ARGS });
      await writeAll(node);
      await pause(IDEMPOTENCY_KEY_MS + 5000);
      await restartAfter(cluster, 0);
      expect(await writeAll(node)).toEqual({ appends: [2, 2, 2, 2], updates: [2, 2, 2, 2], transactions: 2 });
    }),
  );
});

test(
  'the transactions that our client repeats across a restart take effect once, although the clock leaps by six minutes',
  onSeededNodes(async (cluster) => {
    const [node] = await cluster.start({ nodes: 1, args: ARGS });
    const client = await TidelineClient.connect({ addresses: [node.nativeAddress], timeoutMs: 30_000 });
    let commits = 0;
    let isOver = false;
    const count = async (): Promise<void> => {
      // The increments have no condition that would stop a second copy.
      await client.transaction((tx) => KEYS.forEach((key) => tx.command('totals', key, 'incr')));
      commits++;
      if (!isOver) await count();
    };
    const callers = Array.from({ length: 16 }, count);
    for (let restarts = 0; restarts < 6; restarts++) {
      await pause(200 + cluster.simulation.upTo(200));
      await restartAfter(cluster, 6 * MINUTE);
    }
    isOver = true;
    await Promise.all(callers);
    for (const key of KEYS) expect((await client.get('totals', key))?.text()).toBe(String(commits));
  }),
);

test(
  'the copy of a write that has waited at a stopped gateway is refused, since its key may be forgotten by then',
  onSeededNodes(async (cluster) => {
    const [first, stopped] = await cluster.start({ args: ARGS });
    const writes: [path: string, body: object][] = [
      ['/v1/transactions', TRANSACTION],
      ['/v1/topics/payments/records', { records: [{ key: KEYS[0], op: { name: 'incr' } }] }],
    ];
    stopped.process!.pause(15_000);
    const copies = writes.map(([path, body]) => post(stopped, path, 'key', body));
    for (const [path, body] of writes) await postUntilAnswered(first, path, 'key', body);
    expect((await Promise.all(copies)).map(({ status }) => status)).toEqual([503, 503]);
    await postUntilAnswered(stopped, '/v1/transactions', 'another key', TRANSACTION);
    expect(await call(first, `/v1/views/totals/entries/${KEYS[0]}`)).toBe(2);
    expect(await call(first, `/v1/views/payments/entries/${KEYS[0]}`)).toBe(1);
  }),
);

test(
  'a repeated transaction gets its answer while one of its partitions is down',
  onSeededNodes(async (cluster) => {
    const [first] = await cluster.start({ args: ARGS });
    await call(first, '/v1/topics', { body: { name: 'single', partitions: 3, copies: 1 } });
    const leaders = await Promise.all(KEYS.map((key) => cluster.leader('single', partitionOf(Buffer.from(key), 3))));
    const down = leaders.find((node) => node !== first)!;
    const transaction = { commands: KEYS.map((key) => ({ topic: 'single', key, value: key })) };
    const answer = await (await post(first, '/v1/transactions', 'key', transaction)).json();
    await down.stop('SIGKILL');
    await pause(5000);
    // This one finds the partition down, so that no further round takes it.
    expect((await post(first, '/v1/transactions', 'another key', transaction)).ok).toBe(false);
    expect(await (await post(first, '/v1/transactions', 'key', transaction)).json()).toEqual(answer);
  }),
);
