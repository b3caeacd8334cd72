import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { TidelineClient, json } from '#client';
import { untilTrue } from '../../../support/until-true.js';
import { onSeededNodes } from '../seeded-cluster.js';
import { POSTGRES } from './shop.js';

const VIEWS = `
  import { z } from 'zod';
  import { max, table, topic } from 'tideline/views';
  const value = z.object({ n: z.int() });
  export const orders = topic('orders', { value, partitions: 2, by: [['n']], postgres: { table: 'orders' } });
  export const lines = topic('lines', { value, partitions: 2, postgres: { table: 'lines' } });
  export const newest = table(lines).aggregate({ n: max(({ n }) => n) }).view({ name: 'newest', version: 1 });`;

test(
  'live pages over busy tables of PostgreSQL get a state of the database each second, and no other state beside a node that stands still',
  onSeededNodes(async (cluster) => {
    const { simulation } = cluster;
    const { database, network } = simulation;
    // A result takes a few dozen messages in sequence, so the promise of one each second is for nodes that are near each other.
    network.weather.delayMsMax = Math.min(network.weather.delayMsMax, 3);
    for (const name of ['orders', 'lines']) database.createTable(name);
    let last = 0;
    // The newest order has its line, and the one before it has none any more.
    const commit = () =>
      database.commit((each) => {
        const n = ++last;
        for (const name of ['orders', 'lines']) {
          each.put(name, `k${n}`, { n });
          each.delete(name, `k${n - 1}`);
        }
      });
    commit();
    const nodes = await cluster.start({ args: [POSTGRES], views: VIEWS });
    const client = await TidelineClient.connect({ addresses: nodes.map(({ nativeAddress }) => nativeAddress) });
    await client.set('default', 'after', json(0));
    const nOf = async (view: string, key: string) => (await client.view<{ n: number }>(view).get(key))?.n;
    const newestOrder = async () =>
      (await client.view<{ n: number }>('orders').find({ orderBy: 'n' })).entries.at(-1)!.value.n;
    await untilTrue('the first copy', async () => (await nOf('newest', 'all').catch(() => 0)) === 1);
    await untilTrue('the second copy', async () => (await nOf('orders', 'k1').catch(() => 0)) === 1);
    const pages: Record<string, () => Promise<unknown[]>> = {
      'a list and a derived view': async () => [await newestOrder(), await nOf('newest', 'all')],
      'a read that depends on another': () => newestOrder().then(async (n) => [n, await nOf('lines', `k${n}`)]),
      // A write of our own follows a commit, so a page that has that write has the commit too.
      'a topic of our own': async () => {
        const [n, after] = [await newestOrder(), (await client.view<number>('default').get('after'))!];
        return [n, Math.max(n, after)];
      },
    };
    const seen = Object.entries(pages).map(([name, page]) => {
      const own = { name, times: [performance.now()], wrong: [] as unknown[] };
      client.live(page).subscribe({
        next: (pair) => void (pair[0] === pair[1] ? own.times.push(performance.now()) : own.wrong.push(pair)),
        error: (error: unknown) => own.wrong.push(error),
      });
      return own;
    });
    const write = async (ms: number) => {
      for (const until = performance.now() + ms; performance.now() < until; await pause(4)) {
        commit();
        if (last % 40 === 0) client.set('default', 'after', json(last)).catch(() => undefined);
      }
    };
    await write(2_500);
    for (const { name, times } of seen) {
      const gaps = times.map((time, i) => (times[i + 1] ?? performance.now()) - time);
      expect([name, Math.max(...gaps) <= 1_000]).toEqual([name, true]);
    }
    simulation.pick(nodes).process!.pause(1_500);
    await write(2_000);
    const since = performance.now();
    await untilTrue('later results', async () => (commit(), seen.every(({ times }) => times.at(-1)! > since)));
    expect(seen.flatMap(({ wrong }) => wrong)).toEqual([]);
    await client.close();
  }),
);
