import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, expect, jest, test } from '@jest/globals';
import type { Cluster, DeadLetterPage, StopVerdict, Topic, TopicList, ViewList } from '#api';
import { TidelineClient } from '#client';
import { RoutingCommandLog } from '#command-log';
import { INTAKE_TOPIC } from '#kernel';
import { ReadPath } from '../../../apps/gateway/src/service/reads/read-path.js';
import { untilTrue } from '../../support/until-true.js';
import { ask, call } from './rest-calls.js';
import { onSeededNodes, type SeededCluster } from './seeded-cluster.js';
import type { SeededNode } from './seeded-node.js';

const POSTGRES = '--postgres=postgres://memory/shop';
const VIEWS = `
  import { z } from 'zod';
  import { fold, sum, table, topic } from 'tideline/views';
  const value = z.object({ cents: z.number() });
  export const orders = topic('orders', { value, postgres: { table: 'orders' } });
  export const refunds = topic('refunds', { value, postgres: { table: 'refunds' } });
  export const mails = topic('mails', { events: { sent: z.string() }, postgres: { outbox: 'outbox' } });
  export const notes = topic('notes', { value: z.number() });
  export const revenue = table(orders).aggregate({ cents: sum(({ cents }) => cents) }).view({ name: 'revenue', version: 1 });
  export const last = fold(mails, { name: 'last', version: 1, initial: '', on: { sent: (_, to) => { if (to === 'bad') throw new Error(to); return to; } } });`;

afterEach(() => void jest.restoreAllMocks());

/** Asks four times a second, since the status changes only with the beats. */
const until = (what: string, holds: () => Promise<boolean>): Promise<unknown> =>
  untilTrue(what, () => sleep(250).then(holds));

const begin = async (cluster: SeededCluster, { nodes: count = 1, rows = 1, args = [POSTGRES], views = '' } = {}) => {
  const { database } = cluster.simulation;
  for (const name of ['orders', 'refunds', 'outbox']) database.createTable(name);
  database.commit((tx) => {
    for (let row = 0; row < rows; row++) tx.put('orders', `o${row}`, { cents: 5 });
  });
  const nodes = await cluster.start({ nodes: count, args, views: VIEWS + views });
  const [first] = nodes;
  const status = (node = first): Promise<Cluster> => call<Cluster>(node, '/v1/cluster');
  return {
    database,
    nodes,
    first,
    status,
    client: await TidelineClient.connect({ addresses: [first.nativeAddress] }),
    codes: async (): Promise<string[]> => (await status()).problems.map(({ code }) => code).toSorted(),
    run: async (line: string): Promise<string> => {
      const { code, stdout, stderr } = await cluster.tideline(first, ...line.split(' '));
      return code === 0 ? stdout : `failed: ${stderr}`;
    },
    untilFollowing: (node = first): Promise<unknown> =>
      until('all topics to follow', async () => {
        const [intake] = (await status(node)).intakes ?? [];
        const isRunning = nodes[(intake?.node ?? 1) - 1].running && intake?.retainedBytes !== null;
        return isRunning && intake?.topics.filter(({ state }) => state === 'following').length === 3;
      }),
  };
};

const revenueOf = async (node: SeededNode): Promise<unknown> =>
  (await call<{ entries: { value: unknown }[] }>(node, '/v1/views/revenue/entries?values=true')).entries[0].value;

const metricsOf = async (node: SeededNode): Promise<string[]> =>
  (await ask(node, '/metrics')).text
    .replace(/,node=.*}/g, '}')
    .split('\n')
    .filter((line) => line.startsWith('tideline_intake_'));

