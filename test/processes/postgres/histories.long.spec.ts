import { join } from 'node:path';
import { describe, expect, test } from '@jest/globals';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { TIDELINE, askTideline } from '../../support/command-line.js';
import { Forwarder } from '../../support/forwarder.js';
import {
  hasPostgres,
  postgresMajorVersion,
  startPostgres,
  type PostgresOptions,
  type PostgresServer,
} from '../../support/postgres-server.js';
import { startRealCluster } from '../../support/real-cluster.js';
import { startNodeProcess } from '../../support/test-process.js';
import { untilTrue } from '../../support/until-true.js';
import { argsOf } from '../backup/shop.js';
import {
  BANK_SQL,
  EVENT_TOPICS,
  bankViewsFile,
  expectEventsOf,
  expectRowsOf,
  gapsOf,
  moveIn,
  movesOf,
  problemsOf,
  projectFolder,
  untilFollowing,
} from './bank.js';

const startServer = async (options?: PostgresOptions): Promise<PostgresServer> => {
  const server = await startPostgres(options);
  cleanups.push(() => server.stop());
  return server;
};

const baseBackupOf = (server: PostgresServer, ...more: string[]): Promise<PostgresServer> =>
  startServer({
    fill: (copy) => copy.run('pg_basebackup', '-d', server.url, '-D', copy.folder, '-Nc', 'fast', ...more),
  });

const untilSql = (server: PostgresServer, what: string, condition: string): Promise<void> =>
  untilTrue(what, async () => (await server.sql(condition)).length > 0);

const untilUnused = (server: PostgresServer): Promise<void> =>
  untilSql(server, 'the slot to be unused', 'SELECT FROM pg_replication_slots WHERE NOT active');

/** Waits until the node has stored and confirmed a position after all present transactions. */
const untilConfirmed = async (server: PostgresServer): Promise<void> => {
  const [{ lsn }] = await server.sql<{ lsn: string }>('SELECT pg_current_wal_flush_lsn() AS lsn');
  await untilSql(server, 'the confirmation', `SELECT FROM pg_replication_slots WHERE confirmed_flush_lsn >= '${lsn}'`);
};

/** Starts a node that follows a bank through an address, which can lead to another server later. */
const startFollowing = async (settings?: PostgresOptions['settings']) => {
  const server = await startServer({ ...(settings && { settings }) });
  await server.sql(BANK_SQL);
  const address = await Forwarder.start(server.port);
  cleanups.push(() => address.close());
  const given = { views: bankViewsFile(), postgres: `postgres://postgres@127.0.0.1:${address.port}/postgres` };
  const cluster = await startRealCluster({ nodes: 1, given });
  cleanups.push(() => cluster.stop());
  const port = cluster.launcher.processes[0].basePort;
  await untilFollowing(port);
  await moveIn(server, 1, 100);
  await expectRowsOf(server, port);
  return { server, address, cluster, given, port };
};

/** Makes changes that the other server of a test does not have. */
const diverge = async (server: PostgresServer, first: number): Promise<void> => {
  await moveIn(server, first, first + 20);
  await server.sql(`DELETE FROM accounts WHERE id = ${first}; INSERT INTO accounts VALUES (${1000 + first}, 9)`);
};

/** Checks that the rows are right, that the gap is reported, and that later events arrive. */
const expectRepaired = async (server: PostgresServer, port: number): Promise<void> => {
  await expectRowsOf(server, port);
  await untilTrue('the gap', async () => (await gapsOf(port)).length === EVENT_TOPICS.length);
  await moveIn(server, 200, 200);
  await expectRowsOf(server, port);
  for (const topic of EVENT_TOPICS) expect((await movesOf(port, topic))['200']).toEqual([1]);
};

/** Checks that all rows and events have arrived, and that the server has not been asked for a copy since its start. */
const expectUnbroken = async (server: PostgresServer, port: number): Promise<void> => {
  await expectRowsOf(server, port);
  await expectEventsOf(server, port);
  expect(await gapsOf(port)).toEqual([]);
  expect(server.process.output).toContain('START_REPLICATION');
  expect(server.process.output).not.toContain('CREATE_REPLICATION_SLOT');
};

