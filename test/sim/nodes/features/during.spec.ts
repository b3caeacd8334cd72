import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import type { Cluster } from '#api';
import { untilTrue } from '../../../support/until-true.js';
import { logOf } from '../intake/final-checks.js';
import { Scene } from '../intake/scene.js';
import { POSTGRES } from '../intake/shop.js';
import { call } from '../rest-calls.js';
import { onSeededNodes } from '../seeded-cluster.js';
import { startOneNode } from './one-node.js';

const MONTH_MS = 30 * 86_400_000;
const viewsOf = (options: string) => `
  import { z } from 'zod';
  import { count, table, topic } from 'tideline/views';
  export const invoices = topic('invoices', { value: z.object({ due: z.number(), isPaid: z.boolean() }), partitions: 2, ${options} });
  export const reminders = topic('reminders', { value: z.any(), partitions: 1 });
  const late = table(invoices).filter(({ isPaid }) => !isPaid).during(({ due }) => ({ from: due, until: due + ${MONTH_MS} }));
  export const overdue = late.view({ name: 'overdue', version: 1, publishTo: 'reminders' });
  export const total = late.aggregate({ n: count() }).view({ name: 'total', version: 1 });`;

test(
  'rows enter by the clock alone: exactly for a default read, and soon for live, a watch and publishTo; they leave during a long stop',
  onSeededNodes(async (cluster) => {
    const { node, client } = await startOneNode(cluster, { views: viewsOf('') });
    const total = async () => (await client.view<{ n: number }>('total').get('all'))?.n ?? 0;
    const published = async () =>
      (await logOf(client, 'reminders', 1)).map(({ key, value }) => `${String(key)} ${value === null ? 'out' : 'in'}`);
    const start = Date.now();
    await client.view('invoices').set('a', { due: start + 3000, isPaid: false });
    await client.view('invoices').set('b', { due: start + 6000, isPaid: false });
    await pause(start + 2900 - Date.now());
    expect(await total()).toBe(0);
    await pause(start + 3010 - Date.now());
    expect(await total()).toBe(1);

    const seen = { live: [] as number[], watch: [] as string[] };
    const live = client.live(total).subscribe((n) => seen.live.push(n));
    const watch = client
      .view('overdue')
      .watch()
      .subscribe((event) => seen.watch.push(event.type === 'put' ? String(event.entry.key) : event.type));
    await pause(start + 7200 - Date.now());
    expect(seen).toEqual({ live: [1, 2], watch: ['a', 'live', 'b'] });
    expect(await published()).toEqual(['a in', 'b in']);

    for (const each of [live, watch]) each.unsubscribe();
    await node.stop();
    node.clockAheadMs = MONTH_MS;
    node.start();
    await cluster.ready();
    expect(await total()).toBe(0);
    await untilTrue('the deletions', async () => (await published()).length === 4);
    expect((await published()).slice(2).sort()).toEqual(['a out', 'b out']);
  }),
);

test(
  'neither publishTo nor a bounded read reports an invoice as overdue that was paid in time while the node could not reach PostgreSQL',
  onSeededNodes(async (cluster) => {
    const scene = new Scene(cluster);
    const { database } = scene.shop;
    const due = Date.now() + 8000;
    database.createTable('invoices');
    database.commit((each) => ['paid', 'open'].forEach((key) => each.put('invoices', key, { due, isPaid: false })));
    await cluster.start({ nodes: 1, args: [POSTGRES], views: viewsOf("postgres: { table: 'invoices' }") });
    const client = await scene.connect();
    expect(await client.view('overdue').get('open')).toBeNull();
    database.isDown = true;
    database.breakSessions();
    database.commit((each) => each.put('invoices', 'paid', { due, isPaid: true }));
    const bounded = { consistency: 'bounded', maxLagMs: 4000, timeoutMs: 200 } as const;
    expect(await client.view('overdue').get('paid', bounded)).toBeNull();
    await pause(due + 3000 - Date.now());
    await expect(client.view('overdue').get('paid', bounded)).rejects.toMatchObject({ name: 'TidelineError' });
    database.isDown = false;
    await untilTrue('a reminder', async () => (await client.view('reminders').get('open')) !== null);
    expect((await logOf(client, 'reminders', 1)).map(({ key }) => String(key))).toEqual(['open']);
  }),
);

test(
  'a node of another region lets rows enter by the log time of their home, although its own clock is a week ahead',
  onSeededNodes(async (cluster) => {
    const views = viewsOf('');
    const { client } = await startOneNode(cluster, { views, args: ['--region=eu'] });
    const au = cluster.launch('far', 1, ['--region=au', cluster.join(0)], views);
    await cluster.ready();
    await untilTrue('the views in au', async () => {
      const { topics } = await call<Cluster>(au, '/v1/cluster');
      return topics.find(({ name }) => name === 'invoices')!.partitions.every(({ hosts }) => hosts.includes(2));
    });
    const total = (consistency: string) => call(au, `/v1/views/total/entries/all?consistency=${consistency}`);
    const start = Date.now();
    for (const [key, afterMs] of Object.entries({ a: 0, b: 5000, c: 10_000 }))
      await client.view('invoices').set(key, { due: start + afterMs, isPaid: false });
    au.clockAheadMs = MONTH_MS / 4;
    await pause(start + 4000 - Date.now());
    expect([await total('linearizable'), await total('stale')]).toEqual([{ n: 1 }, { n: 1 }]);
    await pause(start + 5010 - Date.now());
    expect(await total('linearizable')).toEqual({ n: 2 });
    await pause(start + 12_000 - Date.now());
    expect(await total('stale')).toEqual({ n: 3 });
    expect((await logOf(client, 'reminders', 1)).map(({ key }) => String(key))).toEqual(['a', 'b', 'c']);
  }),
);