test(
  'the status, the commands and the metrics show a copy, and then the source on whichever node runs the intake',
  onSeededNodes(async (cluster) => {
    Object.assign(cluster.simulation.database, { rowsPerFetch: 1, latencyMsMax: 40 });
    const { nodes, first, status, run, untilFollowing } = await begin(cluster, { nodes: 3, rows: 150 });
    await until('a copy', async () => ((await call<Topic>(first, '/v1/topics/orders')).followed?.rowsCopied ?? 0) > 0);
    const progress = 'copying, \\d+ of about 150 rows \\(\\d+ %\\)';
    expect(await run('intake list')).toMatch(new RegExp(`orders +table +orders +${progress}`));
    expect(await run('cluster status')).toMatch(new RegExp(`topic orders: ${progress}`));
    expect(await run('topic describe orders')).toMatch(
      new RegExp(`follows +postgres\ntable +orders\nstate +${progress}`),
    );
    const runner = nodes[(await status()).intakes![0].node - 1];
    expect(await metricsOf(runner)).toContain('tideline_intake_rows_estimated{topic="orders"} 150');

    await untilFollowing();
    expect(await run('cluster status')).toMatch(
      /intake of postgres .*: following on node \d · lag .* s, .*B · retains .*B\n/,
    );
    const other = nodes.find((node) => node !== runner)!;
    expect(await metricsOf(other)).toEqual([]);
    expect((await metricsOf(runner)).map((line) => line.replace(/(bytes|seconds)(\S+) .*/, '$1$2')).toSorted()).toEqual(
      [
        'tideline_intake_lag_bytes{source="postgres"}',
        'tideline_intake_lag_seconds{source="postgres"}',
        'tideline_intake_retained_bytes{source="postgres"}',
        ...['mails', 'orders', 'refunds'].map((topic) => `tideline_intake_topic_up{topic="${topic}"} 1`),
        'tideline_intake_up{source="postgres"} 1',
      ],
    );
    for (const path of ['/v1/topics', '/v1/views', '/v1/cluster'])
      expect((await ask(first, path)).text).not.toContain(INTAKE_TOPIC);
    expect((await ask(first, `/v1/topics/${INTAKE_TOPIC}/records`)).status).toBe(404);

    await runner.stop('SIGKILL');
    await untilFollowing(other);
    expect((await status(other)).intakes).toHaveLength(1);
  }),
);

test(
  'the status prints why a table has stopped before it warns of the views that wait for that table',
  onSeededNodes(async (cluster) => {
    const views = `export const refunded = table(refunds).join(table(orders), () => 'o0', (refund) => refund).view({ name: 'refunded', version: 1 });`;
    const { database, codes, run, untilFollowing } = await begin(cluster, { nodes: 3, views });
    await untilFollowing();
    database.table('orders').problem = 'table orders has no column cents';
    await until('the stop', async () => (await codes()).includes('intake-stopped'));
    database.commit((tx) => [tx.put('orders', 'o1', { cents: 5 }), tx.put('refunds', 'r1', { cents: 5 })]);
    await until('the held view', async () => (await codes()).includes('view-held'));
    expect(await run('cluster status')).toMatch(/^node \d: .*has no column cents[^]*^warning: .*view refunded keeps/m);
  }),
);

test(
  "an intake's problems leave the nodes ready and free to stop, and a slot without a limit is a warning",
  onSeededNodes(async (cluster) => {
    const { database, nodes, status, codes, run, untilFollowing } = await begin(cluster, { nodes: 3 });
    await untilFollowing();
    database.warnings = [{ code: 'slot-unbounded', detail: 'set a limit' }];
    await until('the warning', async () => (await codes()).includes('slot-unbounded'));
    expect((await status()).problems).toEqual([
      { code: 'slot-unbounded', detail: expect.any(String), isWarning: true, help: '/troubleshooting#slot-unbounded' },
    ]);
    expect(await run('cluster status')).toMatch(/no problems, 1 warning\n[^]*warning: node \d: set a limit/);
    const [{ help }] = JSON.parse(await run('cluster status --json')).problems;
    expect(await run('cluster status')).toContain(`set a limit\nhelp: ${help}`);
    expect(await (await fetch(help)).text()).toContain(`<h3 id="${new URL(help).hash.slice(1)}">slot-unbounded<`);
    database.isDown = true;
    database.loseSlot();
    await until('the stop', async () => (await codes()).includes('intake-stopped'));
    await sleep(15_000);
    for (const node of nodes) {
      expect(await node.isReady()).toBe(true);
      expect(await call<StopVerdict>(node, '/v1/cluster/members/self/may-stop')).toMatchObject({ mayStop: true });
    }
    await nodes[1].stop();
    const restarted = cluster.launch('node-2', 1, [cluster.join(0, 1, 2), POSTGRES], VIEWS);
    await cluster.ready([restarted]);

    database.isDown = false;
    await until('the gap', async () => (await run('intake list')).includes('following, with a gap'));
    expect(await run('intake accept-gap notes')).toContain('follows no source');
    expect(await run('intake accept-gap mails')).toBe('the gap of topic mails is accepted\n');
    expect(await run('intake accept-gap mails')).toBe('topic mails has no gap\n');
    await until('the end of the gap', async () => !(await codes()).includes('intake-gap'));
  }),
);

