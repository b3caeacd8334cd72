import pg from 'pg';
import { POSTGRES_PROGRAMS, startPostgres, type PostgresServer } from '../../support/postgres-server.js';
import { untilTrue } from '../../support/until-true.js';
import { withChildren } from '../processes.js';

const SETTINGS = { shared_buffers: '2GB', fsync: 'on', synchronous_commit: 'on', wal_level: 'replica' };

/** One PostgreSQL server with room for all its data in its own cache, and a connection to it. Returns null if it is not installed. */
export const startPostgresPeer = async () => {
  if (POSTGRES_PROGRAMS === null) return null;
  const server = await startPostgres({ settings: SETTINGS });
  const client = new pg.Client(server.url);
  await client.connect();
  return {
    client,
    description: server.version,
    stop: async (): Promise<void> => {
      await client.end();
      await server.stop();
    },
  };
};

/** Starts a primary and its streaming standbys, of which one must sync a commit. Returns null if PostgreSQL is not installed. */
export const startReplicatedPostgres = async (options: { readonly standbys: number; readonly schema: string }) => {
  if (POSTGRES_PROGRAMS === null) return null;
  const { standbys, schema } = options;
  const primary = await startPostgres({ settings: SETTINGS });
  const servers = [primary];
  const stop = async (): Promise<void> => {
    await Promise.all(servers.map((server) => server.stop()));
  };
  const fill = (standby: PostgresServer): Promise<unknown> =>
    standby.run('pg_basebackup', '-d', primary.url, '-D', standby.folder, '-R', '--checkpoint=fast', '--no-sync');
  try {
    await primary.sql(schema);
    for (let i = 0; i < standbys; i++) servers.push(await startPostgres({ settings: SETTINGS, fill }));
    if (standbys > 0) await requireOneOf(primary, standbys);
  } catch (error) {
    await stop();
    throw error;
  }
  return {
    url: primary.url,
    description: `${primary.version} ×${servers.length}, synced`,
    /** All processes of all servers at the moment. */
    pids: (): number[] => servers.flatMap(({ process }) => withChildren(process.child.pid!)),
    stop,
  };
};

const requireOneOf = async (primary: PostgresServer, standbys: number): Promise<void> => {
  await primary.sql("ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (*)'");
  await primary.sql('SELECT pg_reload_conf()');
  const inQuorum = "SELECT 1 FROM pg_stat_replication WHERE state = 'streaming' AND sync_state = 'quorum'";
  await untilTrue('the quorum of standbys', async () => (await primary.sql(inQuorum)).length === standbys);
};
