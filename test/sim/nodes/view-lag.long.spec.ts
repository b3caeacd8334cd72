import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import type { Cluster } from '#api';
import { Cell, running } from '#views';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { ReadFailures } from '../../support/read-failures.js';
import { untilTrue } from '../../support/until-true.js';
import { startOneNode } from './features/one-node.js';
import { Site } from './follow/site.js';
import { Scene } from './intake/scene.js';
import { POSTGRES, SHOP_VIEWS } from './intake/shop.js';
import { ask, call } from './rest-calls.js';
import { onSeededNodes, type SeededCluster } from './seeded-cluster.js';
import type { SeededNode } from './seeded-node.js';

const NAMED_WITHIN_MS = 30_000;
/** A look, a probe and a node report. */
const CLEARED_WITHIN_MS = 4_000;

const viewsOf = (views: string, topic = ''): string => `
  import { z } from 'zod';
  import { count, events, fold, sum, table, topic } from 'tideline/views';
  const slowly = (value) => (globalThis.spend(), value);
  const order = z.object({ cents: z.int().refine((cents) => globalThis.check?.() ?? true) });
  export const orders = topic('orders', { value: order, partitions: 1, ${topic} });
  export const taps = topic('taps', { events: { tap: z.int() }, partitions: 1, view: { kind: 'none' } });
  ${views}`;
const REVENUE = `export const revenue = table(orders).aggregate({ cents: sum(({ cents }) => slowly(cents)) }).view({ name: 'revenue', version: 1 });`;
const countsOf = (version: number): string =>
  `export const counts${version} = fold(taps, { name: 'counts', version: ${version}, initial: 0, on: { tap: (n) => ${version === 1 ? 'n + 1' : 'slowly(n + 1)'} } });`;

/** Lets each call of `slowly` take simulated time, and returns that time for the test to change. */
const slowCalls = ({ simulation }: SeededCluster, ms: number, name = 'spend'): { ms: number } => {
  const cost = { ms };
  const spend = (): void => {
    simulation.queue.now += cost.ms;
    // A real node's watchdog counts slow calls, so that the work ends its turn early. Seeded nodes have none.
    running.cells[Cell.slowTicks]++;
  };
  Object.assign(globalThis, { spend: () => undefined, [name]: spend });
  cleanups.push(() => ['spend', name].forEach((each) => Reflect.deleteProperty(globalThis, each)));
  return cost;
};

const append = (node: SeededNode, topic: 'orders' | 'taps', count: number, cents = 1): Promise<unknown> => {
  const recordOf = (n: number): object => ({
    key: `k${n}`,
    ...(topic === 'taps' ? { type: 'tap', value: 1 } : { value: { cents } }),
  });
  return call(node, `/v1/topics/${topic}/records`, {
    body: { records: Array.from({ length: count }, (_, n) => recordOf(n)) },
  });
};

/** The figures that depend on the seed are replaced by N. */
const problemsOf = async (node: SeededNode): Promise<string[]> =>
  (await call<Cluster>(node, '/v1/cluster')).problems.map(
    ({ code, detail }) => `${code}: ${detail.replace(/\d[\d.]*(?= (s,|%|records|of about|offsets))/g, 'N')}`,
  );

const expectNamed = async (node: SeededNode, ...problems: unknown[]): Promise<void> => {
  await pause(NAMED_WITHIN_MS);
  expect(await problemsOf(node)).toEqual(problems);
};

/** Waits for an answer of the path, after which the problem must go. */
const expectCleared = async (node: SeededNode, path: string): Promise<void> => {
  await untilTrue('an answer', async () => [200, 404].includes((await ask(node, `/v1/views/${path}`)).status));
  await pause(CLEARED_WITHIN_MS);
  expect(await problemsOf(node)).toEqual([]);
};

const behind = (subject: string, reason: string, nodes = 'node 1'): string =>
  `view-lag: ${nodes}: ${subject} been behind for N s, so default reads fail: ${reason}`;

test(
  'a view that applies nothing is named once with the views behind it, although nobody reads, and its nodes stay ready',
  onSeededNodes(async (cluster) => {
    slowCalls(cluster, 0);
    const nodes = await cluster.start({ views: viewsOf(REVENUE) });
    await untilTrue('three hosts', async () => (await call<Cluster>(nodes[0], '/v1/cluster')).moves.length === 0);
    await append(nodes[0], 'orders', 1);
    await call(nodes[0], '/v1/views/revenue/entries/all');
    const release = nodes[1].holdView('orders');
    await append(nodes[0], 'orders', 3);
    const reason = 'partition 0 has yet to apply N records of its log. This also holds up view revenue';
    await expectNamed(nodes[0], behind('view orders has', reason, 'node 2'));
    for (const node of nodes) expect(await node.isReady()).toBe(true);
    release();
    await expectCleared(nodes[1], 'revenue/entries/all');
  }),
);