test(
  'a removed topic keeps its entries and takes writes, and the last one takes the slot along',
  onSeededNodes(async (cluster) => {
    const { database, first, client, run, untilFollowing } = await begin(cluster, { nodes: 3 });
    await untilFollowing();
    const write = (): Promise<unknown> => client.set('orders', 'own', '{"cents":1}');
    await expect(write()).rejects.toMatchObject({ code: 'method-not-allowed', outcome: 'rejected' });
    expect(await run('topic alter orders --partitions 2 --yes')).toContain('it follows PostgreSQL');
    expect(await run('intake remove orders')).toContain('say --yes');
    expect(await run('intake remove absent --yes')).toMatch(/^failed: .*absent/);
    expect(await run('intake remove orders --yes')).toBe('ordinary topics from now on: orders\n');
    await write();
    database.commit((tx) => tx.put('orders', 'late', { cents: 100 }));
    database.commit((tx) => tx.put('refunds', 'r', { cents: 2 }));
    expect(await call(first, '/v1/views/refunds/entries/r')).toEqual({ cents: 2 });
    expect(await revenueOf(first)).toEqual({ cents: 6 });
    expect(database.slot).not.toBeNull();
    expect(await run('intake remove --yes')).toMatch(/from now on: (mails, refunds|refunds, mails)\n/);
    await sleep(5000);
    expect(database.slot).toBeNull();
    expect((await call<TopicList>(first, '/v1/topics')).topics.filter(({ intake }) => intake)).toEqual([]);
    expect(await run('intake list')).toMatch(/^\(none\)\n/);
    expect(await run('intake remove --yes')).toBe('no topic was bound\n');
  }),
);

test(
  'the keys of events and of deleted rows are erased, and dead letters are replayed and discarded',
  onSeededNodes(async (cluster) => {
    const { database, first, client, run, untilFollowing } = await begin(cluster, { rows: 2 });
    await untilFollowing();
    database.commit((tx) => {
      tx.insertEvent('outbox', { key: 'ann', type: 'sent', value: 'a@example.com' });
      tx.insertEvent('outbox', { key: 'bob', type: 'sent', value: 'bad' });
    });
    expect(await client.get('last', 'ann')).not.toBeNull();
    expect(await run('erase ann mails --yes')).not.toContain('failed');
    expect(await client.get('last', 'ann')).toBeNull();
    const letters = async (): Promise<number> =>
      (await call<DeadLetterPage>(first, '/v1/views/last/dead-letters')).events.length;
    await call(first, '/v1/views/last/dead-letters/replay', { method: 'POST' });
    expect(await letters()).toBe(1);
    await call(first, '/v1/views/last/dead-letters/discard', { method: 'POST' });
    expect(await letters()).toBe(0);

    const before = await client.extent('orders', 0);
    expect(await run('erase o0 orders --yes')).toContain('delete the row first');
    expect(
      (await call<{ records: unknown[] }>(first, `/v1/topics/orders/records?raw=true&from=${before.lastOffset + 1}`))
        .records,
    ).toEqual([]);
    database.commit((tx) => tx.delete('orders', 'o0'));
    expect(await run('erase o0 orders --yes')).not.toMatch(/failed|had no entry/);
    expect((await call<{ versions: unknown[] }>(first, '/v1/views/orders/entries/o0/history')).versions).toHaveLength(
      1,
    );

    // The row arrives between the gateway's read and its erasure.
    const { get } = ReadPath.prototype;
    jest.spyOn(ReadPath.prototype, 'get').mockImplementationOnce(async function (this: ReadPath, ...args) {
      const absent = await get.apply(this, args);
      database.commit((tx) => tx.put('orders', 'o0', { cents: 7 }));
      await get.apply(this, args);
      return absent;
    });
    expect(await run('erase o0 orders --yes')).toContain('delete the row first');
    expect(await call(first, '/v1/views/orders/entries/o0')).toEqual({ cents: 7 });
    expect(await revenueOf(first)).toEqual({ cents: 12 });
  }),
);

