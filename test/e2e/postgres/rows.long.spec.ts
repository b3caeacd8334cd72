import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { groupKey, table, topic } from '#views';
import { hasPostgres } from '../../support/postgres-server.js';
import { FollowedDatabase } from './followed-database.js';

const value = z.object({ n: z.int() });
/** Random text does not compress, so PostgreSQL stores it outside of its row. */
const LARGE = `(select string_agg(md5(n::text), '') from generate_series(1, 600) n)`;

(hasPostgres('the keys and rows of followed tables') ? describe : describe.skip)('a followed table', () => {
  const db = new FollowedDatabase();
  const logOf = async (name: string): Promise<string[]> =>
    (await db.node.client.fetch(name, { from: 1 })).records.map(
      (record) => `${record.value === null ? '-' : '+'}${record.key}`,
    );

  test("keeps PostgreSQL's text in its keys, and with keys: 'fields' a join by a foreign key finds its row", async () => {
    const cases = [
      ['timestamptz', z.string(), "'2026-03-01Z'", '2026-03-01 00:00:00+00'],
      ['timestamp', z.string(), "'2026-03-01 10:00:00.5'", '2026-03-01 10:00:00.5'],
      ['bytea', z.string(), "'\\x00ffff'", '\\x00ffff'],
      ['numeric(5, 2)', z.number(), '100', '100.00'],
      ['numeric', z.number(), '0.00000010', '0.00000010'],
      ['float8', z.number(), '1e15', '1e+15'],
      ['boolean', z.boolean(), 'true', 't'],
    ] as const;
    const names = cases.map((_, i) => `k${i}`);
    const columns = cases.map(([type], i) => `k${i} ${type} not null`);
    const insert = (n: number) =>
      ['parents', 'children']
        .map((name) => `insert into ${name} values (${n}, ${cases.map(([, , sql]) => sql)});`)
        .join('');
    await db.sql(`create table parents (n int, ${columns}, primary key (n, ${names}));
      create table children (n int primary key, ${columns}, foreign key (n, ${names}) references parents); ${insert(1)}`);
    const fields = z.object({ n: z.int(), ...Object.fromEntries(cases.map(([, schema], i) => [names[i], schema])) });
    const children = topic('children', { value: fields, postgres: { table: 'children' } });
    const parents = topic('parents', { value, postgres: { table: 'parents', keys: 'fields' } });
    const plain = topic('plain', { value, postgres: { table: 'parents' } });
    const joined = table(children)
      .join(
        table(parents),
        (child) => groupKey(child),
        (_, parent) => parent,
      )
      .view({ name: 'joined', version: 1 });
    expect((await db.dryRun([children, parents, plain])).filter((line) => line.includes('join'))).toEqual([
      expect.stringMatching(/^warning: .* column k0.* declare postgres: \{ keys: 'fields' \}/),
    ]);
    await db.follow([joined, plain]);
    expect(await db.rows('plain')).toEqual({ [['1', ...cases.map(([, , , text]) => text)].join('/')]: { n: 1 } });
    expect(await db.rows('joined')).toEqual({ 1: { n: 1 } });
    await db.sql(`${insert(2)} delete from children where n = 1; delete from parents where n = 1`);
    expect(await db.rows('joined')).toEqual({ 2: { n: 2 } });
    expect(Object.values(await db.rows('parents'))).toEqual([{ n: 2 }]);
  });

  test('has keys of citext in lower case as far as the database folds them, and the dry run names references that need care', async () => {
    await db.sql(`create extension citext; create table users (mail citext primary key, n int not null); create table taxes (rate numeric primary key, n int not null);
      create table bills (id int primary key, mail citext not null references users, rate numeric not null references taxes);
      insert into users values ('Ann', 1), ('É', 2), ('é', 3)`);
    const [users, taxes] = ['users', 'taxes'].map((name) =>
      topic(name, { value, postgres: { table: name, keys: 'fields' } }),
    );
    const bills = topic('bills', {
      value: z.object({ mail: z.string(), rate: z.string() }),
      postgres: { table: 'bills' },
    });
    expect((await db.dryRun([users, taxes, bills])).sort()).toEqual([
      expect.stringMatching(/column mail ignores case in SQL/),
      expect.stringMatching(/column mail refers .* in lower case/),
      expect.stringMatching(/column rate refers .* both columns as numbers/),
    ]);
    await db.follow([users]);
    await db.rows('users');
    await db.sql("update users set mail = 'ANN', n = 4 where n = 1");
    expect(await db.rows('users')).toEqual({ ann: { n: 4 }, É: { n: 2 }, é: { n: 3 } });
  });

  test.each(['the printed SQL', 'alter table links replica identity full'])(
    'has a unique index as its key after %s, and needs no field',
    async (remedy) => {
      await db.sql(
        `create table links (a int not null, b int not null, c int unique); create unique index "A B" on links (a, b); insert into links values (1, 2), (1, 3)`,
      );
      await db.follow([topic('links', { value: z.object({}), postgres: { table: 'links' } })]);
      const [, sql] = /Run: (.*;)/.exec(await db.refusal('links'))!;
      expect(sql).toBe('ALTER TABLE public.links REPLICA IDENTITY USING INDEX "A B";');
      await db.sql(`update links set a = 2; ${remedy.startsWith('alter') ? remedy : sql}`);
      expect(await db.rows('links')).toEqual({ '2/2': {}, '2/3': {} });
      await db.sql('update links set b = 4 where b = 2; delete from links where b = 3');
      expect([await db.rows('links'), db.copies]).toEqual([{ '2/4': {} }, 1]);
    },
  );

  test('is refused beforehand if its next partition would have no replica identity, or if its name has quotes', async () => {
    await db.sql(
      'create table parted (n int not null unique) partition by range (n); create table "Order Items" (n int primary key)',
    );
    expect(
      await db.dryRun(
        ['parted', '"Order Items"'].map((name, i) => topic(`t${i}`, { value, postgres: { table: name } })),
      ),
    ).toEqual([
      expect.stringMatching(/^error: table parted needs a primary key/),
      expect.stringMatching(/^error: .* without the quotes/),
    ]);
  });

  test('leaves out and reports the rows that no topic can store, until they are mended, and copies nothing for them', async () => {
    await db.sql(
      `create table tags (name text primary key, a text, b text); insert into tags values ('', 'x', 'x'), ('ok', 'x', 'x'), ('big', 'x', 'x')`,
    );
    await db.follow(
      [topic('tags', { value: z.object({ a: z.string(), b: z.string() }), postgres: { table: 'tags' } })],
      { 'record-bytes-max': '32KiB' },
    );
    expect(Object.keys(await db.rows('tags'))).toEqual(['big', 'ok']);
    await db.sql(
      `update tags set a = ${LARGE}, b = ${LARGE} where name = 'big'; insert into tags values (repeat('k', 9000), 'x', 'x')`,
    );
    expect(Object.keys(await db.rows('tags'))).toEqual(['ok']);
    await db.untilProblem(
      /^intake-left-out: .*tags leaves out 3 rows.* "" is empty.* "big" has a record of \d+ bytes.*--record-bytes-max/,
    );
    await db.sql(
      `update tags set b = 'y' where name = 'big'; update tags set name = 'named' where name = ''; delete from tags where name like 'kk%'`,
    );
    expect(await db.rows('tags')).toEqual(
      (await db.sql(`select json_object_agg(name, to_jsonb(tags) - 'name') j from tags`))[0]['j'],
    );
    await db.untilNoProblem();
    expect(db.copies).toBe(1);
  });

  test('goes on beside bytes that are not UTF-8, and leaves out only a row that has them in a used column', async () => {
    await db.create('SQL_ASCII');
    const insert = (id: string) =>
      `insert into notes values ('${id}1', 'Müller', e'M\\374ller'), ('${id}2', e'M\\374ller', ''), (e'${id}\\374', '', '')`;
    await db.sql(`create table notes (id text primary key, name text not null, unused text); ${insert('copied')}`);
    const notes = topic('notes', { value: z.object({ name: z.string() }), postgres: { table: 'notes' } });
    expect(await db.dryRun([notes])).toEqual([expect.stringMatching(/^warning: the encoding SQL_ASCII/)]);
    await db.follow([notes]);
    await db.rows('notes');
    await db.sql(insert('streamed'));
    expect(await db.rows('notes')).toEqual({ copied1: { name: 'Müller' }, streamed1: { name: 'Müller' } });
    await db.untilProblem(/leaves out 4 rows.* "copied2" has bytes that are not UTF-8 in the column name/);
    await db.sql(`update notes set name = name || ${LARGE} where id = 'copied2'; update notes set unused = unused`);
    expect(Object.keys(await db.rows('notes'))).toEqual(['copied1', 'streamed1']);
    await db.sql("delete from notes where unused = ''");
    await db.untilNoProblem();
    expect(db.copies).toBe(1);
  });

  test('is copied again if the stream cannot pass a character that UTF-8 lacks', async () => {
    await db.create('WIN1252');
    await db.sql('create table notes (n int primary key, unused text)');
    await db.follow([topic('notes', { value, postgres: { table: 'notes' } })]);
    await db.rows('notes');
    await db.sql("insert into notes values (1, e'\\201')");
    expect(await db.rows('notes')).toEqual({ 1: { n: 1 } });
  });

  test('with a filter has the matching rows, and its log has nothing of the others', async () => {
    await db.sql(
      `create table docs (id int primary key, n int, body text); insert into docs select id, 2 - id, id || ${LARGE} from generate_series(1, 4) id`,
    );
    const docs = topic('docs', {
      value: value.extend({ body: z.string() }),
      postgres: { table: 'docs', where: ({ n }) => n > 0 },
    });
    await db.follow([docs]);
    for (const sql of [
      'select',
      'update docs set n = 0; delete from docs where id = 4',
      // A migration holds its lock while the node needs the body.
      'begin; update docs set n = 1 where id = 2; commit; alter table docs add more int; select pg_sleep(0.5)',
      // The table no longer has the body that the first update has left out.
      `update docs set n = 1 where id = 3; update docs set n = 2, body = 'new' || ${LARGE} where id = 3`,
      'update docs set id = 5, n = 0 where id = 2',
      // The lookup for the first update finds the inserted row, which differs from the moved one only in its body.
      `update docs set n = 1 where id = 1; update docs set id = 6 where id = 1; insert into docs values (1, 1, 'other' || ${LARGE})`,
    ]) {
      await db.sql(sql);
      const [{ j }] = await db.sql(
        `select json_object_agg(id, to_jsonb(docs) - 'id' - 'more') j from docs where n > 0`,
      );
      expect(await db.rows('docs')).toEqual(j ?? {});
    }
    expect([await logOf('docs'), db.copies]).toEqual([['+1', '-1', '+2', '+3', '-2', '+1', '+6', '-1', '+1'], 1]);
  });

  test('with a filter reads the large values of many updates in few queries', async () => {
    await db.sql(`create table docs (id int primary key, n int, body text); insert into docs select id, 0, id || ${LARGE} from generate_series(1, 100) id;
      alter database ${db.slot} set log_statement = 'all'`);
    await db.follow([
      topic('docs', {
        value: value.extend({ body: z.string() }),
        postgres: { table: 'docs', where: ({ n }) => n > 0 },
      }),
    ]);
    await db.rows('docs');
    await db.sql(`${'update docs set n = n - 1 where id = 1;'.repeat(500)} update docs set n = id % 2`);
    expect(await db.rows('docs')).toEqual(
      (await db.sql(`select json_object_agg(id, to_jsonb(docs) - 'id') j from docs where n > 0`))[0]['j'],
    );
    expect(db.log.match(/LOG: .*octet_length/g)!.length).toBeLessThan(10);
  });

  test("is not copied for a dropped column when another table's copy makes the stream repeat its earlier rows", async () => {
    await db.sql('create table a (early int, n int primary key); create table b (n int primary key)');
    await db.follow(['a', 'b'].map((name) => topic(name, { value, postgres: { table: name } })));
    await Promise.all([db.rows('a'), db.rows('b')]);
    await db.sql('insert into a values (0, 1); alter table a drop early; alter table b alter n type bigint');
    expect([await db.rows('b'), await db.rows('a'), db.copies]).toEqual([{}, { 1: { n: 1 } }, 3]);
  });

  test('is truncated without a copy, also with partitions and beside an open transaction', async () => {
    const partitions =
      db.server.majorVersion >= 15 ? 'partition by range (n); create table rest partition of b default' : '';
    await db.sql(
      `create table a (n int primary key); create table b (n int primary key) ${partitions}; insert into a select generate_series(1, 12000)`,
    );
    await db.follow(['a', 'b'].map((name) => topic(name, { value, partitions: 2, postgres: { table: name } })));
    await Promise.all([db.rows('a'), db.rows('b')]);
    await (await db.connect()).query('begin; select pg_current_xact_id()');
    for (const n of [1, 2, 3]) {
      await db.sql('truncate a, b');
      await db.sql(`insert into a values (${n}); insert into b values (${n})`);
      expect([await db.rows('a'), await db.rows('b')]).toEqual([{ [n]: { n } }, { [n]: { n } }]);
    }
    expect(db.copies).toBe(2);
  });
});
