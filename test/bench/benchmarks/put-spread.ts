import pg from 'pg';
import { TidelineClient } from '#client';
import type { Benchmark, BenchmarkSettings, Contender, Sample } from '../bench.js';
import { leadingNumber, looping } from '../looping.js';
import { startReplicatedPostgres } from '../peers/postgres.js';
import { measuringCpu } from '../processes.js';
import { RELEASE } from '../release.js';
import { countingSyncs } from '../syncs.js';
import { startTideline } from '../tideline-cluster.js';
import { VALUE, keyOf } from '../workload.js';

const IN_FLIGHT = 64;
/** The names of the topics, and of PostgreSQL's tables. */
const NAMES = Array.from({ length: 16 }, (_, n) => `spread${n}`);

/** Every node leads some of the topics, so only the sum of the servers' CPU times is reported. */
const measured = async (pids: readonly number[], work: () => Promise<Sample>): Promise<Sample> => {
  const { cpuUs, ...sample } = await countingSyncs(pids, () => measuringCpu(pids, work));
  return { ...sample, cpuUs: { servers: cpuUs!['servers'], load: cpuUs!['load'] } };
};

const ourPuts = async ({ directory, release }: BenchmarkSettings, which: string): Promise<Contender> => {
  const cluster = await startTideline(directory, { nodes: leadingNumber(which), topics: NAMES.join(), release });
  const client = await TidelineClient.connect({ addresses: [...cluster.addresses] });
  const pids = cluster.launcher.processes.map(({ pid }) => pid);
  return looping({
    description: cluster.description,
    which: `${IN_FLIGHT} in flight`,
    operation: (n) => client.set(NAMES[n % NAMES.length], keyOf(n), VALUE),
    measured: (work) => measured(pids, work),
    stop: async () => {
      await client.close();
      await cluster.stop();
    },
  });
};

/** A connection runs one statement at a time, so each write in flight has its own. A named statement is prepared once on each. */
const postgresUpserts = async (_settings: BenchmarkSettings, which: string): Promise<Contender | null> => {
  const postgres = await startReplicatedPostgres({
    standbys: leadingNumber(which) - 1,
    schema: NAMES.map((name) => `CREATE TABLE ${name} (key text PRIMARY KEY, value bytea NOT NULL)`).join(';'),
  });
  if (postgres === null) return null;
  const pool = new pg.Pool({ connectionString: postgres.url, max: IN_FLIGHT, idleTimeoutMillis: 0 });
  // The pool's `end` resolves before its connections have closed, so they may see the server stop.
  pool.on('error', () => undefined);
  const upserts = NAMES.map((name) => ({
    name,
    text: `INSERT INTO ${name} VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET value = excluded.value`,
  }));
  return looping({
    description: postgres.description,
    which: `${IN_FLIGHT} in flight`,
    operation: (n) => pool.query({ ...upserts[n % upserts.length], values: [keyOf(n), VALUE] }),
    measured: (work) => measured(postgres.pids(), work),
    stop: async () => {
      await pool.end();
      await postgres.stop();
    },
  });
};

export const putSpread: Benchmark = {
  name: 'put-spread',
  unit: 'puts/s',
  higherIsBetter: true,
  summary: `single puts over ${NAMES.length} topics, ${IN_FLIGHT} in flight; with perf, as root on ext4, also their syncs`,
  cases: ['3 nodes', '1 node'],
  peers: ['postgres', RELEASE.version],
  warmUpSeconds: 20,
  ours: ourPuts,
  peer: postgresUpserts,
};
