/**
 * Mixes random writes, migrations, maintenance of partitions and kills on a real server whose slots have a limit, and compares each default
 * read with SQL. A seed fixes the statements and the faults, but not their timing.
 * `TIDELINE_TEST_POSTGRES_SEEDS=100-199` runs other seeds.
 */
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import pg from 'pg';
import { SeededRng } from '#kernel';
import { TIDELINE } from '../../support/command-line.js';
import { Forwarder } from '../../support/forwarder.js';
import { hasPostgres, startPostgres, type PostgresServer } from '../../support/postgres-server.js';
import { startNodeProcess, type NodeProcess } from '../../support/test-process.js';
import { untilTrue } from '../../support/until-true.js';
import { argsOf, recordsOf, rest } from '../backup/shop.js';
import { gapsOf } from './bank.js';
import { firstEntriesOf, holdStream } from './explained-reads.js';
import { OUTBOX, QUERIES, RandomWork, TABLES, VIEWS } from './random-work.js';
import { SLOT_LIMIT, writeBeyondLimit, writeWithinLimit } from './slot-limit.js';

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
  let forwarder: Forwarder;
  let client: pg.Client;
  let node: NodeProcess;
  let mails = 0;
  /** The events that were written while the slot was being lost. */
  const lostMails = new Set<number>();

  const connect = (): Promise<unknown> => (client = new pg.Client(server.url).on('error', () => undefined)).connect();
  const startNode = async (): Promise<void> => {
    const postgres = Object.assign(new URL(server.url), { port: forwarder.port }).href;
    const given = { 'data-dir': join(folder, 'data'), views: join(folder, 'views.ts'), postgres };
    node = await startNodeProcess([TIDELINE, 'start', ...argsOf(given)]);
  };

  /** A refusal is allowed for a while, and the first answer counts. */
  const firstAnswerOf = (view: string): Promise<Record<string, unknown>> => firstEntriesOf(node, view);

  /** Each fault surrounds some work. */
  const FAULTS: Record<string, (work: (only?: 'write') => Promise<void>, random: RandomWork) => Promise<unknown>> = {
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
      await client.query(`select pg_terminate_backend(pid) from pg_stat_activity where backend_type = 'walsender'
        and (backend_xmin is not null or pid in (select active_pid from pg_replication_slots where temporary))`);
      await work().finally(() => node.process.child.kill('SIGCONT'));
    },
    // The rows of a snapshot arrive only after the server has written more than the slot's limit, and has changed many of them.
    'long copy': async (work, random) => {
      await firstAnswerOf('mails');
      forwarder.holdAfter('COPY (');
      await client.query(`alter table ${random.pick(['orders', 'payments'])} alter n type bigint using n + 1`);
      await firstAnswerOf('mails');
      await untilTrue('the copy', async () => forwarder.held > 0);
      for (const only of [random.pick([undefined, 'write'] as const), 'write'] as const) {
        await work(only);
        await writeWithinLimit(client);
      }
      expect(await firstAnswerOf('mails')).toEqual({ m: mails - 1 });
      const isKilled = random.below(4) === 0;
      if (isKilled) await node.stop('SIGKILL');
      forwarder.release();
      if (isKilled) await startNode();
    },
    'lost slot': async (work) => {
      await firstAnswerOf('mails');
      await node.stop('SIGKILL');
      lostMails.add(mails);
      await work();
      await writeBeyondLimit(client);
      await startNode();
      await firstAnswerOf('mails');
      await untilTrue('the gap', async () => (await gapsOf(node.basePort)).includes('mails'));
      await rest(node.basePort, 'POST', '/topics/mails/intake/accept-gap');
      await untilTrue('the end of the gap', async () => (await gapsOf(node.basePort)).length === 0);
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
    server = await startPostgres({ settings: { timezone: 'UTC', max_slot_wal_keep_size: SLOT_LIMIT } });
    forwarder = await Forwarder.start(server.port);
    await connect();
    await client.query(`${OUTBOX}; ${TABLES}`);
    await startNode();
    await firstAnswerOf('mails');
  });

  afterAll(async () => {
    await node?.stop('SIGKILL');
    await client?.end();
    forwarder?.close();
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
    const work = async (only?: 'write'): Promise<void> => {
      for (let left = 1 + random.below(10); left > 0; left--) {
        const kind = random.pick(['write', 'write', 'write', 'write', 'migration', 'maintenance'] as const);
        await run(random[only ?? kind]());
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
    // These faults take seconds, so a seed has each at most once. Only a step below STEPS comes.
    const heavy = new Map([
      [random.below(2 * STEPS), 'crashed server'],
      [random.below(STEPS), random.pick(['killed node', 'killed node', 'lost slot'])],
      [random.below(STEPS), 'long copy'],
    ]);
    for (let step = 0; step < STEPS; step++) {
      const light = random.pick(['paused node', 'ended connections', 'none', 'none', 'none']);
      const fault = heavy.get(step) ?? light;
      await work();
      done.push(`-- fault: ${fault}`);
      await FAULTS[fault]?.(work, random);
      // This takes a minute, so few seeds have it.
      if (seed % 25 === 0 && step === STEPS / 2) await holdStream(node, client);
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
    expect((await recordsOf(node.basePort, 'mails')).map(({ value }) => Number(value))).toEqual(
      [...Array(mails).keys()].filter((n) => !lostMails.has(n)),
    );
    expect(await gapsOf(node.basePort)).toEqual([]);
  });
});