test(
  'a derived view that is steadily too slow is named, and one that keeps up is not',
  onSeededNodes(async (cluster) => {
    const cost = slowCalls(cluster, 5);
    const { node } = await startOneNode(cluster, { views: viewsOf(REVENUE) });
    const seen = new Set<string>();
    let cents = 0;
    const write = async (seconds: number): Promise<void> => {
      for (const endMs = performance.now() + 1000 * seconds; performance.now() < endMs; await pause(400)) {
        await append(node, 'orders', 40, ++cents);
        for (const problem of await problemsOf(node)) seen.add(problem);
      }
    };
    await write(40);
    expect([...seen]).toEqual([]);
    cost.ms = 200;
    await write(30);
    expect([...seen]).toEqual([behind('view revenue has', 'it has yet to apply N records of its sources')]);
    const detail = expect.stringMatching(/^view revenue has been behind for \d+ s, so default reads fail/);
    const checks = [{ name: 'view-lag', ok: false, shared: true, detail }];
    expect(await call(node, '/readyz')).toEqual({ status: 'ready', checks });
    cost.ms = 0;
    await expectCleared(node, 'revenue/entries/all');
    expect(await call(node, '/readyz')).toEqual({ status: 'ready' });
  }),
);

test(
  'a join that works through many pairs is named with their value, which the log does not get',
  onSeededNodes(async (cluster) => {
    const cost = slowCalls(cluster, 0);
    const view = `export const pairs = table(orders).joinMany(table(orders), ({ cents }) => cents, ({ cents }) => cents, () => slowly(1))
      .aggregate({ n: count() }).view({ name: 'pairs', version: 1 });`;
    const { node } = await startOneNode(cluster, { views: viewsOf(view) });
    await call(node, '/v1/views/pairs/entries');
    cost.ms = 100;
    await append(node, 'orders', 400, 4711);
    await expectNamed(node, expect.stringMatching(/^view-lag: node 1: view pairs has been behind .*4711/));
    const logged = cluster.simulation.trace.last(100).filter((line) => line.includes('has been behind'));
    expect(logged).toEqual([expect.stringContaining('[only for readers of orders]')]);
  }),
);

test(
  'a join that works on the first part of a transaction is named with its value, and its source is not blamed',
  onSeededNodes(async (cluster) => {
    const cost = slowCalls(cluster, 0);
    const { database } = cluster.simulation;
    database.createTable('leads');
    const views = viewsOf(`
      export const leads = topic('leads', { value: z.object({ phone: z.string(), note: z.string() }), postgres: { table: 'leads' } });
      export const pairs = table(leads).joinMany(table(leads), ({ phone }) => phone, ({ phone }) => phone, () => slowly(1))
        .aggregate({ n: count() }).view({ name: 'pairs', version: 1 });`);
    const [node] = await cluster.start({ nodes: 1, args: [POSTGRES], views });
    await call(node, '/v1/views/pairs/entries');
    cost.ms = 100;
    const lead = { phone: '4711', note: 'x'.repeat(1_000) };
    database.commit((each) => Array.from({ length: 1_000 }, (_, n) => each.put('leads', `l${n}`, lead)));
    await expectNamed(node, expect.stringMatching(/^view-lag: node 1: view pairs has been behind .*4711/));
  }),
);

test(
  'a view is named while very many rows enter it at one time',
  onSeededNodes(async (cluster) => {
    const cost = slowCalls(cluster, 0);
    const from = Date.now() + 10_000;
    const view = REVENUE.replace('.aggregate', `.during(() => ({ from: ${from} })).aggregate`);
    const { node } = await startOneNode(cluster, { views: viewsOf(view) });
    await append(node, 'orders', 1000);
    await call(node, '/v1/views/revenue/entries');
    cost.ms = 100;
    await pause(from - Date.now());
    await expectNamed(
      node,
      behind(
        'view revenue has',
        'it computes the rows whose time has come, and has yet to apply N records of its sources',
      ),
    );
    cost.ms = 0;
    await expectCleared(node, 'revenue/entries/all');
  }),
);

