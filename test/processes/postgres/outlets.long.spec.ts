import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { runTideline } from '../../support/command-line.js';
import { hasPostgres, startPostgres, type PostgresServer } from '../../support/postgres-server.js';
import { startRealCluster } from '../../support/real-cluster.js';
import { untilTrue } from '../../support/until-true.js';
import { projectFolder } from './bank.js';

const KEYS = 500;
/** The trigger notes each row that is written twice, or goes back. */
const COUNTS = `
  CREATE TABLE counts (key text PRIMARY KEY, n int); CREATE TABLE faults (key text);
  CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO faults VALUES (new.key); RETURN new; END';
  CREATE TRIGGER note AFTER UPDATE ON counts FOR EACH ROW WHEN (new.n <= old.n) EXECUTE FUNCTION note()`;

const writeViews = (path: string, fields = ''): string => {
  writeFileSync(
    path,
    `import { topic } from 'tideline/views';
     import { z } from 'zod';
     export const counts = topic('counts', { value: z.object({ n: z.int(), ${fields} }), partitions: 2, postgres: { into: 'counts' } });`,
  );
  return path;
};

(hasPostgres('outlets of real processes') ? describe : describe.skip)('an outlet', () => {
  let server: PostgresServer;

  beforeAll(async () => {
    server = await startPostgres({ settings: { wal_level: 'replica', synchronous_commit: 'off' } });
  });
  afterAll(() => server.stop());

  const begin = async (url: string, options: Parameters<typeof startRealCluster>[0]) => {
    const cluster = await startRealCluster(options);
    cleanups.push(() => cluster.stop());
    const client = await TidelineClient.connect({ addresses: cluster.addresses });
    cleanups.push(() => client.close());
    const sql = (text: string) => server.sql(text, undefined, url);
    return {
      cluster,
      sql,
      count: (n: number) =>
        client.append(
          'counts',
          Array.from({ length: KEYS }, (_, i) => ({ key: `k${i}`, value: `{"n":${n}}` })),
        ),
      untilAll: (condition: string) =>
        untilTrue(condition, async () => (await sql(`SELECT FROM counts WHERE ${condition}`)).length === KEYS, 60_000),
    };
  };

  test('writes each change once through a pause and a kill of its node and a crash of the server', async () => {
    const url = await server.createDatabase();
    await server.sql(COUNTS, undefined, url);
    const given = { views: writeViews(join(projectFolder(), 'views.ts')), postgres: url };
    const { cluster, sql, count, untilAll } = await begin(url, { nodes: 3, killable: 'all', given });
    const holder = async () => {
      const [{ node }] = await sql(
        `SELECT position::json -> 'node' AS node FROM tideline.positions WHERE partition = 0`,
      );
      return cluster.launcher.processes[(node as number) - 1];
    };
    await count(1);
    await untilAll('n = 1');

    const paused = await holder();
    await count(2);
    process.kill(paused.pid!, 'SIGSTOP');
    try {
      await sql(`BEGIN; SET LOCAL lock_timeout = '30s'; LOCK counts, tideline.positions; COMMIT`);
      await count(3);
      await untilAll('n = 3');
    } finally {
      process.kill(paused.pid!, 'SIGCONT');
    }
    await count(4);
    await untilAll('n = 4');
    await server.crash();
    await count(5);
    await server.restart();
    await untilAll('n = 5');
    await (await holder()).stop('SIGKILL');
    await count(6);
    await untilAll('n = 6');
    expect(await sql('TABLE faults')).toEqual([]);
  });

  test('gets its table from a dry run, runs in separate programs, and follows a changed declaration', async () => {
    const url = await server.createDatabase();
    const views = writeViews(join(projectFolder(), 'views.ts'));
    const { cluster, sql, count, untilAll } = await begin(url, {
      nodes: 1,
      split: true,
      given: { views, postgres: url, watch: 'true' },
    });
    const runMissingSql = async (): Promise<void> => {
      const { code, stdout } = await runTideline([
        '-a',
        cluster.addresses[0],
        'apply',
        views,
        '--dry-run',
        '--postgres',
        url,
      ]);
      expect([code, stdout]).toEqual([1, expect.stringContaining('-- topic counts: table counts ')]);
      await sql(stdout.slice(stdout.indexOf('-- PostgreSQL')));
    };
    await count(1);
    await runMissingSql();
    await untilAll('n = 1');
    writeViews(views, "unitName: z.string().default('cm')");
    await runMissingSql();
    await untilAll("n = 1 AND unit_name = 'cm'");
  });
});
