import { expect, test } from '@jest/globals';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { runTideline } from '../../support/command-line.js';
import { hasPostgres, startPostgres } from '../../support/postgres-server.js';
import { startRealCluster } from '../../support/real-cluster.js';
import { BANK_SQL, bankViewsFile, expectEventsOf, expectRowsOf, gapsOf, moveIn, untilFollowing } from './bank.js';

(hasPostgres('the intake of separate programs') ? test : test.skip)(
  'another materializer takes the intake over from a killed one, and a separate gateway can remove it',
  async () => {
    const server = await startPostgres();
    await server.sql(BANK_SQL);
    const given = { views: bankViewsFile(), postgres: server.url };
    const cluster = await startRealCluster({ nodes: 1, split: true, given });
    cleanups.push(() => cluster.stop().then(() => server.stop()));
    const [{ basePort: port, nativeAddress }] = cluster.launcher.gateways;
    await untilFollowing(port);
    await moveIn(server, 1, 50);
    await expectRowsOf(server, port);

    const materializers = cluster.launcher.processes.filter(({ app }) => app === 'materializer');
    const runs = async ({ url }: { url: string }) =>
      /^tideline_intake_lag/m.test(await (await fetch(`${url}/metrics`)).text());
    const runner = materializers[(await Promise.all(materializers.map(runs))).indexOf(true)];
    await runner.stop('SIGKILL');
    await moveIn(server, 1, 100);
    await expectRowsOf(server, port);
    await expectEventsOf(server, port);
    expect(await gapsOf(port)).toEqual([]);

    expect(await runTideline(['--address', nativeAddress, 'intake', 'remove', '--yes'])).toMatchObject({ code: 0 });
    expect(await server.sql('SELECT slot_name FROM pg_replication_slots')).toEqual([]);
  },
);