test.each([
  ['derived view', REVENUE, 'revenue', 'it is being built, and it has yet to apply N records of its sources'],
  ['projection', countsOf(2), 'counts', expect.stringMatching(/^partition 0 /)],
])('a %s is named while it is built at a start', (_kind, view, name, reason) =>
  onSeededNodes(async (cluster) => {
    const cost = slowCalls(cluster, 100);
    const { node } = await startOneNode(cluster, { views: viewsOf('') });
    for (const topic of ['orders', 'taps'] as const) await append(node, topic, 1000);
    await node.stop();
    cluster.launch(node.name, 0, [], viewsOf(view));
    await pause(NAMED_WITHIN_MS);
    const problems = await problemsOf(node);
    expect(problems.map((each) => each.replace(behind(`view ${name} has`, ''), ''))).toEqual([reason]);
    if (name === 'revenue') expect((await ask(node, '/readyz')).text).toContain('view revenue has been behind for');
    cost.ms = 0;
    await expectCleared(node, `${name}/entries`);
  })(),
);

test(
  'a new version is no problem while the earlier one answers',
  onSeededNodes(async (cluster) => {
    slowCalls(cluster, 100);
    const { node } = await startOneNode(cluster, { views: viewsOf(countsOf(1)) });
    await append(node, 'taps', 1000);
    await node.stop();
    cluster.launch(node.name, 0, [], viewsOf(countsOf(1) + countsOf(2)));
    await expectNamed(node);
    expect(await call(node, '/v1/views/counts/entries/k1')).toBe(1);
  }),
);

test(
  'an index is named while it is built',
  onSeededNodes(async (cluster) => {
    const cost = slowCalls(cluster, 0, 'check');
    const { node } = await startOneNode(cluster, { views: viewsOf('') });
    await append(node, 'orders', 1000);
    await node.stop();
    cost.ms = 100;
    cluster.launch(node.name, 0, [], viewsOf('', `by: [['cents']]`));
    await expectNamed(
      node,
      behind('view orders has', 'the indexes of partition 0 are being built, and queries need them: N %'),
    );
  }),
);

test(
  'a view is named while the view before it cannot publish, and so is a stream with the view behind it',
  onSeededNodes(async (cluster) => {
    slowCalls(cluster, 0);
    const views = `
      export const notes = topic('notes', { value: z.any(), partitions: 1 });
      export const padded = table(orders).map(({ cents }) => ' '.repeat(cents)).view({ name: 'padded', version: 1, publishTo: 'notes' });
      export const lengths = table(notes).map(({ length }) => length).view({ name: 'lengths', version: 1 });
      export const named = events(taps).keyBy(() => 'all').to(topic('all-taps', { events: { tap: z.int() } }), { name: 'named', version: 1 });
      export const tapped = named.aggregate({ n: count() }).view({ name: 'tapped', version: 1 });`;
    const { node, client } = await startOneNode(cluster, { views: viewsOf(views.split('\n')[1]) });
    await client.set('notes', 'foreign', '""');
    await node.stop();
    await cluster.ready([cluster.launch(node.name, 0, [], viewsOf(views))]);
    await call(node, '/v1/views/tapped/entries');
    const release = node.holdView('stream.named');
    await append(node, 'taps', 1);
    const reason = 'partition 0 has yet to apply N records of its log. This also holds up view tapped';
    const foreign = 'topic notes has entries that view padded did not write; delete them, or name another topic';
    await expectNamed(
      node,
      behind('view stream.named has', reason),
      expect.stringMatching(
        `^${behind('view lengths has', `(view padded has not published its changes in time. )?${foreign}`)}$`,
      ),
    );
    release();
    await call(node, '/v1/views/notes/entries/foreign', { method: 'DELETE' });
    await expectCleared(node, 'lengths/entries');
  }),
);

test(
  'neither a stall of the node nor a wrong clock counts as a lag, and a halted view has only its own problem',
  onSeededNodes(async (cluster) => {
    slowCalls(cluster, 0);
    const halting = `export const strict = fold(taps, { name: 'strict', version: 1, initial: 0, onError: 'halt', on: { tap: () => { throw new Error('no'); } } });`;
    const { node } = await startOneNode(cluster, { views: viewsOf(REVENUE + halting) });
    const release = node.holdView('orders');
    await append(node, 'orders', 1);
    await pause(2_000);
    node.process!.pause(60_000);
    await pause(62_000);
    node.clockAheadMs = 86_400_000;
    await pause(4_000);
    expect((await problemsOf(node)).filter((each) => each.startsWith('view-'))).toEqual([]);
    release();
    await append(node, 'taps', 2);
    await pause(NAMED_WITHIN_MS);
    expect((await problemsOf(node)).filter((each) => each.startsWith('view-'))).toEqual([
      expect.stringMatching(/^view-halted: /),
    ]);
  }),
);

