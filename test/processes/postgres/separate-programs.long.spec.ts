import { expect, test } from '@jest/globals';
import type { Cluster } from '#api';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { runTideline } from '../../support/command-line.js';
import { hasPostgres, startPostgres } from '../../support/postgres-server.js';
import { startRealCluster } from '../../support/real-cluster.js';
import { untilTrue } from '../../support/until-true.js';
import { BANK_SQL, bankViewsFile, expectEventsOf, expectRowsOf, gapsOf, moveIn, untilFollowing } from './bank.js';

const TAGS = `
export const tags = topic('tags', { value: z.object({}), postgres: { table: 'tags' }, onError: 'halt' });
export const tagged = table(tags).aggregate({ tags: count() }).view({ name: 'tagged', version: 1 });`;

(hasPostgres('the intake of separate programs') ? test : test.skip)(
  'another materializer takes the intake over from a killed one and keeps it, views stay halted for a row that it leaves out, and a separate gateway can remove it',
  async () => {
    const server = await startPostgres();
    await server.sql(`${BANK_SQL}; CREATE TABLE tags (name text PRIMARY KEY); INSERT INTO tags VALUES ('new')`);
    const given = { views: bankViewsFile(TAGS), postgres: server.url };
    const cluster = await startRealCluster({ nodes: 1, split: true, given });
    cleanups.push(() => cluster.stop().then(() => server.stop()));
    const [{ basePort: port, nativeAddress }] = cluster.launcher.gateways;
    await untilFollowing(port);
    await moveIn(server, 1, 50);
    await expectRowsOf(server, port);
    const textOf = async (view: string) =>
      (await fetch(`http://127.0.0.1:${port}/v1/views/${view}/entries/all`)).text();
    const expectHalts = async (): Promise<void> => {
      for (const view of ['tagged', 'tags']) expect(await textOf(view)).toMatch(/has halted: topic tags .* is empty/);
    };
    await untilTrue('the count of tags', async () => (await textOf('tagged')) === '{"tags":1}');
    await server.sql("INSERT INTO tags VALUES ('')");
    await expectHalts();

    const materializers = cluster.launcher.processes.filter(({ app }) => app === 'materializer');
    const runs = async ({ url }: { url: string }) =>
      /^tideline_intake_lag/m.test(await (await fetch(`${url}/metrics`)).text());
    const countUp = async (): Promise<number> => {
      const { nodes } = (await (await fetch(`http://127.0.0.1:${port}/v1/cluster`)).json()) as Cluster;
      return nodes.filter(({ state }) => state === 'up').length;
    };
    const runner = materializers[(await Promise.all(materializers.map(runs))).indexOf(true)];
    await runner.stop('SIGKILL');
    const refused = await fetch(`http://127.0.0.1:${port}/v1/views/tags/entries/new?timeoutMs=1000`);
    expect(await refused.text()).toMatch(/materializer \d+, which runs the intake, does not answer/);
    await moveIn(server, 1, 100);
    await expectRowsOf(server, port);
    await expectEventsOf(server, port);
    expect(await gapsOf(port)).toEqual([]);
    await expectHalts();

    runner.start();
    await cluster.launcher.ready(undefined, [runner]);
    await untilTrue('the return of the killed materializer', async () => (await countUp()) === 3);
    await moveIn(server, 1, 10);
    await expectRowsOf(server, port);
    expect(await Promise.all(materializers.map(runs))).toEqual(materializers.map((each) => each !== runner));

    expect(await runTideline(['--address', nativeAddress, 'intake', 'remove', '--yes'])).toMatchObject({ code: 0 });
    expect(await server.sql('SELECT slot_name FROM pg_replication_slots')).toEqual([]);
    await untilTrue('the end of the halt', async () => (await textOf('tagged')) === '{"tags":1}');

    // The intake moves when its runner counts as away. After a kill, that takes a lease of ten seconds.
    await materializers.find((each) => each !== runner)!.stop();
    await untilTrue(
      'a stopped materializer to be away before its lease ends',
      async () => (await countUp()) === 2,
      5_000,
    );
  },
);
