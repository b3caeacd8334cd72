import { deepStrictEqual, notDeepStrictEqual } from 'node:assert';
import { resolve } from 'node:path';
import pg from 'pg';
import { TidelineClient } from '#client';
import { assert } from '#kernel';
import type { ClusterStatus } from '#wire';
import { POSTGRES_PROGRAMS } from '../../support/postgres-server.js';
import { changeResultOf } from '../../tpch/aimed-changes.js';
import { QUERIES, comparable, readView, runQuery, untilReadable, type Row } from '../../tpch/answers.js';
import { EXAMPLE, WITHOUT_FOREIGN_KEYS, hasGenerator, startTpchDatabase } from '../../tpch/database.js';
import { FULL_SIZE_SECONDS, median } from '../bench.js';
import type { Benchmark, BenchmarkSettings, Contender, Sample } from '../bench.js';
import { residentBytes } from '../processes.js';
import { describeTideline, startTideline } from '../tideline-cluster.js';

const FULL_SIZE = { scale: 0.1, changesPerQuery: 5 };
/** At a lower scale, some queries have no result. */
const SHORT_SIZE = { scale: 0.01, changesPerQuery: 1 };
const MIB = 1024 ** 2;
const NAMES = Object.keys(QUERIES);

/** PostgreSQL has all tables and sorts in memory, and is told so. Compiling a query would take it longer than it saves at this scale. */
const POSTGRES_SETTINGS = {
  fsync: 'on',
  shared_buffers: '1GB',
  work_mem: '64MB',
  random_page_cost: 1.1,
  jit: 'off',
  wal_sender_timeout: 0,
};

const timed = async <Result>(work: () => Promise<Result>): Promise<[result: Result, ms: number]> => {
  const beganMs = performance.now();
  return [await work(), performance.now() - beganMs];
};

interface Times {
  readonly viewMs: number;
  readonly postgresMs: number;
}

/** Changes a query's result, and times both ways to get all of it. The view's time begins when the commit has returned. */
const timeChange = async (sql: pg.Client, client: TidelineClient, name: string): Promise<Times> => {
  const before: Row[] = await runQuery(sql, name);
  await changeResultOf(sql, name);
  const [rows, viewMs] = await timed(() => readView(client, name));
  // During this first run the node finishes its other views, so that the timed run has the cores to itself.
  const after = await runQuery(sql, name);
  const [, postgresMs] = await timed(() => runQuery(sql, name));
  notDeepStrictEqual(after, before, `the change has left the result of ${name} as it was`);
  const { view, postgres } = comparable(name, { view: rows, postgres: after });
  deepStrictEqual({ [name]: view }, { [name]: postgres });
  return { viewMs, postgresMs };
};

const timeQueries = async (sql: pg.Client, client: TidelineClient, changesPerQuery: number): Promise<Sample> => {
  const times = NAMES.map((): Times[] => []);
  for (let round = 0; round < changesPerQuery; round++)
    for (const [i, name] of NAMES.entries()) times[i].push(await timeChange(sql, client, name));
  const parts = times.map((each) => {
    const [ours, theirs] = [median(each.map(({ viewMs }) => viewMs)), median(each.map(({ postgresMs }) => postgresMs))];
    return { 'commit to read ms': ours, 'PostgreSQL ms': theirs, ratio: ours / theirs };
  });
  return {
    value: median(parts.map(({ ratio }) => ratio)),
    operations: changesPerQuery * NAMES.length,
    parts: Object.fromEntries(NAMES.map((name, i) => [name, parts[i]])),
  };
};

const ours = async ({ directory, seconds }: BenchmarkSettings): Promise<Contender> => {
  assert(
    POSTGRES_PROGRAMS !== null && hasGenerator('tpch'),
    "this benchmark needs PostgreSQL's server and tpchgen-cli",
  );
  const { scale, changesPerQuery } = seconds < FULL_SIZE_SECONDS ? SHORT_SIZE : FULL_SIZE;
  const server = await startTpchDatabase(scale, { settings: POSTGRES_SETTINGS });
  const stops: (() => Promise<unknown>)[] = [() => server.stop()];
  const stop = async (): Promise<void> => {
    for (const each of stops.splice(0).reverse()) await each();
  };
  try {
    const sql = new pg.Client(server.url);
    await sql.connect();
    stops.push(() => sql.end());
    await sql.query(WITHOUT_FOREIGN_KEYS);
    const beganMs = performance.now();
    const given = { views: resolve(EXAMPLE), postgres: server.url };
    const cluster = await startTideline(directory, { nodes: 1, given });
    stops.push(() => cluster.stop());
    const client = await TidelineClient.connect({ addresses: [...cluster.addresses] });
    stops.push(() => client.close());
    await untilReadable(client);
    const startSeconds = (performance.now() - beganMs) / 1000;
    const [{ pid, url }] = cluster.launcher.processes;
    return {
      description: `${describeTideline(1)}, following ${server.version} at scale ${scale}`,
      // The checks would take most of the time, and leave the node's code cold.
      warmUp: async (warmUpSeconds) => {
        for (const endMs = performance.now() + 1000 * warmUpSeconds; performance.now() < endMs;)
          for (const name of NAMES) await changeResultOf(sql, name).then(() => readView(client, name));
      },
      run: async () => {
        const sample = await cluster.measured(() => timeQueries(sql, client, changesPerQuery));
        const { nodes } = (await (await fetch(`${url}/v1/cluster`)).json()) as ClusterStatus;
        const also = {
          'resident MiB': residentBytes(pid) / MIB,
          'peak MiB': residentBytes(pid, 'VmHWM') / MIB,
          'topics and views MiB': (nodes[0].viewBytes ?? 0) / MIB,
          'first copy and build s': startSeconds,
        };
        return { ...sample, also };
      },
      stop,
    };
  } catch (error) {
    await stop();
    throw error;
  }
};

export const tpch: Benchmark = {
  name: 'tpch',
  unit: "× PostgreSQL's time",
  higherIsBetter: false,
  summary:
    "TPC-H's 22 queries as views of one node: from a commit to a read that has it, beside PostgreSQL running the query",
  cases: [''],
  peers: [],
  ours,
};