test(
  'the topics that follow a database are named together while it says nothing',
  onSeededNodes(async (cluster) => {
    const scene = new Scene(cluster);
    const [node] = await scene.start({ nodes: 1 });
    node.source!.isCut = true;
    await pause(NAMED_WITHIN_MS);
    expect(await problemsOf(node)).toEqual([
      expect.stringMatching(
        /^view-lag: node 1: topics (\w+, ){4}\w+ have been .* has not caught up with .* holds up views .*mail-counts/,
      ),
    ]);
    node.source!.isCut = false;
    await expectCleared(node, 'totals/entries');
  }),
);

test(
  'a topic is named while its table is copied for long, and the others are not',
  onSeededNodes(async (cluster) => {
    const scene = new Scene(cluster);
    const { database } = scene.shop;
    const [node] = await scene.start({ nodes: 1 });
    database.commit((each) => Array.from({ length: 600 }, (_, n) => each.put('owners', `o${n}`, { n })));
    Object.assign(database, { latencyMsMax: 100, rowsPerFetch: 1 });
    database.commit((each) => each.publish('owners', false));
    await pause(NAMED_WITHIN_MS);
    expect((await problemsOf(node)).filter((each) => each.startsWith('view-lag'))).toEqual([
      expect.stringContaining(behind('topic owners has', 'topic owners is being copied: N of about 6')),
    ]);
    database.rowsPerFetch = 1000;
    await expectCleared(node, 'owners/entries');
  }),
);

const STOPPED = 'the intake has stopped, and its own problem in the status says why';

test.each<[string, (scene: Scene, node: SeededNode) => unknown, RegExp]>([
  [
    'the database is down',
    ({ shop: { database } }) => Object.assign(database, { isDown: true }).breakSessions(),
    /topics (\w+, ){4}\w+ have .* holds up views .*totals/,
  ],
  [
    'the node has no --postgres',
    async ({ cluster }, node) => node.stop().then(() => cluster.ready([cluster.launch(node.name, 0, [], SHOP_VIEWS)])),
    /topics (\w+, ){4}\w+ have .* holds up views .*totals/,
  ],
  [
    'one table has a problem',
    ({ shop }) => (shop.database.table('owners').problem = 'the role may not read owners'),
    /topic owners has .* holds up views .*mail-counts/,
  ],
])('the views behind a stopped intake are named in one problem beside its own, if %s', (_cause, stop, named) =>
  onSeededNodes(async (cluster) => {
    const scene = new Scene(cluster);
    const [node] = await scene.start({ nodes: 1 });
    await stop(scene, node);
    await pause(NAMED_WITHIN_MS);
    const problems = (await problemsOf(node)).filter((each) => !each.startsWith('postgres-missing: '));
    expect(problems.toSorted()).toEqual([expect.stringMatching(/^intake-stopped: /), expect.stringMatching(named)]);
    expect(problems).toContainEqual(expect.stringContaining(`so default reads fail: ${STOPPED}`));
  })(),
);

test(
  'a topic that follows Kafka is named while its records do not come',
  onSeededNodes(async (cluster) => {
    const site = new Site(cluster, 1);
    const [node] = await site.start();
    const [partition] = site.partitions;
    const listeners = [...partition.listeners];
    partition.listeners.clear();
    site.click();
    await expectNamed(
      node,
      expect.stringContaining(
        behind('topic clicks has', 'topic clicks is N offsets behind Kafka. This also holds up views '),
      ),
    );
    for (const listener of listeners) partition.listeners.add(listener);
    partition.changed();
    await expectCleared(node, 'counts/entries');
  }),
);

test(
  'the check of failing reads fails if the status names only other views',
  onSeededNodes(async () => {
    const problems = [
      { code: 'view-lag', detail: 'view last-orders has been behind' },
    ] as unknown as Cluster['problems'];
    const failures = new ReadFailures(async () => problems);
    const fail = async (view: string, times: number): Promise<void> => {
      for (let left = times; left > 0; left--)
        await failures.failed(view, performance.now(), 'timeout').then(() => pause(9_000));
    };
    await fail('last-orders', 7);
    expect(failures.explained).toBe(3);
    await fail('orders', 5);
    await expect(fail('orders', 1)).rejects.toThrow('default reads of orders have failed for 45');
  }),
);
