import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import pg from 'pg';
import type { LaunchedProcess } from '../../../apps/cli/src/cluster-launcher.js';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { hasPostgres, startPostgres, type PostgresServer } from '../../support/postgres-server.js';
import { startRealCluster } from '../../support/real-cluster.js';
import { TestProcess } from '../../support/test-process.js';
import { untilTrue } from '../../support/until-true.js';
import { ready, statusOf } from '../rolling-upgrade.js';
import { ACCOUNTS, BANK_SQL, bankViewsFile, expectEventsOf, expectRowsOf, gapsOf, untilFollowing } from './bank.js';

const LARGE_ROWS = 20_000;
const PROBES = `
export const probes = topic('probes', { value: z.object({ id: z.int() }), partitions: 2, postgres: { table: 'probes' } });
export const doubled = table(probes).map(({ id }) => 2 * id).view({ name: 'doubled', version: 1 });`;

/** Starts at most 200 transactions a second, for at most four minutes. */
const startPgbench = (server: PostgresServer): TestProcess => {
  server.write('move.sql', `\\set id random(1, ${ACCOUNTS})\nSELECT move(:id, :id - 100);`);
  const args = ['-n', '-c', '2', '-R', '200', '-T', '240', '-f', join(server.folder, 'move.sql'), server.url];
  const load = new TestProcess([join(server.programs, 'pgbench'), ...args]);
  cleanups.push(async () => void (await load.stop()));
  return load;
};

const runnerOf = async (nodes: readonly LaunchedProcess[]): Promise<LaunchedProcess> => {
  let runner: number | undefined;
  await untilTrue('a node that runs the intake', async () => {
    runner = (await statusOf(nodes[0])).intakes?.find(({ state }) => state === 'following')?.node;
    return runner !== undefined;
  });
  return nodes[runner! - 1];
};

/** Commits row after row, every second one with `synchronous_commit=off`, and reads each at once from one node. */
class Prober {
  /** The rows that a default read has denied. A crash of PostgreSQL may have taken one back, and then the read was right. */
  readonly missed: number[] = [];
  private answers = 0;
  private lastId = 0;
  private isStopped = false;
  private readonly loops: Promise<void>[];

  constructor(
    private readonly server: PostgresServer,
    nodes: readonly LaunchedProcess[],
  ) {
    this.loops = nodes.map((node) => this.loop(node));
    cleanups.push(() => this.stop());
  }

  async untilAnswers(more: number): Promise<void> {
    const wanted = this.answers + more;
    await untilTrue(`${more} answers`, async () => this.answers >= wanted, 60_000);
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await Promise.all(this.loops);
  }

  private async loop(node: LaunchedProcess): Promise<void> {
    const pool = new pg.Pool({ connectionString: this.server.url }).on('error', () => undefined);
    const probe = async (id: number): Promise<boolean> => {
      await pool.query(`SET synchronous_commit = ${id % 2 === 0}; INSERT INTO probes VALUES (${id})`);
      const url = `${node.url}/v1/views/${id % 4 < 2 ? 'probes' : 'doubled'}/entries/${id}?timeoutMs=3000`;
      const response = await fetch(url, { signal: AbortSignal.timeout(20_000) });
      const { code } = (await response.json()) as { code?: string };
      if (code === 'unknown-entry') this.missed.push(id);
      return response.ok || code === 'unknown-entry';
    };
    while (!this.isStopped) {
      await untilTrue('an answer', async () => this.isStopped || probe(++this.lastId).catch(() => false), 240_000);
      this.answers++;
    }
    await pool.end();
  }
}

(hasPostgres('following PostgreSQL through faults') ? test : test.skip)(
  'under pgbench, each change arrives once and no read is old, through kills, a pause, a crash and a shutdown of PostgreSQL',
  async () => {
    const server = await startPostgres();
    cleanups.push(() => server.stop());
    await server.sql(`${BANK_SQL}; CREATE TABLE probes (id int PRIMARY KEY)`);
    const cluster = await startRealCluster({
      killable: 'all',
      given: { views: bankViewsFile(PROBES), postgres: server.url },
    });
    cleanups.push(() => cluster.stop());
    const nodes = cluster.launcher.processes;
    await untilFollowing(nodes[0].basePort);
    let load = startPgbench(server);
    const prober = new Prober(server, nodes);
    await prober.untilAnswers(100);

    const killed = await runnerOf(nodes);
    await killed.stop('SIGKILL');
    await prober.untilAnswers(60);
    killed.start();
    await ready(killed);

    const paused = await runnerOf(nodes);
    paused.kill('SIGSTOP');
    await prober.untilAnswers(60).finally(() => paused.kill('SIGCONT'));
    await prober.untilAnswers(100);

    for (const end of [() => server.crash(), () => server.shutDown()]) {
      await end();
      await load.stop();
      await server.restart();
      load = startPgbench(server);
      await prober.untilAnswers(60);
    }

    await server.sql(`
      INSERT INTO accounts SELECT id, 0 FROM generate_series(${ACCOUNTS + 1}, ${ACCOUNTS + LARGE_ROWS}) id;
      SELECT count(move(id, 1)) FROM generate_series(${ACCOUNTS + 1}, ${ACCOUNTS + LARGE_ROWS}) id`);
    // The topic shows the rows as they arrive, whereas a derived view waits for all of them.
    const firstRow = `${nodes[0].url}/v1/views/accounts/entries/${ACCOUNTS + 1}?consistency=stale`;
    await untilTrue('a part of the large transaction', async () => (await fetch(firstRow)).ok);
    await cluster.launcher.stop('SIGKILL');
    await cluster.launcher.start();
    await prober.untilAnswers(60);

    expect(load.running).toBe(true);
    await Promise.all([load.stop(), prober.stop()]);
    await untilTrue('the end of the load', async () => {
      return (await server.sql(`SELECT FROM pg_stat_activity WHERE application_name = 'pgbench'`)).length === 0;
    });
    expect(await server.sql('SELECT id FROM probes WHERE id = ANY($1)', [prober.missed])).toEqual([]);
    for (const { basePort } of nodes) await expectRowsOf(server, basePort);
    await expectEventsOf(server, nodes[0].basePort);
    expect(await gapsOf(nodes[0].basePort)).toEqual([]);
  },
);
