import { expect, test } from '@jest/globals';
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster } from '#api';
import { TidelineClient } from '#client';
import { Cell, running } from '#views';
import { firstValueFrom } from 'rxjs';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { untilTrue } from '../../support/until-true.js';
import { POSTGRES } from './intake/shop.js';
import { ask, call } from './rest-calls.js';
import { onSeededNodes, type SeededCluster } from './seeded-cluster.js';
import type { SeededNode } from './seeded-node.js';

/** More rows than a query may read without an index. */
const ROWS = 12_000;
/** A build takes this long for each row, so all rows take longer than a read may wait, and than all reads of a test. */
const ROW_MS = 2;

const viewsOf = ({ topic = '', view = '' } = {}): string => `
  import { z } from 'zod';
  import { sum, table, topic } from 'tideline/views';
  const cents = z.int().refine(() => globalThis.readRow?.() ?? true);
  export const orders = topic('orders', { value: z.object({ shop: z.int(), cents }), ${topic} });
  ${view}`;
const REVENUE = `export const revenue = table(orders).aggregate({ cents: sum(({ cents }) => cents) }).view({ name: 'revenue', version: 1 });`;
const INDEX = `by: [['shop', 'cents']]`;
const TOTAL = '/v1/views/revenue/entries/all';
const OF_SHOP = { where: { shop: 1 }, orderBy: 'cents', limit: 1 };

/** Appends the orders, and returns a set. Simulated time passes whenever one of the nodes in it reads a row. */
const fill = async ({ simulation }: SeededCluster, node: SeededNode): Promise<Set<SeededNode>> => {
  const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
  const records = Array.from({ length: ROWS }, (_, n) => ({ key: `o${n}`, value: `{"shop":${n % 100},"cents":1}` }));
  for (let at = 0; at < ROWS; at += 500) await client.append('orders', records.slice(at, at + 500));
  await client.close();
  const slow = new Set<SeededNode>();
  const readRow = (): void => {
    if (![...slow].some(({ process }) => process === simulation.current)) return;
    simulation.queue.now += ROW_MS;
    // A real node's watchdog counts slow calls, so that a build ends its turn early. Seeded nodes have none.
    running.cells[Cell.slowTicks]++;
  };
  Object.assign(globalThis, { readRow });
  cleanups.push(() => void Reflect.deleteProperty(globalThis, 'readRow'));
  return slow;
};

const statusOf = (node: SeededNode): Promise<Cluster> => call<Cluster>(node, '/v1/cluster');
const untilReplicated = (node: SeededNode): Promise<void> =>
  untilTrue('three replicas of each partition', async () => {
    const { topics, moves } = await statusOf(node);
    return moves.length === 0 && topics.every((each) => each.partitions.every(({ replicas }) => replicas.length === 3));
  });

/** Resolves with the answer of `/readyz` once it names a build. */
const untilBuilding = async (node: SeededNode, what: string): Promise<number> => {
  for (; ; await pause(20)) {
    const answer = await ask(node, '/readyz').catch(() => null);
    if (answer?.status === 200 || answer?.text.includes(what)) return answer.status;
  }
};

const verdictOf = async (asked: SeededNode, node: SeededNode): Promise<{ mayStop: boolean; reasons: string[] }> => {
  const { id } = (await statusOf(asked)).nodes.find(({ addresses }) => addresses['http'] === node.httpAddress)!;
  return call(asked, `/v1/cluster/members/${id}/may-stop`);
};

test(
  'nodes that build a derived view pass its reads on, and the only host that has it may not stop',
  onSeededNodes(async (cluster) => {
    const nodes = await cluster.start({ views: viewsOf({ view: REVENUE }) });
    await untilReplicated(nodes[0]);
    const slow = await fill(cluster, nodes[0]);
    for (const node of nodes) await call(node, TOTAL);
    // Gateways ask the leader first, or else the first host. So the host that keeps the view is asked last.
    const [first, second, last] = nodes;
    await Promise.all([first.stop(), second.stop()]);
    for (const node of [first, second]) {
      slow.add(node);
      node.start();
    }
    for (const node of slow) expect(await untilBuilding(node, 'being built from their sources: revenue')).toBe(503);

    for (const node of slow) {
      const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
      expect(await call(node, TOTAL)).toEqual({ cents: ROWS });
      expect(await call(node, `${TOTAL}?consistency=stale`)).toEqual({ cents: ROWS });
      expect(await call(node, '/v1/views/revenue/entries')).toMatchObject({ entries: [{ key: 'all' }] });
      expect(await call(node, '/v1/views/revenue/find', { body: {} })).toMatchObject({ total: 1 });
      expect(await client.view('revenue').get('all')).toEqual({ cents: ROWS });
      expect(await firstValueFrom(client.watch('revenue'))).toMatchObject({ type: 'put' });
      expect(await firstValueFrom(client.live(() => client.view('revenue').get('all')))).toEqual({ cents: ROWS });
      await client.close();
    }
    expect(await verdictOf(last, last)).toMatchObject({
      mayStop: false,
      reasons: ['orders/0: no other host serves view revenue yet'],
    });
    for (const node of slow) expect(await node.isReady()).toBe(false);

    slow.clear();
    await untilTrue('leave to stop', async () => (await verdictOf(last, last)).mayStop);
    await last.stop();
    expect(await call(first, `${TOTAL}?consistency=stale`)).toEqual({ cents: ROWS });
  }),
);

