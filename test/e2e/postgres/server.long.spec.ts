import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { topic } from '#views';
import { terminalText } from '../../../apps/cli/src/terminal-text.js';
import { hasPostgres } from '../../support/postgres-server.js';
import { untilTrue } from '../../support/until-true.js';
import { FollowedDatabase } from './followed-database.js';

const orders = topic('orders', { value: z.object({ n: z.int() }), postgres: { table: 'orders' } });
const ORDERS = 'create table orders (id int primary key, n int not null); insert into orders values (1, 1)';

const untilRows = (db: FollowedDatabase): Promise<void> =>
  untilTrue('a default read', () => db.rows('orders').then(Boolean, () => false));

(hasPostgres("a followed database's own work") ? describe : describe.skip)('a followed database', () => {
  const db = new FollowedDatabase({ settings: { autovacuum_naptime: 1 } });

  test('gives a table to the publication while autovacuum works on it', async () => {
    await db.sql(
      `${ORDERS}; alter table orders set (autovacuum_vacuum_cost_delay = 100, autovacuum_vacuum_cost_limit = 1), add note text`,
    );
    await db.server.sql(
      "insert into orders select i, 1, repeat('x', 1500) from generate_series(2, 4000) i; delete from orders where id > 1",
      undefined,
      db.url,
    );
    await untilTrue(
      'autovacuum',
      async () => (await db.sql("select from pg_stat_activity where query like 'autovacuum: %orders%'")).length > 0,
    );
    await db.follow([orders]);
    expect(await db.rows('orders')).toEqual({ 1: { n: 1 } });
  });

  test('keeps its updates beside a generated column in a replica identity, which version 18 has to publish', async () => {
    await db.sql(`${ORDERS}; alter table orders replica identity full, add twice int generated always as (2 * n) stored;
      create publication ${db.slot} with (publish_via_partition_root = true)`);
    const refusal = expect.stringMatching(/generated column twice in its replica identity.* REPLICA IDENTITY DEFAULT/);
    const isRefused = db.server.majorVersion >= 18;
    expect(await db.dryRun([orders])).toEqual(isRefused ? [refusal] : []);
    await db.follow([orders]);
    await db.sql('update orders set n = 2');
    expect(await (isRefused ? db.refusal('orders') : db.rows('orders'))).toEqual(isRefused ? refusal : { 1: { n: 2 } });
  });

  test('streams a stored generated column from version 18 on, and a new expression copies the table', async () => {
    await db.sql('create table orders (id int primary key, n int generated always as (2 * id) stored)');
    await db.follow([orders]);
    if (db.server.majorVersion < 18) return expect(await db.refusal('orders')).toMatch(/generates its column n/);
    await db.rows('orders');
    await db.sql('insert into orders values (1)');
    expect(await db.rows('orders')).toEqual({ 1: { n: 2 } });
    await db.sql('alter table orders alter n set expression as (3 * id)');
    expect(await db.rows('orders')).toEqual({ 1: { n: 3 } });
  });

  test('answers a role that may not send messages, beside an open transaction', async () => {
    const url = db.url.replace('postgres@', 'mute@');
    const [{ emit }] = await db.sql(
      "select string_agg(oid::regprocedure::text, ',') emit from pg_proc where proname = 'pg_logical_emit_message'",
    );
    await db.sql(`${ORDERS}; create role mute login replication; alter database ${db.slot} owner to mute; alter table orders owner to mute;
      comment on role mute is 'tideline'; revoke execute on function ${emit} from public`);
    const [warning] = await db.dryRun([orders], url);
    await db.follow([orders], { postgres: url });
    await db.rows('orders');
    await (await db.connect()).query('begin; insert into orders values (2, 2)');
    expect([await db.rows('orders'), await db.problems()]).toEqual([{ 1: { n: 1 } }, []]);
    await db.sql(/^warning: .* Run: (GRANT EXECUTE .*)/.exec(warning)![1]);
    expect(await db.dryRun([orders], url)).toEqual([]);
  });

  test('is advised of the role and the parameters of its managed service', async () => {
    await db.sql(
      `${ORDERS}; create role rds_replication; create role managed login; comment on role managed is 'tideline'`,
    );
    await db.sql('alter system set max_slot_wal_keep_size = -1');
    await db.sql('select pg_reload_conf()');
    try {
      const findings = (await db.dryRun([orders], db.url.replace('postgres@', 'managed@'))).join('\n');
      expect(findings).toMatch(/GRANT rds_replication TO "managed".* in the parameters of your database service/s);
      expect(findings).not.toContain('ALTER SYSTEM');
      await db.follow([orders]);
      await db.untilProblem(/^slot-unbounded/);
      const adviceAs = async (former: string, role: string): Promise<string[]> => {
        await db.sql(`alter role ${former} rename to ${role}`);
        return db.dryRun([orders]);
      };
      expect(await adviceAs('rds_replication', 'supabase_admin')).toEqual([
        expect.stringMatching(/Set max_slot_wal_keep_size = '10GB' in the parameters of your database service$/),
      ]);
      expect(await adviceAs('supabase_admin', 'neon_superuser')).toEqual([
        expect.stringMatching(/Set an alert on the server's storage$/),
      ]);
      await db.sql('alter role neon_superuser rename to azure_pg_admin');
      await db.untilNoProblem();
    } finally {
      await db.sql('alter system reset max_slot_wal_keep_size');
      await db.sql(
        'drop role if exists rds_replication, supabase_admin, neon_superuser, azure_pg_admin; select pg_reload_conf()',
      );
    }
  });

  test('gets SQL that works although a terminal shows no control character of a name', async () => {
    const name = 'it\'s\n"a\\b"\u202e';
    const quoted = `"${name.replaceAll('"', '""')}"`;
    await db.sql(`create table ${quoted} (n int not null); create unique index "by\tn" on ${quoted} (n)`);
    const topics = [
      topic('odd', { value: z.object({ n: z.int() }), postgres: { table: name } }),
      topic('filled', { value: z.object({ n: z.int() }), postgres: { into: `${name}2` } }),
    ];
    const statements = (await db.dryRun(topics)).map((line) => /Run: (.*)/s.exec(line)![1]);
    expect(statements).toHaveLength(2);
    for (const statement of statements) await db.sql(terminalText(statement));
    expect(await db.dryRun(topics)).toEqual([]);
  });

  test('leaves its publication to a pg_restore that is under way', async () => {
    await db.sql(ORDERS);
    await db.follow([orders]);
    await db.server.run('pg_dump', '-Fc', '-f', 'dump', db.url);
    const restoring = await db.connect();
    await restoring.query(`set application_name = pg_restore; update orders set n = 2; drop publication ${db.slot}`);
    expect(await db.refusal('orders')).toMatch(/pg_restore is connected/);
    await db.server.run('pg_restore', '--clean', '--if-exists', '--exit-on-error', '-d', db.url, 'dump');
    await restoring.query('reset application_name');
    expect(await db.rows('orders')).toEqual({ 1: { n: 1 } });
  });

  test("can be dropped and created again beside a running node, with the manual's statements", async () => {
    await db.sql(ORDERS);
    await db.follow([orders]);
    await db.rows('orders');
    for (const sql of [
      `ALTER DATABASE ${db.slot} ALLOW_CONNECTIONS false`,
      `SELECT pg_terminate_backend(active_pid, 5000) FROM pg_replication_slots WHERE database = '${db.slot}'`,
      `DROP DATABASE ${db.slot} WITH (FORCE)`,
      `CREATE DATABASE ${db.slot}`,
    ])
      await db.server.sql(sql);
    await db.server.sql(`${ORDERS}; update orders set id = 2`, undefined, db.url);
    expect(await db.rows('orders')).toEqual({ 2: { n: 1 } });
  });

  test('is told which setting to raise when no slot is free for a copy, which goes on once one is', async () => {
    await db.sql(ORDERS);
    await db.follow([orders]);
    await untilRows(db);
    await db.sql(`select pg_create_physical_replication_slot('spare' || n) from generate_series(1,
      current_setting('max_replication_slots')::int - (select count(*) from pg_replication_slots)::int) n`);
    await db.sql('alter table orders alter n type bigint');
    await db.untilProblem(/copy of table orders .* raise max_replication_slots/);
    await db.sql("select pg_drop_replication_slot(slot_name) from pg_replication_slots where slot_name like 'spare%'");
    await untilRows(db);
  });

  test('is not advised to drop the slot of another database', async () => {
    await db.sql(ORDERS);
    await db.server.sql(`select pg_create_logical_replication_slot($1, 'pgoutput')`, [db.slot]);
    await db.follow([orders]);
    expect(await db.refusal('orders')).toMatch(/belongs to the database postgres .*--postgres-slot$/);
  });
});

const programs = process.env['TIDELINE_TEST_POSTGRES_17_4_BIN'];
if (programs === undefined)
  process.stderr.write('skipped: an outdated PostgreSQL needs TIDELINE_TEST_POSTGRES_17_4_BIN\n');

(programs === undefined ? describe.skip : describe)('PostgreSQL 17.4', () => {
  const db = new FollowedDatabase({ programs: programs! });

  test('is reported, and gets a table into the publication only while no transaction writes it', async () => {
    await db.sql(`${ORDERS}; alter schema public rename to hidden`);
    await db.follow([orders]);
    await db.untilProblem(/^postgres-outdated: .* 17.5 or later/);
    const writer = await db.connect();
    await writer.query('begin; insert into hidden.orders values (2, 2)');
    await db.sql('alter schema hidden rename to public');
    expect(await db.refusal('orders')).toMatch(/is not published yet: an open transaction/);
    await db.sql('insert into orders values (3, 3)');
    await writer.query('commit');
    await untilRows(db);
    await db.sql('update orders set n = 4');
    expect(await db.rows('orders')).toEqual({ 1: { n: 4 }, 2: { n: 4 }, 3: { n: 4 } });
  });
});
