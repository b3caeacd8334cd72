import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { partitionOf } from '#kernel';
import { CLEAR } from '#wire';
import { untilTrue } from '../../../support/until-true.js';
import { expectNoFailure, simulate } from '../../simulate.js';
import { call } from '../rest-calls.js';
import { onSeededNodes } from '../seeded-cluster.js';
import { FilledTable, POSTGRES, TABLE, viewsWith } from './filled-table.js';
import { OUTLET_MUTANTS } from './mutants.js';

/** With SIM_SEEDS set, the suite runs that many seeds and all mutants. */
const SEEDS = Number(process.env['SIM_SEEDS'] ?? 0);

test('a table equals its topic through faults of the nodes and of the table', async () =>
  expectNoFailure(await simulate('--outlet', '--seeds', String(Math.max(SEEDS, 1)))));

if (SEEDS > 0)
  test.each(Object.keys(OUTLET_MUTANTS))('the mutant %s is found within 30 seeds', async (mutant) => {
    const { output } = await simulate('--outlet', '--seeds', '30', '--mutant', mutant);
    expect(output).toMatch(/^again: npm run sim -- --outlet --seed /m);
  });

const recordsOf = (count: number, n: number, prefix = 'k') =>
  Array.from({ length: count }, (_, i) => ({ key: `${prefix}${i}`, value: `{"n":${n}}` }));

test(
  'the table has what the view has after a rejected write, a command, expiry, erasure, eviction and a clear',
  onSeededNodes(async (cluster) => {
    const table = new FilledTable(cluster);
    const [node] = await table.start({ views: viewsWith("check: 'client', view: { maxEntries: 6 }") });
    const { client } = table;
    const expectRows = async (rows: object): Promise<void> => {
      await pause(3000);
      expect(table.rows).toEqual(rows);
    };
    await client.append('counts', recordsOf(3, 1));
    await expect(client.set('counts', 'k0', '{"n":9}', { ifAbsent: true })).rejects.toThrow();
    await call(node, '/v1/views/counts/entries/k2/commands', { body: { op: 'json.numincrby', args: ['/n', '4'] } });
    await client.set('counts', 'brief', '{"n":1}', { ttlMs: 4000 });
    await expectRows({ k0: 1, k1: 1, k2: 5, brief: 1 });
    await call(node, '/v1/topics/counts/erase', { body: { key: 'k1' } });
    await expectRows({ k0: 1, k2: 5 });
    await client.append('counts', recordsOf(10, 1, 'more'));
    await table.untilEqual();
    expect(Object.keys(table.rows)).toHaveLength(6);
    await client.append('counts', [{ key: null, op: { name: CLEAR, args: [] } }]);
    await expectRows({});
  }),
);

test(
  'a restart and a takeover write only what has changed',
  onSeededNodes(async (cluster) => {
    const { work } = cluster.simulation.tables;
    const table = new FilledTable(cluster);
    await table.start({ nodes: 3, views: viewsWith('partitions: 1') });
    await table.client.append('counts', recordsOf(300, 1));
    await table.untilEqual();
    await pause(3000);
    const before = { ...work };
    await cluster.stop();
    await table.start({ nodes: 3, views: viewsWith('partitions: 1') });
    await pause(3000);
    await table.holders[0].stop('SIGKILL');
    await table.client.append('counts', recordsOf(2, 2));
    await table.untilEqual();
    expect(work).toEqual({ pages: before.pages, changes: before.changes + 2 });
  }),
);

