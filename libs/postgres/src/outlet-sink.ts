import { TidelineError, type OutletSink } from '#kernel';
import { PostgresConnection } from './connection.js';
import { PostgresOutletWriter } from './outlet-writer.js';

/** The outlets of a node share this many connections at most, however many topics and partitions there are. */
const CONNECTIONS_MAX = 3;

const SETTINGS = {
  // The team's statements queue behind one that waits for a lock. The limit is also below `deadlock_timeout`, so ours is the one to fail.
  lock_timeout: '200ms',
  default_transaction_isolation: 'read committed',
  // A team freezes its database with this setting, for example during a migration.
  default_transaction_read_only: null,
  // A plan from when the table was empty would scan all of it.
  plan_cache_mode: 'force_custom_plan',
  jit: 'off',
  // The server keeps its lock on the table while a paused node does not take a page of keys.
  tcp_user_timeout: '10s',
};

/** Returns the sink of `into`. It connects when an outlet first needs that, and again after a connection has failed. */
export const postgresSinkOf = (url: string): OutletSink => {
  const connections = new Map<number, PostgresConnection>();
  let [opened, isClosed] = [0, false];
  const connectionIn = (slot: number): PostgresConnection => {
    if (isClosed) throw new TidelineError('shutting-down', 'the outlets are closed');
    if (!connections.has(slot)) {
      const connection = new PostgresConnection(url, { name: 'tideline outlet', settings: SETTINGS });
      connections.set(slot, connection);
      void connection.ended.then(() => connections.delete(slot));
    }
    return connections.get(slot)!;
  };
  return {
    kind: 'postgres',
    open: (topic) => {
      const slot = opened++ % CONNECTIONS_MAX;
      return new PostgresOutletWriter(topic, () => connectionIn(slot));
    },
    close: () => {
      isClosed = true;
      for (const connection of connections.values()) connection.close();
    },
  };
};
