import { execFileSync, spawn } from 'node:child_process';
import { chownSync, mkdtempSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePorts } from '../../support/free-ports.js';
import { untilTrue } from '../../support/until-true.js';
import { findOnPath, stopAll } from '../processes.js';

/** The part of the driver's client that is used here. A query with a name is prepared once. */
export interface PostgresClient {
  connect(): Promise<void>;
  query<Row>(query: string | { name: string; text: string; values: unknown[] }): Promise<{ rows: Row[] }>;
  end(): Promise<void>;
}

const { Client } = createRequire(import.meta.url)('pg') as { Client: new (url: string) => PostgresClient };

const outputOf = (program: string, ...args: string[]): string => execFileSync(program, args).toString().trim();

/** One PostgreSQL server with room for all its data in its own cache, and a connection to it. Returns null if it is not installed. */
export const startPostgres = async () => {
  if (!findOnPath('pg_config')) return null;
  const programs = outputOf('pg_config', '--bindir');
  // PostgreSQL refuses to run as root, and its own user could not enter the benchmark's folder.
  const folder = mkdtempSync(join(tmpdir(), 'tideline-postgres-'));
  const [uid, gid] = ['-u', '-g'].map((id) =>
    process.getuid?.() === 0 ? Number(outputOf('id', id, 'postgres')) : undefined,
  );
  if (uid !== undefined) chownSync(folder, uid, gid!);
  const as = { uid, gid, cwd: folder, stdio: 'ignore' } as const;
  execFileSync(
    join(programs, 'initdb'),
    ['-D', folder, '-A', 'trust', '-U', 'postgres', '--no-sync', '--no-locale'],
    as,
  );
  const [port] = await freePorts(1);
  const args = ['-D', folder, '-h', '127.0.0.1', '-p', String(port), '-k', folder, '-c', 'shared_buffers=2GB'];
  const server = spawn(join(programs, 'postgres'), args, as);
  let client!: PostgresClient;
  await untilTrue('PostgreSQL to take a connection', async () => {
    client = new Client(`postgres://postgres@127.0.0.1:${port}/postgres`);
    return client.connect().then(
      () => true,
      () => false,
    );
  });
  return {
    client,
    description: outputOf('pg_config', '--version').split(' (')[0],
    stop: async (): Promise<void> => {
      await client.end();
      await stopAll([server]);
      rmSync(folder, { recursive: true, force: true });
    },
  };
};