test(
  "a transaction reads followed topics, and never commits on a part of one of the database's",
  onSeededNodes(async (cluster) => {
    const { database, first, client, untilFollowing } = await begin(cluster);
    await untilFollowing();
    const { offset } = (await client.get('orders', 'o0'))!;
    const { append } = RoutingCommandLog.prototype;
    jest.spyOn(RoutingCommandLog.prototype, 'append').mockImplementation(async function (
      this: RoutingCommandLog,
      ...args
    ) {
      if (args[0].topic === 'orders') await sleep(500);
      return append.apply(this, args);
    });
    database.commit((tx) => {
      tx.put('orders', 'o0', { cents: 0 });
      tx.put('refunds', 'o0', { cents: 5 });
    });
    const commit = (orderOffset: number, topic = 'notes') =>
      ask(first, '/v1/transactions', {
        body: {
          conditions: [{ topic: 'orders', key: 'o0', ifMatch: `"${orderOffset}"` }],
          commands: [{ topic, key: 'n', value: 1 }],
        },
      });
    await untilTrue(
      'the refund',
      async () => (await ask(first, '/v1/views/refunds/entries/o0?consistency=stale')).status === 200,
    );
    expect((await commit(offset)).json.code).toBe('condition-failed');
    const now = (await client.get('orders', 'o0'))!.offset;
    expect((await commit(now, 'refunds')).json.code).toBe('method-not-allowed');
    expect((await commit(now)).status).toBe(200);

    database.isDown = true;
    database.breakSessions();
    expect((await commit(now)).json).toMatchObject({ code: 'not-ready', outcome: 'rejected' });
  }),
);

test(
  'views that would write a bound topic which is no longer declared are rejected',
  onSeededNodes(async (cluster) => {
    const { first, untilFollowing } = await begin(cluster);
    await untilFollowing();
    await first.stop();
    const writers = `
      import { events, table } from 'tideline/views';
      export const sent = events('notes').to('mails', { name: 'sent', version: 1 });
      export const copy = table('notes').view({ name: 'copy', version: 1, publishTo: 'orders' });`;
    const node = cluster.launch('node-1', 0, [POSTGRES], writers);
    await cluster.ready([node]);
    const { views } = await call<ViewList>(node, '/v1/views');
    expect(views.flatMap(({ rejection }) => rejection || []).toSorted()).toEqual([
      'its target mails follows PostgreSQL and takes no writes',
      'publishTo names orders, which follows PostgreSQL and takes no writes',
    ]);
  }),
);

test(
  'without --postgres, the same topics are ordinary ones, and their views run',
  onSeededNodes(async (cluster) => {
    const { first, client, status, run } = await begin(cluster, { args: [] });
    await client.set('orders', 'o', '{"cents":3}');
    expect(await revenueOf(first)).toEqual({ cents: 3 });
    expect(await status()).toMatchObject({ problems: [{ code: 'postgres-missing', isWarning: true }] });
    expect([await run('intake list'), await run('intake remove --yes')]).toEqual(['(none)\n', 'no topic was bound\n']);
  }),
);

test(
  'a user who may read only a derived view learns nothing of the table behind it',
  onSeededNodes(async (cluster) => {
    const { database, first, codes, untilFollowing } = await begin(cluster);
    await untilFollowing();
    database.table('orders').problem = 'the table shop.secret has no key';
    await until('the stop', async () => (await codes()).includes('intake-stopped'));
    const { token: root } = await call<{ token: string }>(first, '/v1/users', {
      body: { name: 'root', allow: ['admin'], token: true },
    });
    const ada = { name: 'ada', allow: ['read revenue', 'read,write notes'], token: true };
    const { token } = await call<{ token: string }>(first, '/v1/users', { body: ada, token: root });
    expect((await ask(first, '/v1/views/revenue/entries', { token: root })).text).toContain('shop.secret');
    expect((await ask(first, '/v1/views/revenue/entries', { token })).text).toContain('only for readers of orders');
    for (const path of [
      '/v1/views/revenue/entries',
      '/v1/views',
      '/v1/topics',
      '/v1/topics/orders',
      '/v1/cluster',
      '/metrics',
      '/readyz?verbose',
    ])
      expect((await ask(first, path, { token })).text).not.toMatch(/shop\.secret|outbox|refunds/);
  }),
);
