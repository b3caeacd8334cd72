import { execFile, spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { startPostgres, type PostgresOptions, type PostgresServer } from '../support/postgres-server.js';

export const EXAMPLE = 'examples/tpch';

/** The columns of each table's primary key. */
export const KEYS = {
  region: ['r_regionkey'],
  nation: ['n_nationkey'],
  supplier: ['s_suppkey'],
  customer: ['c_custkey'],
  part: ['p_partkey'],
  partsupp: ['ps_partkey', 'ps_suppkey'],
  orders: ['o_orderkey'],
  lineitem: ['l_orderkey', 'l_linenumber'],
} as const;
export type TableName = keyof typeof KEYS;
export const TABLES = Object.keys(KEYS) as readonly TableName[];

/** pip installs a package's programs beside the Python of its environment. */
const BESIDE_PYTHON = join(dirname(process.env['TIDELINE_TEST_PYTHON'] ?? ''), 'tpchgen-cli');
const GENERATOR = existsSync(BESIDE_PYTHON) ? BESIDE_PYTHON : 'tpchgen-cli';

/** Whether the data can be made. Prints one line if it cannot, and the caller then skips its tests. */
export const hasGenerator = (what: string): boolean => {
  const isInstalled = spawnSync(GENERATOR, ['--version']).status === 0;
  if (!isInstalled) process.stderr.write(`skipped: ${what} needs tpchgen-cli of test/requirements.txt\n`);
  return isInstalled;
};

/** Makes a session skip the checks of foreign keys. */
export const WITHOUT_FOREIGN_KEYS = 'SET session_replication_role = replica';

const run = promisify(execFile);

/** Starts a server with TPC-H's tables at a scale factor, which the caller must `stop`. */
export const startTpchDatabase = async (scale: number, options?: PostgresOptions): Promise<PostgresServer> => {
  const server = await startPostgres(options);
  const folder = mkdtempSync(join(tmpdir(), 'tideline-tpch-'));
  try {
    await run(GENERATOR, ['csv', '--scale-factor', String(scale), '--output-dir', folder]);
    await server.sql(readFileSync(join(EXAMPLE, 'schema.sql'), 'utf8'));
    const copies = TABLES.flatMap((table) => ['-c', `\\copy ${table} FROM ${table}.csv CSV HEADER`]);
    const args = [
      '-X',
      '-v',
      'ON_ERROR_STOP=1',
      '-c',
      WITHOUT_FOREIGN_KEYS,
      ...copies,
      '-c',
      'VACUUM ANALYZE',
      server.url,
    ];
    await run(join(server.programs, 'psql'), args, { cwd: folder });
    return server;
  } catch (error) {
    await server.stop();
    throw error;
  } finally {
    rmSync(folder, { recursive: true });
  }
};
