/**
 * Runs the views of examples/tpch on a node that follows a real PostgreSQL, and compares them with the SQL. The tests build on each other.
 * A seed fixes the changes, and `TIDELINE_TEST_TPCH_SEEDS=100-199` runs other seeds, each on new tables.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import pg from 'pg';
import { TidelineClient } from '#client';
import { SeededRng } from '#kernel';
import { argsOf } from '../processes/backup/shop.js';
import { TIDELINE, runTideline } from '../support/command-line.js';
import { hasPostgres, type PostgresServer } from '../support/postgres-server.js';
import { startNodeProcess, type NodeProcess } from '../support/test-process.js';
import { changeResultOf } from './aimed-changes.js';
import { QUERIES, comparable, readView, runQuery, untilReadable, type Row } from './answers.js';
import { EXAMPLE, WITHOUT_FOREIGN_KEYS, hasGenerator, startTpchDatabase } from './database.js';
import { RandomChanges } from './random-changes.js';

const [FIRST_SEED, LAST_SEED = FIRST_SEED] = (process.env['TIDELINE_TEST_TPCH_SEEDS'] ?? '1').split('-').map(Number);
const SEEDS = Array.from({ length: LAST_SEED - FIRST_SEED + 1 }, (_, i) => FIRST_SEED + i);
const SCALE = 0.01;
const NAMES = Object.keys(QUERIES);

const hasTools = hasPostgres('TPC-H') && hasGenerator('TPC-H');

(hasTools ? describe : describe.skip).each(SEEDS)('TPC-H with the seed %i', (seed) => {
  let folder: string;
  let server: PostgresServer;
  let sql: pg.Client;
  let node: NodeProcess;
  let client: TidelineClient;
  let random: RandomChanges;
  let mendSmallTables: () => Promise<void>;
  let results: Record<string, Row[]>;

  const startNode = async () => {
    // A busy machine needs more than the default time to write the views' files at a stop.
    const given = { 'data-dir': folder, views: EXAMPLE, postgres: server.url, 'shutdown-timeout-ms': '120000' };
    node = await startNodeProcess([TIDELINE, 'start', ...argsOf(given)]);
    client = await TidelineClient.connect({ addresses: [`127.0.0.1:${node.basePort + 1}`] });
    await untilReadable(client);
  };

  const describeViews = async () => {
    const { views } = (await (await fetch(`${node.url}/v1/views`)).json()) as {
      views: { view: string; deadLetters: number; derived?: { start?: string } }[];
    };
    return NAMES.map((name) => views.find(({ view }) => view === name)!);
  };

  /** Returns the results. Each view is read first, so that its default read has to wait for the last commit. */
  const expectEqualResults = async () => {
    const views = await Promise.all(NAMES.map((name) => readView(client, name)));
    const found: typeof results = {};
    for (const [i, name] of NAMES.entries()) {
      const { view, postgres } = comparable(name, { view: views[i], postgres: await runQuery(sql, name) });
      expect({ [name]: view }).toEqual({ [name]: postgres });
      found[name] = postgres;
    }
    expect((await describeViews()).filter(({ deadLetters }) => deadLetters !== 0)).toEqual([]);
    return found;
  };

  /** Random changes may miss a query that has few rows, so one change is aimed at each. */
  const expectChangedResults = async () => {
    await mendSmallTables();
    for (const name of NAMES) await changeResultOf(sql, name);
    const earlier = results;
    results = await expectEqualResults();
    expect(NAMES.filter((name) => results[name].length === 0)).toEqual([]);
    expect(NAMES.filter((name) => isDeepStrictEqual(results[name], earlier[name]))).toEqual([]);
  };

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'tideline-tpch-node-'));
    server = await startTpchDatabase(SCALE, { settings: { jit: 'off' } });
    sql = new pg.Client(server.url);
    await sql.connect();
    // The views must also be right for rows whose partner is missing, or comes later.
    await sql.query(WITHOUT_FOREIGN_KEYS);
    random = new RandomChanges(sql, new SeededRng(seed));
    mendSmallTables = await random.rememberSmallTables();
  });

  afterAll(async () => {
    await client?.close();
    await node?.stop('SIGKILL');
    await sql?.end();
    await server?.stop();
    rmSync(folder, { recursive: true });
  });

  test('tables.ts is the output of declare', async () => {
    expect(await runTideline(['declare', '--postgres', server.url])).toMatchObject({
      code: 0,
      stdout: readFileSync(join(EXAMPLE, 'tables.ts'), 'utf8'),
    });
  });

  test('all 22 views equal PostgreSQL after the first copy, and none is empty or has only zeros in a column', async () => {
    await startNode();
    results = await expectEqualResults();
    expect(NAMES).toHaveLength(22);
    expect(NAMES.filter((name) => results[name].length === 0)).toEqual([]);
    const zeros = Object.values(results).flatMap((rows) =>
      Object.keys(rows[0]).filter((field) => rows.every((row) => row[field] === '0')),
    );
    // The generator gives every order the same shipping priority.
    expect(zeros).toEqual(['o_shippriority']);
  });

  test('they equal PostgreSQL after random inserts, updates and deletions, which change every result', async () => {
    await random.round();
    await expectEqualResults();
    await expectChangedResults();
  });

  // `stored-view` tests resumed views in every run. The last two tests repeat that for all 22 queries.
  test('[versions] they are resumed from their files after a restart, and have the changes that were made meanwhile', async () => {
    // `npm run test:versions` leaves out the tests above.
    if (node === undefined) {
      await startNode();
      results = await expectEqualResults();
      await random.round();
      await expectChangedResults();
    }
    await client.close();
    await node.stop();
    for (const name of NAMES) await changeResultOf(sql, name);
    await startNode();
    results = await expectEqualResults();
    const starts = (await describeViews()).map(({ view, derived }) => `${view}: ${derived?.start}`);
    expect(starts).toEqual(NAMES.map((name) => `${name}: resumed from the cache`));
  });

  test('[versions] the resumed views follow further random changes', async () => {
    await random.round();
    await expectEqualResults();
    await expectChangedResults();
  });
});
