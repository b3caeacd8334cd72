import { beforeAll, describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { LogEnd, PostgresConnection, QUIET_AFTER_REPEATS, tableShapesOf, watchedOf } from '#postgres';
import { topic } from '#views';
import { VirtualTime } from '../../../libs/command-log/src/testing/index.js';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { hasPostgres, postgresMajorVersion } from '../../support/postgres-server.js';
import { FollowedDatabase } from './followed-database.js';
import { OF_PARTITIONED, OF_PLAIN, OF_SCHEMA, OF_SCHEMA_SETUP, PARTITIONED, PLAIN } from './migration-forms.js';

const value = z.object({ n: z.unknown(), name: z.unknown(), mood: z.unknown(), moods: z.unknown(), pair: z.unknown() });
const IN_SQL = `select coalesce(json_object_agg(id, json_build_object('n', n, 'name', name, 'mood', mood, 'moods', moods, 'pair', pair::text)), '{}') rows from t`;

const MAJOR_VERSION = postgresMajorVersion();
const SCENES = [
  ['a table', PLAIN, OF_PLAIN, 14],
  ['a partitioned table', PARTITIONED, OF_PARTITIONED, 15],
  ['a published schema', OF_SCHEMA_SETUP, OF_SCHEMA, 15],
] as const;

(hasPostgres('migrations of followed tables') ? describe : describe.skip)('a topic', () => {
  const db = new FollowedDatabase({
    isShared: true,
    settings: { max_prepared_transactions: 1, allow_in_place_tablespaces: 'on' },
  });

  /** The node and the migrations have the role that owns the tables, and is no superuser. */
  const migrate = async (sql: string | readonly string[]): Promise<void> => {
    for (const each of ['set role shop', sql, 'reset role'].flat()) await db.sql(each.replaceAll('PUB', db.slot));
  };
  const expectRows = async (): Promise<void> => expect(await db.rows('t')).toEqual((await db.sql(IN_SQL))[0]['rows']);

  beforeAll(async () => {
    await db.sql(`create role shop login replication; alter database ${db.slot} owner to shop; set search_path = shop;
      create access method other type table handler heap_tableam_handler`);
    await db.sql("create tablespace other owner shop location ''");
    await db.follow([topic('t', { value, postgres: { table: 'shop.t' } })], {
      postgres: db.url.replace('postgres@', 'shop@'),
    });
  });

  for (const [scene, setup, forms, sceneVersion] of SCENES)
    for (const [sql, outcome, version = sceneVersion] of forms) {
      if (version > MAJOR_VERSION) continue;
      test(`of ${scene} ${typeof outcome === 'string' ? outcome : 'stops'} after: ${[sql].flat().join('; ')}`, async () => {
        await migrate(`drop schema if exists shop cascade; create schema shop; ${setup}`);
        await expectRows();
        const { copies } = db;
        await migrate(sql);
        if (typeof outcome !== 'string') {
          const refusal = await db.refusal('t');
          expect(refusal).toMatch(outcome.stops);
          // The application's updates go on, whatever has become of the table.
          for (const { name } of await db.sql(
            "select oid::regclass name from pg_class where relname in ('t', 'away') and relkind in ('r', 'p')",
          ))
            await db.sql(`update ${name} set name = name || '!'`);
          await db.sql(outcome.remedy?.replaceAll('PUB', db.slot) ?? /Run: (.*;)/.exec(refusal)![1]);
        }
        await expectRows();
        await db.sql("update t set n = 50 where id = 1; insert into t (id, name, pair) values (50, 'new', null)");
        await expectRows();
        expect(db.copies > copies).toBe(outcome !== 'follows');
      });
    }

  test('shows a prepared migration that logs no rows to the first read after its commit, although the database was quiet', async () => {
    await migrate(`drop schema if exists shop cascade; create schema shop; ${PLAIN}`);
    await expectRows();
    await migrate(`begin; alter type mood rename value 'calm' to 'still'; prepare transaction 'quiet'`);
    const before = await db.rows('t');
    for (let i = 0; i < 2 * QUIET_AFTER_REPEATS; i++) await db.rows('t');
    await migrate("commit prepared 'quiet'");
    expect(await db.rows('t')).not.toEqual(before);
    await expectRows();
  });

  test('has a stamp that is computed only after a transaction has ended, and shows a migration that was open before', async () => {
    await db.sql(`create table public.days (day int primary key) partition by range (day);
      create table public.early partition of public.days for values from (0) to (10) partition by range (day);
      create table public.first partition of public.early for values from (0) to (1)`);
    const [connection, migration] = [new PostgresConnection(db.url, { name: 'stamp' }), await db.connect()];
    cleanups.push(
      () => connection.close(),
      () => migration.end(),
    );
    const topics = [{ name: 'days', kind: 'table', origin: 'days', fields: [] }] as const;
    const watched = watchedOf('none', topics, await tableShapesOf(connection, 'none', topics));
    const time = new VirtualTime();
    const end = new LogEnd(connection, { reached: 0 }, { clock: time, scheduler: time });
    const scansOfLinks = async (): Promise<unknown> =>
      await connection.rows("select seq_scan + idx_scan from pg_stat_xact_sys_tables where relname = 'pg_inherits'");

    await migration.query('begin; create table public.second partition of public.early for values from (1) to (2)');
    // A later transaction ends first, so the migration's commit leaves the highest id of the snapshot as it is.
    await db.sql('select pg_current_xact_id()');
    // All statements of this transaction have one snapshot, whatever else the server does meanwhile.
    await connection.rows('begin isolation level repeatable read');
    const [before, scans] = [await end.stamp(watched), await scansOfLinks()];
    expect([await end.stamp(watched), await scansOfLinks()]).toEqual([before, scans]);
    await connection.rows('commit');
    expect(await end.stamp(watched)).toBe(before);
    await migration.query('commit');
    expect(await end.stamp(watched)).not.toBe(before);
  });
});
