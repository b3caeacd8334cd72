import { beforeAll, describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { topic } from '#views';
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
});
