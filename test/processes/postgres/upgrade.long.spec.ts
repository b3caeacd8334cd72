import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { TIDELINE } from '../../support/command-line.js';
import { hasPostgres, startPostgres } from '../../support/postgres-server.js';
import { separateMachines } from '../../support/separate-machines.js';
import { startNodeProcess } from '../../support/test-process.js';
import { argsOf } from '../backup/shop.js';
import { ready, upgrade } from '../rolling-upgrade.js';
import {
  BANK_SQL,
  bankViewsFile,
  expectEventsOf,
  expectRowsOf,
  gapsOf,
  moveIn,
  projectFolder,
  untilFollowing,
} from './bank.js';

const RELEASE = process.env['TIDELINE_TEST_RELEASE_040'];

(RELEASE !== undefined && hasPostgres('the upgrade to an intake') ? test : test.skip)(
  '[versions] nodes of 0.4.0 (built in TIDELINE_TEST_RELEASE_040) that get --postgres with their upgrade leave the database alone until the last one has it',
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

for (const [tag, version, variable] of [
  ['', '0.6.0', 'TIDELINE_TEST_RELEASE_060'],
  ['[versions] ', '0.5.0', 'TIDELINE_TEST_RELEASE_050'],
]) {
  const folder = process.env[variable];
  (folder !== undefined && hasPostgres('the upgrade of an intake') ? test : test.skip)(
    `${tag}a node goes on where ${version} (built in ${variable}) has stopped following, without a copy or a gap`,
    async () => {
      const server = await startPostgres({ settings: { log_replication_commands: 'on' } });
      cleanups.push(() => server.stop());
      const partitions =
        server.majorVersion >= 15 ? 'PARTITION BY RANGE (id); CREATE TABLE rest PARTITION OF bills DEFAULT' : '';
      await server.sql(
        `${BANK_SQL}; CREATE TYPE state AS ENUM ('open'); CREATE TABLE bills (id int PRIMARY KEY, states state[]) ${partitions}`,
      );
      const views = bankViewsFile(
        "export const bills = topic('bills', { value: z.object({ states: z.any() }), postgres: { table: 'bills' } });",
      );
      const args = ['start', ...argsOf({ views, postgres: server.url, 'data-dir': join(projectFolder(), 'data') })];
      for (const program of [join(folder!, 'apps/cli/bin/tideline.cjs'), TIDELINE]) {
        const node = await startNodeProcess([program, ...args]);
        cleanups.push(() => node.stop());
        await untilFollowing(node.basePort);
        await moveIn(server, 1, 50);
        await expectRowsOf(server, node.basePort);
        await expectEventsOf(server, node.basePort);
        expect(await gapsOf(node.basePort)).toEqual([]);
        await node.stop();
        await moveIn(server, 1, 50);
      }
      expect(server.process.output.match(/command: CREATE_REPLICATION_SLOT "tideline_copy_/g)).toHaveLength(2);
    },
  );
}