(hasPostgres('following PostgreSQL through failovers and restores') ? describe : describe.skip)('a node', () => {
  test('repairs its rows and reports a gap after its slot was dropped', async () => {
    const { server, address, port } = await startFollowing();
    address.disconnect();
    await untilUnused(server);
    await diverge(server, 10);
    await server.sql(`SELECT pg_drop_replication_slot('tideline')`);
    address.target = server.port;
    await expectRepaired(server, port);
  });

  test('repairs its rows and reports a gap after its slot has passed max_slot_wal_keep_size', async () => {
    const { server, address, port } = await startFollowing({ max_slot_wal_keep_size: '1MB' });
    address.disconnect();
    await untilUnused(server);
    for (const first of [10, 50, 90]) {
      await diverge(server, first);
      await server.sql('SELECT pg_switch_wal(); CHECKPOINT');
    }
    expect(await server.sql('SELECT wal_status FROM pg_replication_slots')).toEqual([{ wal_status: 'lost' }]);
    address.target = server.port;
    await expectRepaired(server, port);
  });

  test('takes back what a promoted standby lacks, and reports a gap', async () => {
    const { server, address, port } = await startFollowing();
    const standby = await baseBackupOf(server, '--write-recovery-conf');
    await standby.shutDown();
    await diverge(server, 10);
    await expectRowsOf(server, port);
    await untilConfirmed(server);
    await server.crash();
    await standby.restart();
    address.target = standby.port;
    await standby.sql('SELECT pg_promote()');
    await diverge(standby, 50);
    await expectRepaired(standby, port);
  });

  test('goes on without a gap or a copy after two promotions that have kept its slot', async () => {
    const { server, address, port } = await startFollowing({ log_replication_commands: 'on' });
    address.disconnect();
    for (const first of [1, 11]) {
      await server.shutDown();
      server.write('standby.signal', '');
      await server.restart();
      await server.sql('SELECT pg_promote()');
      await moveIn(server, first, first + 20);
    }
    address.target = server.port;
    await expectUnbroken(server, port);
  });

  test('keeps the later events of a promoted server that has its slot but lacks a commit, and reports the gap', async () => {
    const { server, address, port } = await startFollowing();
    await server.shutDown();
    const fill = (copy: PostgresServer) => copy.run('/bin/cp', '-a', `${server.folder}/.`, copy.folder);
    const standby = await startServer({ fill, files: { 'standby.signal': '' } });
    await server.restart();
    await diverge(server, 10);
    await expectRowsOf(server, port);
    await server.crash();
    await standby.sql('SELECT pg_promote()');
    await moveIn(standby, 150, 150);
    address.target = standby.port;
    await expectRepaired(standby, port);
    for (const topic of EVENT_TOPICS) expect((await movesOf(port, topic))['150']).toEqual([1]);
    expect(JSON.stringify(await problemsOf(port))).toContain('transactions that had already arrived may be undone');
  });

  if (postgresMajorVersion() >= 17) {
    test('goes on without a gap or a copy on a standby that has synchronized its slot', async () => {
      const { server, address, port } = await startFollowing({
        hot_standby_feedback: 'on',
        log_replication_commands: 'on',
      });
      const standby = await baseBackupOf(server, '--write-recovery-conf', '--create-slot', '--slot', 'standby');
      // The standby keeps the slot only once that has passed the standby's own oldest position.
      await untilTrue('the synchronized slot', async () => {
        await server.sql('SELECT pg_log_standby_snapshot()');
        await untilConfirmed(server);
        await standby.sql('SELECT pg_sync_replication_slots()').catch(() => undefined);
        return (await standby.sql('SELECT FROM pg_replication_slots WHERE synced AND NOT temporary')).length > 0;
      });
      await moveIn(server, 1, 20);
      await server.shutDown();
      await standby.sql('SELECT pg_promote()');
      await moveIn(standby, 1, 20);
      address.target = standby.port;
      await expectUnbroken(standby, port);
    });

    test('knows its slot after pg_upgrade, and keeps the events in it', async () => {
      const { server, address, port } = await startFollowing();
      const upgraded = await startServer();
      // `pg_upgrade` refuses a slot with unconfirmed changes, and the node confirms once a second.
      await untilConfirmed(server);
      await Promise.all([server.shutDown(), upgraded.shutDown()]);
      address.disconnect();
      const ports = ['-p', String(server.port), '-P', String(upgraded.port)];
      await upgraded.run(
        'pg_upgrade',
        '-N',
        '-U',
        'postgres',
        '-b',
        server.programs,
        '-d',
        server.folder,
        '-D',
        upgraded.folder,
        ...ports,
      );
      await upgraded.restart();
      await moveIn(upgraded, 1, 20);
      address.target = upgraded.port;
      await expectRowsOf(upgraded, port);
      await expectEventsOf(upgraded, port);
    });
  }

  test('follows a server that is restored from a base backup', async () => {
    const { server, address, port } = await startFollowing();
    const restored = await baseBackupOf(server);
    await diverge(server, 10);
    await expectRowsOf(server, port);
    await server.crash();
    await diverge(restored, 50);
    address.target = restored.port;
    await expectRepaired(restored, port);
  });

  // Such a copy has the slot, the system's id and the timeline of the original.
  test.each([
    ['is behind the stored position', 'SELECT'],
    ['has passed the stored position', `CREATE TABLE other AS SELECT generate_series(1, 50000)`],
  ])("follows a plain copy of the server's folder that %s", async (_case, later) => {
    const { server, address, port } = await startFollowing();
    await server.shutDown();
    const restored = await startServer({
      fill: (copy) => copy.run('/bin/cp', '-a', `${server.folder}/.`, copy.folder),
    });
    await server.restart();
    await diverge(server, 10);
    await server.sql('CREATE TABLE padding AS SELECT generate_series(1, 10000)');
    await expectRowsOf(server, port);
    await untilConfirmed(server);
    await server.crash();
    await diverge(restored, 50);
    await restored.sql(later);
    address.target = restored.port;
    await expectRepaired(restored, port);
  });

  test('that is restored from a backup repairs its rows, and reports the events since then as a gap', async () => {
    const { server, cluster, given, port } = await startFollowing();
    const [saved, restored] = ['saved', 'restored'].map((name) => join(projectFolder(), name));
    await askTideline(['backup', saved, '-a', cluster.addresses[0]]);
    await diverge(server, 10);
    await expectRowsOf(server, port);
    await untilConfirmed(server);
    await cluster.launcher.stop();
    await askTideline(['restore', saved, '--data-dir', restored]);
    const node = await startNodeProcess([TIDELINE, 'start', ...argsOf({ ...given, 'data-dir': restored })]);
    cleanups.push(() => node.stop());
    await expectRepaired(server, node.basePort);
  });

  test('does not hold up a fast shutdown while a copy waits, and loses nothing by it', async () => {
    const { server, port } = await startFollowing({ wal_sender_timeout: 0 });
    const open = server.sql('SELECT txid_current(), pg_sleep(200)').catch(() => undefined);
    await untilSql(server, 'the open transaction', `SELECT FROM pg_stat_activity WHERE wait_event = 'PgSleep'`);
    await server.sql('ALTER TABLE accounts ALTER cents TYPE bigint');
    await untilSql(server, 'the copy', `SELECT FROM pg_stat_activity WHERE wait_event = 'transactionid'`);
    await moveIn(server, 1, 10);
    const shutdown = server.shutDown();
    await untilTrue('the shutdown', async () => !server.process.running);
    await Promise.all([open, shutdown]);
    await server.restart();
    await expectRowsOf(server, port);
    await expectEventsOf(server, port);
    expect(await gapsOf(port)).toEqual([]);
  });

  test('does not hold up a fast shutdown for good when it has stopped answering', async () => {
    const { server, address } = await startFollowing({ wal_sender_timeout: 0 });
    address.silence('all');
    await moveIn(server, 1, 10);
    const shutdown = server.shutDown();
    await untilTrue('the shutdown', async () => !server.process.running);
    await shutdown;
  });
});