test(
  'a node that builds indexes is not ready, and passes queries on at once',
  onSeededNodes(async (cluster) => {
    const [node, other] = await cluster.start({ views: viewsOf({ topic: INDEX }) });
    await untilReplicated(node);
    const slow = await fill(cluster, node);
    await node.stop();
    slow.add(node);
    node.start();
    expect(await untilBuilding(node, 'indexes are being built: orders')).toBe(503);
    await call(other, '/v1/views/orders/entries/o1');

    const beganMs = Date.now();
    expect(await call(node, '/v1/views/orders/find?consistency=stale', { body: OF_SHOP })).toMatchObject({
      total: 120,
    });
    // A host without others lets a query wait for a second.
    expect(Date.now() - beganMs).toBeLessThan(1000);
    expect(await call(node, '/v1/views/orders/find', { body: OF_SHOP })).toMatchObject({ total: 120 });
    expect(await node.isReady()).toBe(false);
    slow.clear();
    await cluster.ready([node]);
  }),
);

test(
  'a drained node keeps a derived view and all partitions of its source until the next host has built the view',
  onSeededNodes(async (cluster) => {
    const views = viewsOf({ topic: 'copies: 1, partitions: 3', view: REVENUE });
    const [old] = await cluster.start({ nodes: 1, views });
    await call(old, '/v1/topics/default', { method: 'PATCH', body: { copies: 1 } });
    const slow = await fill(cluster, old);
    await call(old, TOTAL);
    slow.add(old).add(cluster.launch('next', 1, [cluster.join(0)], views));
    await cluster.ready();
    await call(old, '/v1/cluster/members/1', { method: 'PUT', body: { state: 'draining' } });
    for (let hosts = [1]; hosts.includes(1); await pause(200)) {
      const { partitions } = (await statusOf(old)).topics.find(({ name }) => name === 'orders')!;
      hosts = partitions.flatMap((partition) => partition.hosts);
      const beganMs = Date.now();
      expect(await call(old, TOTAL)).toEqual({ cents: ROWS });
      expect(Date.now() - beganMs).toBeLessThan((ROWS * ROW_MS) / 4);
    }
  }),
);

test(
  'a node is not ready while a derived view waits for a source that is being built',
  onSeededNodes(async (cluster) => {
    const [node] = await cluster.start({ nodes: 1, views: viewsOf() });
    const slow = await fill(cluster, node);
    const view = `
      import { Apply, View } from 'tideline/views';
      @View({ topic: 'orders', name: 'amounts', version: 1 })
      export class Old { @Apply() any() { return { cents: 0 }; } }
      @View({ topic: 'orders', name: 'amounts', version: 2 })
      export class Amounts { @Apply() any() { globalThis.readRow(); return { cents: 1 }; } }
      ${REVENUE.replace('orders', 'Amounts')}`;
    await node.stop();
    slow.add(node);
    await cluster.start({ nodes: 1, views: viewsOf({ view }) });
    expect(await call(node, `${TOTAL}?consistency=stale`)).toEqual({ cents: ROWS });
  }),
);

test(
  'a join that resumes after a kill combines its rows once for all the transactions that its file lacks',
  onSeededNodes(async (cluster) => {
    const ORDERS = 2_000;
    const { simulation } = cluster;
    const { database } = simulation;
    let combined = 0;
    Object.assign(globalThis, { combine: () => void combined++ });
    cleanups.push(() => void Reflect.deleteProperty(globalThis, 'combine'));
    const starts: (string | null)[] = [];
    simulation.hasCodeKeys = true;
    simulation.onViewHost = (_name, host) =>
      void host.events.subscribe((event) => event.type === 'started' && starts.push(event.whyBuilt));
    for (const name of ['orders', 'rates']) database.createTable(name);
    const setRate = (rate: number): void =>
      void database.commit((each) => {
        each.put('rates', 'euro', { rate });
        each.put('orders', 'o0', { cents: rate });
      });
    database.commit((each) => Array.from({ length: ORDERS }, (_, n) => each.put('orders', `o${n}`, { cents: 1 })));
    setRate(0);
    const views = `
      import { z } from 'zod';
      import { table, topic } from 'tideline/views';
      export const orders = topic('orders', { value: z.object({ cents: z.int() }), postgres: { table: 'orders' } });
      export const rates = topic('rates', { value: z.object({ rate: z.int() }), postgres: { table: 'rates' } });
      export const prices = table(orders)
        .join(table(rates), () => 'euro', ({ cents }, { rate }) => (globalThis.combine(), cents * rate))
        .view({ name: 'prices', version: 1 });`;
    const PRICE = '/v1/views/prices/entries/o1';
    const [node] = await cluster.start({ nodes: 1, args: [POSTGRES], views });
    await untilTrue('the first price', async () => (await ask(node, PRICE)).status === 200);
    await node.stop();
    node.start();
    await cluster.ready();
    for (let rate = 1; rate <= 40; rate++) {
      setRate(rate);
      // The transactions lie far apart in the database's log, as they do beside other writers. So each can end a run.
      database.advance(10_000);
      expect(await call(node, PRICE)).toBe(rate);
    }
    await node.stop('SIGKILL');
    combined = 0;
    node.start();
    await cluster.ready();
    expect([await call(node, PRICE), starts.at(-1)]).toEqual([40, null]);
    expect(combined).toBeLessThan(2 * ORDERS);
  }),
);
