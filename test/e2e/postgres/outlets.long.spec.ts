import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import type { Cluster } from '#api';
import { PostgresConnection, outletProblemsOf, postgresSinkOf } from '#postgres';
import { count, outletTopicsOf, sum, table, topic, topicsOf } from '#views';
import { hasPostgres } from '../../support/postgres-server.js';
import { untilTrue } from '../../support/until-true.js';
import { FollowedDatabase } from './followed-database.js';

const value = z.object({ name: z.string(), totalCents: z.int().default(0) });
const rows = topic('rows', { value, partitions: 3, postgres: { into: 'rows' } });
const others = topic('others', { value, postgres: { into: 'others' } });
const tableOf = (name: string): string => `create table ${name} (key text primary key, name text, total_cents int);`;

test.each([
  ['both fill public.rows', [rows, topic('twin', { value, postgres: { into: 'public.rows' } })]],
  ['needs a view', [topic('blind', { value, view: { kind: 'none' }, postgres: { into: 'rows' } })]],
  ['tells no fields', [topic('plain', { value: z.number(), postgres: { into: 'rows' } })]],
])('declarations are refused with "%s"', (reason, topics) => {
  expect(() => topicsOf({ definitions: [], topics })).toThrow(reason);
});

(hasPostgres('outlets') ? describe : describe.skip)('a topic with into', () => {
  const db = new FollowedDatabase();
  const until = async (sql: string, expected: unknown): Promise<void> => {
    let found: unknown;
    const isEqual = async (): Promise<boolean> => {
      found = Object.values((await db.sql(sql))[0])[0];
      return JSON.stringify(found) === JSON.stringify(expected);
    };
    await untilTrue(sql, isEqual).catch(async () => expect([found, await db.problems()]).toEqual([expected, []]));
  };
  const untilNames = (names: object, name = 'rows'): Promise<void> =>
    until(`select coalesce(json_object_agg(key, name order by key), '{}') from ${name}`, names);
  const put = (key: string, row: object, to = 'rows') => db.node.client.set(to, key, JSON.stringify(row));

  test("has the rows of a view of the team's own table, and shows itself in the status and the metrics", async () => {
    await db.sql(`create table orders (id int primary key, customer text, cents int);
      insert into orders values (1, 'ann', 5), (2, 'bob', 7), (3, 'ann', 1);
      create schema reports; create table reports.revenue (key text primary key, orders int, "Sum" numeric);
      insert into reports.revenue select 'stray' || n, 0, 0 from generate_series(1, 2500) n`);
    const order = z.object({ customer: z.string(), cents: z.int() });
    const postgres = { into: 'reports.revenue', columns: { cents: 'Sum' } };
    const target = topic('revenue-rows', {
      value: z.object({ orders: z.int(), cents: z.int() }),
      partitions: 8,
      postgres,
    });
    const revenue = table(topic('orders', { value: order, postgres: { table: 'orders' } }))
      .groupBy(({ customer }) => ({ customer }))
      .aggregate({ orders: count(), cents: sum(({ cents }) => cents) })
      .view({ name: 'revenue', version: 1, publishTo: 'revenue-rows' });
    const { url } = await db.follow([target, revenue]);
    const all = `select string_agg(concat_ws(' ', key, orders, "Sum"), ', ' order by key) from reports.revenue`;
    await until(all, 'ann 2 6, bob 1 7');
    await db.sql(`update orders set customer = 'cy' where id = 2`);
    await until(all, 'ann 2 6, cy 1 7');

    const outletsOf = async () => ((await (await fetch(`${url}/v1/cluster`)).json()) as Cluster).outlets;
    await untilTrue('the status', async () => (await outletsOf())?.[0]?.state === 'following');
    expect(await outletsOf()).toMatchObject([{ topic: 'revenue-rows', sink: 'postgres', target: 'reports.revenue' }]);
    expect(await (await fetch(`${url}/metrics`)).text()).toMatch(/^tideline_outlet_up{topic="revenue-rows".*} 1$/m);
    expect(await db.sql(`select from pg_stat_activity where application_name = 'tideline outlet'`)).toHaveLength(1);
  });

  test('gives each column its type, whatever the names are', async () => {
    const cases: Record<string, [type: string, json: unknown, text: string | null]> = {
      big: ['bigint', '9007199254740993', '9007199254740993'],
      price: ['numeric', '12345678901234567890.12', '12345678901234567890.12'],
      nan: ['float8', 'NaN', 'NaN'],
      yes: ['boolean', true, 'true'],
      bytes: ['bytea', 'AP8=', '\\x00ff'],
      blobs: ['blob[]', ['AP8=', null], '{"\\\\x00ff",NULL}'],
      grid: ['int[]', [[1], [null]], '{{1},{NULL}}'],
      tags: ['text[]', ['a,"b', 'NULL'], '{"a,\\"b","NULL"}'],
      at: ['timestamptz', '2026-03-01T07:10:11.000123Z', '2026-03-01 07:10:11.000123+00'],
      local: ['timestamp', '2026-03-01T09:10:11.000123+02:00', '2026-03-01 07:10:11.000123'],
      start: ['timestamptz', 86_400_001, '1970-01-02 00:00:00.001+00'],
      span: ['interval', 'P1DT2H', '1 day 02:00:00'],
      doc: ['jsonb', { a: [1] }, '{"a": [1]}'],
      word: ['json', 'text', '"text"'],
      none: ['text', null, null],
      'x"; --$1': ['text', "'); drop table t; --", "'); drop table t; --"],
    };
    const each = Object.entries(cases).map(([name, [type, json, text]]) => {
      return { name, quoted: `"${name.replaceAll('"', '""')}"`, type, json, text };
    });
    await db.sql(`set timezone = 'UTC'; create domain blob as bytea;
      create table "Odd ""one" (key varchar(20) primary key, ${each.map(({ quoted, type }) => `${quoted} ${type}`).join()})`);
    const shape = Object.fromEntries(each.map(({ name }) => [name, z.unknown()]));
    await db.follow([topic('rows', { value: z.object(shape), postgres: { into: 'Odd "one' } })]);
    await put("ü'{,}\\", Object.fromEntries(each.map(({ name, json }) => [name, json])));
    const texts = `select (select array[key::text, ${each.map(({ quoted }) => `${quoted}::text`).join()}] from "Odd ""one")`;
    await until(texts, ["ü'{,}\\", ...each.map(({ text }) => text)]);
    await db.node.client.del('rows', "ü'{,}\\");
    await until(texts, null);
  });

  test('is filled again after TRUNCATE, a new table and lost positions, and no trigger sees a row twice', async () => {
    await db.sql(tableOf('rows'));
    const { client } = await db.follow([rows]);
    const records = Array.from({ length: 3000 }, (_, n) => ({ key: `k${n}`, value: JSON.stringify({ name: `${n}` }) }));
    await client.append('rows', records);
    const isWhole = (): Promise<void> =>
      until(
        `select count(*) filter (where key = 'k' || name and total_cents = 0) || '/' || count(*) from rows`,
        '3000/3000',
      );
    await isWhole();
    await db.sql('truncate rows');
    await isWhole();
    await db.sql(`drop table rows; ${tableOf('rows')} create table seen (key text);
      create function see() returns trigger language plpgsql as 'begin insert into seen values (new.key); return new; end';
      create trigger see after insert or update on rows for each row execute function see()`);
    await isWhole();
    await db.sql(
      `update rows set name = 'wrong' where key = 'k1'; insert into rows values ('stray'); drop schema tideline cascade`,
    );
    await isWhole();
    await until(`select count(*)::int from seen where key not in ('k1', 'stray')`, 2999);
  });

  test('stops alone at a refused row and names it, until the entry or the table is changed', async () => {
    await db.sql(
      `${tableOf('rows')} ${tableOf('others')} alter table rows add constraint short check (length(name) < 5)`,
    );
    const { client } = await db.follow([topic('rows', { value, postgres: { into: 'rows' } }), others]);
    await untilTrue(
      'the positions',
      async () => (await db.sql(`select from pg_tables where tablename = 'positions'`)).length > 0,
    );
    const names = { a: 'ann', b: 'barbara', c: 'cy' };
    await client.append(
      'rows',
      Object.entries(names).map(([key, name]) => ({ key, value: JSON.stringify({ name }) })),
    );
    await db.untilProblem(/^outlet-stopped: node 1: topic rows does not reach rows: .*key "b": .*constraint "short"/);
    await put('o', { name: 'other' }, 'others');
    await untilNames({ o: 'other' }, 'others');
    await db.sql('alter table rows drop constraint short');
    await untilNames(names);
    await put('c', { name: 'n\0l' });
    await db.untilProblem(/key "c"/);
    await client.del('rows', 'c');
    await untilNames({ a: 'ann', b: 'barbara' });
    await untilTrue('no problem', async () => (await db.problems()).length === 0);
  });

  test('passes a unique value from one row to another, although the later row comes first', async () => {
    await db.sql(`${tableOf('rows')} create unique index on rows (name)`);
    const { client } = await db.follow([topic('rows', { value, postgres: { into: 'rows' } })]);
    await put('a', { name: 'x' });
    await untilNames({ a: 'x' });
    const changes = [
      ['b', 'y'],
      ['a', 'z'],
      ['b', 'x'],
    ];
    await client.append(
      'rows',
      changes.map(([key, name]) => ({ key, value: JSON.stringify({ name }) })),
    );
    await untilNames({ a: 'z', b: 'x' });
  });

  const putNames = (names: Record<string, string>) =>
    db.node.client.append(
      'rows',
      Object.entries(names).map(([key, name]) => ({ key, value: JSON.stringify({ name }) })),
    );

  test("swaps unique values with the team's own columns kept, and stops at a value that two entries have", async () => {
    await db.sql(`${tableOf('rows')} create unique index on rows (name);
      alter table rows add id int generated always as identity, add note text; create table notes (key text references rows)`);
    await db.follow([topic('rows', { value, postgres: { into: 'rows' } })]);
    await putNames({ a: 'x', b: 'y' });
    await untilNames({ a: 'x', b: 'y' });
    await db.sql(`update rows set note = key || id; insert into notes values ('a')`);
    await putNames({ a: 'y', b: 'z', c: 'x' });
    await untilNames({ a: 'y', b: 'z', c: 'x' });
    await putNames({ a: 'z' });
    await db.untilProblem(/^outlet-stopped: .*key "a": .*"rows_name_idx"/);
    await untilNames({ a: 'y', b: 'z', c: 'x' });
    await putNames({ b: 'y' });
    await untilNames({ a: 'z', b: 'y', c: 'x' });
    expect(await db.sql('select key from rows where note = key || id order by key')).toEqual([
      { key: 'a' },
      { key: 'b' },
    ]);
  });

  test.each([1, 3])('reverses a ranking that takes several writes, from %d partitions', async (partitions) => {
    const rankingBy = (placeOf: (n: number) => number) =>
      Object.fromEntries(Array.from({ length: 1200 }, (_, n) => [`${n}`, `${placeOf(n)}`]));
    await db.sql(`${tableOf('rows')} create unique index on rows (name)`);
    await db.follow([topic('rows', { value, partitions, postgres: { into: 'rows' } })]);
    await putNames(rankingBy((n) => n));
    await until('select count(*) from rows where name = key', '1200');
    await putNames(rankingBy((n) => 1199 - n));
    await until('select count(*) from rows where name::int = 1199 - key::int', '1200');
    await putNames({ 0: '0' });
    await db.untilProblem(/^outlet-stopped: .*key "0": .*"rows_name_idx"/);
    expect(await db.sql(`select name from rows where key = '0'`)).toEqual([{ name: '1199' }]);
  });

  test("swaps no values if a deletion would take the team's rows with it", async () => {
    await db.sql(
      `${tableOf('rows')} create unique index on rows (name); create table notes (key text references rows on delete cascade)`,
    );
    await db.follow([topic('rows', { value, postgres: { into: 'rows' } })]);
    await putNames({ a: 'x', b: 'y' });
    await untilNames({ a: 'x', b: 'y' });
    await db.sql(`insert into notes values ('a')`);
    await putNames({ a: 'y', b: 'x' });
    await db.untilProblem(/^outlet-stopped: .*"rows_name_idx".*you must drop the constraint.*ON DELETE CASCADE/);
    expect(await db.sql('table notes')).toEqual([{ key: 'a' }]);
  });

  test('fills a table that has only keys', async () => {
    await db.sql('create table rows (key text primary key)');
    const { client } = await db.follow([topic('rows', { value: z.object({}), postgres: { into: 'rows' } })]);
    for (const key of ['a', 'b', 'a']) await put(key, {});
    await until('select json_agg(key order by key) from rows', ['a', 'b']);
    await client.del('rows', 'a');
    await until('select json_agg(key) from rows', ['b']);
  });

  test('prints the SQL that is missing, creates nothing of it, and goes on once that has run', async () => {
    const role = `writer_${db.slot}`;
    await db.sql(
      `create role ${role} login; comment on role ${role} is 'tideline'; ${tableOf('others')} alter table others drop name, add extra int not null`,
    );
    const url = Object.assign(new URL(db.url), { username: role }).href;
    const reported = topic('rows', { value, postgres: { into: 'reports.rows' } });
    const connection = new PostgresConnection(url, { name: 'check' });
    const check = () => outletProblemsOf(connection, outletTopicsOf([reported, others]));
    await db.follow([reported, others], { postgres: url });
    await put('a', { name: 'ann' });
    await db.untilProblem(/topic rows .* may not create the table tideline.positions. Run: CREATE SCHEMA tideline;/);
    expect((await check()).map(({ detail }) => detail)).toEqual([
      'table reports.rows does not exist',
      'table others cannot be written by the role',
      'table others has no column for the field name',
      'table others requires its column extra, which no field fills: declare that field, or let the column have a default or nulls',
      'the role may not create the table tideline.positions',
    ]);
    for (const { sql } of await check()) await db.sql(sql ?? 'alter table others alter extra set default 0');
    expect(await check()).toEqual([]);
    connection.close();
    await untilNames({ a: 'ann' }, 'reports.rows');
  });

  test('prints a column of times for a date, and fills it', async () => {
    const dated = z.object({ at: z.coerce.date().nullable(), all: z.array(z.coerce.date()) });
    const days = topic('days', { value: dated, postgres: { into: 'days' } });
    const connection = new PostgresConnection(db.url, { name: 'check' });
    const [{ sql }] = await outletProblemsOf(connection, outletTopicsOf([days])).finally(() => connection.close());
    expect(sql).toContain('"at" timestamptz, "all" jsonb');
    await db.sql(sql!);
    await db.follow([days]);
    await put('a', { at: new Date(5000), all: [] }, 'days');
    await until('select max(extract(epoch from at))::int from days', 5);
  });

  test("gives way to the team's locks, and goes on after them and after a lost connection", async () => {
    await db.sql(tableOf('rows'));
    await db.follow([rows]);
    await put('a', { name: 'ann' });
    await untilNames({ a: 'ann' });
    const team = await db.connect();
    await team.query(`begin; update rows set total_cents = 1 where key = 'a'`);
    await put('a', { name: 'anna' });
    await db.untilProblem(/lock timeout/);
    await team.query('commit');
    await untilNames({ a: 'anna' });
    await db.sql(`select pg_terminate_backend(pid) from pg_stat_activity where application_name = 'tideline outlet'`);
    await put('b', { name: 'bob' });
    await untilNames({ a: 'anna', b: 'bob' });
  });

  test.each(['database', 'system'])('waits during a freeze by ALTER %s, while the intake goes on', async (scope) => {
    await db.sql(`${tableOf('rows')} ${tableOf('others')} set default_transaction_read_only = off`);
    const alter = async (change: string): Promise<void> => {
      await db.sql(`alter ${scope} ${scope === 'database' ? db.slot : ''} ${change}`);
      await db.sql('select pg_reload_conf()');
    };
    await db.follow([rows, topic('others', { value, postgres: { table: 'others' } })]);
    await put('a', { name: 'ann' });
    await untilNames({ a: 'ann' });
    await alter('set default_transaction_read_only = on');
    try {
      await db.untilProblem(/^outlet-stopped: .* default_transaction_read_only is on/);
      await put('a', { name: 'anna' });
      await db.sql(`insert into others values ('b', 'bob', 1)`);
      expect(await db.rows('others')).toEqual({ b: { name: 'bob', totalCents: 1 } });
      expect(await db.sql('select name from rows')).toEqual([{ name: 'ann' }]);
    } finally {
      await alter('reset default_transaction_read_only');
    }
    await untilNames({ a: 'anna' });
    await untilTrue('no problem', async () => (await db.problems()).length === 0);
  });

  test('writes no row on a connection from before a freeze, unless its role is exempt', async () => {
    await db.sql(tableOf('rows'));
    const sink = postgresSinkOf(db.url);
    const writer = sink.open(outletTopicsOf([rows])[0]);
    const write = () => writer.write(0, [{ key: 'a', values: ['ann', 0] }], '1');
    await writer.inspect();
    await writer.claim(0);
    await db.sql(`alter database ${db.slot} set default_transaction_read_only = on`);
    expect([await write(), await db.sql('table rows')]).toEqual([false, []]);
    await db.sql(`alter role postgres in database ${db.slot} set default_transaction_read_only = off`);
    expect(await write()).toBe(true);
    sink.close();
  });

  test('writes as a role that only reads by default, which is no freeze', async () => {
    await db.sql(
      `${tableOf('rows')} alter role postgres in database ${db.slot} set default_transaction_read_only = on`,
    );
    await db.follow([rows]);
    await put('a', { name: 'ann' });
    await untilNames({ a: 'ann' });
  });

  test('leaves the table of another cluster alone, until its positions are removed', async () => {
    await db.sql(tableOf('rows'));
    const first = await db.follow([rows]);
    await put('a', { name: 'ann' });
    await untilNames({ a: 'ann' });
    await first.stop();
    await db.follow([rows]);
    await put('b', { name: 'bob' });
    await db.untilProblem(/cluster \S+ writes there/);
    await untilNames({ a: 'ann' });
    await db.sql(/DELETE .*/.exec((await db.problems())[0])![0]);
    await untilNames({ b: 'bob' });
  });

  test('takes no write of an earlier claim, or after the position has gone back', async () => {
    await db.sql(tableOf('rows'));
    const sink = postgresSinkOf(db.url);
    const [first, second] = [0, 1].map(() => sink.open(outletTopicsOf([rows])[0]));
    const named = (name: string) => [{ key: 'a', values: [name, 0] }];
    await first.inspect();
    expect([await first.claim(0), await first.write(0, named('one'), '1')]).toEqual([null, true]);
    await second.inspect();
    expect([await second.claim(0), await first.write(0, named('late'), '2')]).toEqual(['1', false]);
    expect(await first.write(0, [{ key: 'a', values: null }], '2')).toBe(false);
    await untilNames({ a: 'one' });
    expect(await second.write(0, named('two'), '2')).toBe(true);
    await db.sql(`update tideline.positions set position = '1'`);
    expect(await second.write(0, named('three'), '3')).toBe(false);
    await untilNames({ a: 'two' });
    sink.close();
  });
});
