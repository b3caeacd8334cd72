import pg from 'pg';
import { POSTGRES_PROGRAMS, startPostgres } from '../../support/postgres-server.js';

/** One PostgreSQL server with room for all its data in its own cache, and a connection to it. Returns null if it is not installed. */
export const startPostgresPeer = async () => {
  if (POSTGRES_PROGRAMS === null) return null;
  const server = await startPostgres({ settings: { shared_buffers: '2GB', fsync: 'on', wal_level: 'replica' } });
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