test(
  'more changes than a partition keeps while the table is slow end in a refill',
  onSeededNodes(async (cluster) => {
    const { tables } = cluster.simulation;
    const table = new FilledTable(cluster);
    await table.start({ views: viewsWith('partitions: 8') });
    await table.client.append('counts', recordsOf(3, 1));
    await table.untilEqual();
    const { pages } = tables.work;
    tables.latencyMs = () => 60_000;
    await pause(2000);
    tables.latencyMs = () => 1;
    await table.client.del('counts', 'k0');
    const partitionOfKey = (key: string): number => partitionOf(Buffer.from(key), 8);
    const burst = recordsOf(5000, 1, 'x'.repeat(4000)).filter(
      ({ key }) => partitionOfKey(key) === partitionOfKey('k0'),
    );
    for (const record of burst) void table.client.append('counts', [{ ...record, ttlMs: 1 }]);
    await table.client.flush();
    await table.client.set('counts', 'k1', '{"n":2}');
    await table.untilEqual();
    expect([table.rows, tables.work.pages > pages]).toEqual([{ k1: 2, k2: 1 }, true]);
  }),
);

test(
  'an old entry is upgraded, and one that gives no row stops the outlet, which names its key',
  onSeededNodes(async (cluster) => {
    const table = new FilledTable(cluster);
    await table.start({ args: ['--topics=counts:1'], views: '' });
    await table.client.append('counts', [
      { key: 'old', value: '{"count":7}' },
      { key: 'secret', value: 'no JSON' },
    ]);
    await cluster.stop();
    const views = viewsWith('upgrade: (stored) => ({ n: stored.n ?? stored.count })');
    await table.start({ args: [], views });
    await pause(3000);
    expect([cluster.simulation.tables.byName.size, (await table.status()).outlets]).toEqual([0, undefined]);
    await cluster.stop();
    const [node] = await table.start({ views });
    await pause(6000);
    expect((await cluster.tideline(node, 'cluster', 'status')).stdout).toMatch(
      /^outlet of topic counts into postgres counts: stopped · lag [1-9] s$[^]*topic counts does not reach counts: .*key "secret"/m,
    );
    expect(node.process!.output.stderr.match(/does not reach/g)).toHaveLength(1);
    await table.client.set('counts', 'secret', '{"n":1}');
    await untilTrue('both rows', async () => Object.keys(table.rows).length === 2);
    expect(table.rows).toEqual({ old: 7, secret: 1 });
  }),
);

test(
  'a release with another field, a node without --postgres and a topic that is created again all end in the right rows',
  onSeededNodes(async (cluster) => {
    const { tables } = cluster.simulation;
    const table = new FilledTable(cluster);
    const nodes = await table.start({ nodes: 3 });
    tables.onChange = () => undefined;
    await table.client.append('counts', recordsOf(8, 1));
    const views = viewsWith(undefined, "n: z.int(), unit: z.string().default('cm')");
    for (const [place, node] of nodes.entries()) {
      await node.stop();
      cluster.launch(node.name, place, [cluster.join(0, 1, 2), ...(place === 0 ? [] : [POSTGRES])], views);
      await cluster.ready([node]);
      await table.client.append('counts', recordsOf(2, place + 2));
      await table.untilEqual();
    }
    await untilTrue('the new field', async () =>
      [...tables.table(TABLE).rows.values()].every(([, unit]) => unit === 'cm'),
    );
    await table.client.deleteTopic('counts');
    await table.client.createTopic('counts');
    await table.client.set('counts', 'new', '{"n":1}');
    await table.untilEqual();
    expect(table.rows).toEqual({ new: 1 });
  }),
);

test(
  'a late write of a partition that no longer exists changes no row',
  onSeededNodes(async (cluster) => {
    const { tables } = cluster.simulation;
    const table = new FilledTable(cluster);
    const [node] = await table.start();
    await table.client.append('counts', recordsOf(8, 1));
    await table.untilEqual();
    tables.latencyMs = (changes) => (changes > 0 ? 20_000 : 1);
    const ofSecond = recordsOf(8, 2).filter(({ key }) => partitionOf(Buffer.from(key), 2) === 1);
    await table.client.append('counts', ofSecond);
    await pause(500);
    tables.latencyMs = () => 1;
    await table.client.deleteTopic('counts');
    await table.client.createTopic('counts', { partitions: 1 });
    await node.stop('SIGKILL');
    await table.start();
    await table.untilEqual();
    await pause(20_000);
    expect(table.rows).toEqual({});
  }),
);
