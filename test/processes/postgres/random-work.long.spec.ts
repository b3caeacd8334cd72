/**
 * Mixes random writes, migrations, maintenance of partitions and kills on a real server, and compares each default read with SQL. A seed
 * fixes the statements and the faults, but not their timing. `TIDELINE_TEST_POSTGRES_SEEDS=100-199` runs other seeds.
 */
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import pg from 'pg';
import { SeededRng } from '#kernel';
import { TIDELINE } from '../../support/command-line.js';
import { hasPostgres, startPostgres, type PostgresServer } from '../../support/postgres-server.js';
import { startNodeProcess, type NodeProcess } from '../../support/test-process.js';
import { untilTrue } from '../../support/until-true.js';
import { argsOf, recordsOf } from '../backup/shop.js';
import { gapsOf } from './bank.js';
import { OUTBOX, QUERIES, RandomWork, TABLES, VIEWS } from './random-work.js';

const [FIRST_SEED, LAST_SEED = FIRST_SEED] = (process.env['TIDELINE_TEST_POSTGRES_SEEDS'] ?? '1-2')
  .split('-')
  .map(Number);
const SEEDS = Array.from({ length: LAST_SEED - FIRST_SEED + 1 }, (_, i) => FIRST_SEED + i);
const STEPS = 12;
/** The errors of statements that do not fit the tables: a key, a partition, a column or a label is missing, or exists already. */
const MISFITS = /^(23505|23514|42P01|42P07|42701|42703|42704|42710|42804|42809|22023)$/;

(hasPostgres('random work on PostgreSQL') ? describe : describe.skip)('default reads equal SQL', () => {
  let folder: string;
  let server: PostgresServer;
  let client: pg.Client;
  let node: NodeProcess;
  let mails = 0;

  const connect = (): Promise<unknown> => (client = new pg.Client(server.url).on('error', () => undefined)).connect();
  const startNode = async (): Promise<void> => {
    const given = { 'data-dir': join(folder, 'data'), views: join(folder, 'views.ts'), postgres: server.url };
    node = await startNodeProcess([TIDELINE, 'start', ...argsOf(given)]);
  };

  /** A refusal is allowed for a while, and the first answer counts. */
  const firstAnswerOf = async (view: string): Promise<Record<string, unknown>> => {
    let body: { entries?: { key: string; value: unknown }[] } = {};
    await untilTrue(`an answer of ${view}`, async () => {
      body = (await (await fetch(`${node.url}/v1/views/${view}/entries?values=true&limit=1000`)).json()) as typeof body;
      return body.entries !== undefined;
    }).catch((error: Error) => Promise.reject(new Error(`${error.message}: ${JSON.stringify(body)}`)));
    return Object.fromEntries(body.entries!.map(({ key, value }) => [key, value]));
  };

  /** Each fault surrounds some work. */
  const FAULTS: Record<string, (work: () => Promise<void>) => Promise<unknown>> = {
    'killed node': async (work) => {
      await node.stop('SIGKILL');
      await work();
      await startNode();
    },
    'crashed server': async (work) => {
      await server.crash();
      await server.restart();
      await connect();
      await work();
    },
    'paused node': async (work) => {
      node.process.child.kill('SIGSTOP');
      // The paused node may be in a copy, whose lock the server would free only after half a minute.
      await client.query('select pg_terminate_backend(active_pid) from pg_replication_slots where temporary');
      await work().finally(() => node.process.child.kill('SIGCONT'));
    },
    'ended connections': async (work) => {
      await client.query(
        "select pg_terminate_backend(pid) from pg_stat_activity where application_name like 'tideline%'",
      );
      await work();
    },
  };

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'tideline-work-'));
    symlinkSync(resolve('node_modules'), join(folder, 'node_modules'));
    writeFileSync(join(folder, 'views.ts'), VIEWS);
    server = await startPostgres({ settings: { timezone: 'UTC' } });
    await connect();
    await client.query(`${OUTBOX}; ${TABLES}`);
    await startNode();
    await firstAnswerOf('mails');
  });

  afterAll(async () => {
    await node?.stop('SIGKILL');
    await client?.end();
    await server?.stop();
    rmSync(folder, { recursive: true });
  });

  test.each(SEEDS)('with the seed %i, and each event arrives once', async (seed) => {
    const random = new RandomWork(new SeededRng(seed));
    const done: string[] = [];
    const run = (sql: string): Promise<unknown> =>
      client.query(sql).then(
        () => done.push(sql.replaceAll(/\s+/g, ' ')),
        (error: pg.DatabaseError) =>
          MISFITS.test(error.code ?? '') || Promise.reject(new Error(`${sql}: ${error.message}`)),
      );
    const work = async (): Promise<void> => {
      for (let left = 1 + random.below(10); left > 0; left--) {
        const kind = random.pick(['write', 'write', 'write', 'write', 'migration', 'maintenance'] as const);
        await run(random[kind]());
        // A concurrent reader makes the node inspect the tables in the midst of the work.
        if (random.below(4) === 0)
          fetch(`${node.url}/v1/views/totals/entries`)
            .then((answer) => answer.text())
            .catch(() => undefined);
        if (random.below(6) === 0) await client.query(`select pg_sleep(${random.below(100) / 1000})`);
      }
      await client.query(`insert into outbox values (default, 'm', 'sent', '${mails++}'); delete from outbox`);
    };
    await client.query(TABLES);
    const [killStep, crashStep] = [random.below(STEPS), random.below(2 * STEPS)];
    for (let step = 0; step < STEPS; step++) {
      const light = random.pick(['paused node', 'ended connections', 'none', 'none', 'none']);
      const fault = step === killStep ? 'killed node' : step === crashStep ? 'crashed server' : light;
      await work();
      done.push(`-- fault: ${fault}`);
      await FAULTS[fault]?.(work);
      const answers = await Promise.all(Object.keys(QUERIES).map(firstAnswerOf));
      for (const [i, [view, sql]] of Object.entries(QUERIES).entries()) {
        const { rows } = await client.query(
          `select coalesce(json_object_agg(key, to_jsonb(q) - 'key'), '{}') j from (${sql}) q`,
        );
        try {
          expect(answers[i]).toEqual(rows[0].j);
        } catch (error) {
          throw new Error(`${view} differs after:\n${done.join(';\n')}`, { cause: error });
        }
      }
      done.length = 0;
    }
    await firstAnswerOf('mails');
    expect((await recordsOf(node.basePort, 'mails')).map(({ value }) => Number(value))).toEqual([
      ...Array(mails).keys(),
    ]);
    expect(await gapsOf(node.basePort)).toEqual([]);
  });
});
