/** PostgreSQL takes writes and answers queries, but sends no changes. Reads must say why. */
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import pg from 'pg';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import {
  hasPostgres,
  postgresMajorVersion,
  startPostgres,
  type PostgresServer,
} from '../../support/postgres-server.js';
import { startRealCluster } from '../../support/real-cluster.js';
import { untilTrue } from '../../support/until-true.js';
import { rest } from '../backup/shop.js';
import { BANK_SQL, bankViewsFile, expectRowsOf, moveIn, problemsOf, untilFollowing } from './bank.js';

(hasPostgres('a stream that PostgreSQL holds back') ? describe : describe.skip)('a stream that is held back', () => {
  let server: PostgresServer;
  let cluster: Awaited<ReturnType<typeof startRealCluster>>;
  let port: number;

  const set = async (name: string, value: string): Promise<void> => {
    await server.sql(`ALTER SYSTEM SET ${name} = '${value}'`);
    await server.sql('SELECT pg_reload_conf()');
    await untilTrue(name, async () => (await server.sql(`SHOW ${name}`))[0][name] === value);
  };

  const senderPid = async (): Promise<number> =>
    (
      await server.sql<{ pid: number }>("SELECT active_pid pid FROM pg_replication_slots WHERE slot_type = 'logical'")
    )[0].pid;

  const untilRefused = async (reason: string): Promise<void> => {
    let answer = '';
    const isRefused = async (): Promise<boolean> => {
      answer = await rest(port, 'GET', '/views/branches/entries?timeoutMs=300').then(() => 'rows', String);
      return answer.includes(reason);
    };
    await untilTrue(reason, isRefused).catch(() => expect(answer).toContain(reason));
  };

  beforeAll(async () => {
    server = await startPostgres();
    await server.sql(BANK_SQL);
    // The node has the rights that the manual gives it, with which PostgreSQL hides what other roles' processes do.
    await server.sql(`CREATE ROLE tideline LOGIN REPLICATION; GRANT CREATE ON DATABASE postgres TO tideline;
      ALTER TABLE accounts OWNER TO tideline; ALTER TABLE outbox OWNER TO tideline`);
    const postgres = server.url.replace('postgres@', 'tideline@');
    cluster = await startRealCluster({ nodes: 1, given: { views: bankViewsFile(), postgres } });
    port = cluster.launcher.processes[0].basePort;
    await untilFollowing(port);
  });

  afterAll(async () => {
    await cluster?.stop();
    await server?.stop();
  });

  test('reads say why the intake starts again while the process that sends the changes is stopped', async () => {
    const pid = await senderPid();
    process.kill(pid, 'SIGSTOP');
    try {
      await moveIn(server, 1, 10);
      await untilRefused('is held up: the server has stopped answering');
    } finally {
      process.kill(pid, 'SIGCONT');
    }
    await expectRowsOf(server, port);
  });

  test('reads name the process whose lock on the catalog the stream waits for', async () => {
    const [writer, locker] = [new pg.Client(server.url), new pg.Client(server.url)];
    for (const client of [writer, locker]) {
      await client.connect();
      cleanups.push(() => client.end());
    }
    const [{ pid }] = (await locker.query<{ pid: number }>('SELECT pg_backend_pid() pid')).rows;
    // The stream looks up the name of a transaction's origin. None of the node's own queries reads that table.
    await writer.query("SELECT pg_replication_origin_create('other'), pg_replication_origin_session_setup('other')");
    await locker.query('BEGIN; LOCK pg_catalog.pg_replication_origin');
    await writer.query('SELECT move(1, 5)');
    await untilRefused(`waits for a lock of process ${pid}. End that transaction`);
    await locker.query('COMMIT');
    await expectRowsOf(server, port);
  });

  test('reads go on while commits wait for a synchronous standby that is away', async () => {
    await set('synchronous_standby_names', 'away');
    await server.sql('SET synchronous_commit = off; SELECT move(1, 5)');
    await expectRowsOf(server, port);
    await set('synchronous_standby_names', '');
  });

  // Earlier versions lack the setting.
  if (postgresMajorVersion() >= 17)
    test('reads and the status name the slots of synchronized_standby_slots that hold it back', async () => {
      for (const slot of ['replica_1', 'replica_2'])
        await server.sql(`SELECT pg_create_physical_replication_slot('${slot}', true)`);
      await set('synchronized_standby_slots', 'replica_1, Replica_2');
      await server.sql("SELECT pg_drop_replication_slot('replica_2')");
      await moveIn(server, 1, 10);
      const reason =
        'PostgreSQL sends no change before the standbys of synchronized_standby_slots have it, and slot replica_2 does not exist, ' +
        "and slot replica_1 has no standby connected. Let the standby catch up, or take its slot out of that setting and reload the server's configuration";
      await untilRefused(reason);
      const lags = async (): Promise<string[]> =>
        (await problemsOf(port)).flatMap(({ code, detail }) => (code === 'view-lag' ? detail : []));
      await untilTrue('view-lag', async () => /topics (\w+, ){2}\w+ have been behind/.test((await lags()).join()));
      expect(await lags()).toEqual([expect.stringContaining(`${reason}. This also holds up view branches`)]);

      await set('synchronized_standby_slots', '');
      await expectRowsOf(server, port);
      await untilTrue('the end of view-lag', async () => (await lags()).length === 0);
    });
});
