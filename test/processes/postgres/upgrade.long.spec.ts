import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { hasPostgres, startPostgres } from '../../support/postgres-server.js';
import { separateMachines } from '../../support/separate-machines.js';
import { ready, upgrade } from '../rolling-upgrade.js';
import { BANK_SQL, bankViewsFile, expectEventsOf, expectRowsOf, gapsOf, moveIn, untilFollowing } from './bank.js';

const RELEASE = process.env['TIDELINE_TEST_RELEASE_040'];
if (RELEASE === undefined) process.stderr.write('skipped: the upgrade to an intake needs TIDELINE_TEST_RELEASE_040\n');

(RELEASE !== undefined && hasPostgres('the upgrade to an intake') ? test : test.skip)(
  'nodes of 0.4.0 that get --postgres with their upgrade leave the database alone until the last one has it',
  async () => {
    const server = await startPostgres();
    const machines = await separateMachines();
    cleanups.push(() => machines.close().then(() => server.stop()));
    await server.sql(BANK_SQL);
    machines.dist = join(RELEASE!, 'dist/image');
    const nodes = [0, 1, 2].map((i) => machines.start(`node-${i}`, i, '--join', machines.list(0, 1, 2)));
    await ready(...nodes);

    const added = ['--views', bankViewsFile(), '--postgres', server.url];
    await upgrade(nodes, async (node) => {
      expect(await server.sql('SELECT slot_name FROM pg_replication_slots')).toEqual([]);
      Object.assign(node, { args: [...node.args, ...added] });
    });

    const [{ basePort: port }] = nodes;
    await untilFollowing(port);
    await moveIn(server, 1, 50);
    for (const { basePort } of nodes) await expectRowsOf(server, basePort);
    await expectEventsOf(server, port);
    expect(await gapsOf(port)).toEqual([]);
  },
);
