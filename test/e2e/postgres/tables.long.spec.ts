import { describe, expect, test } from '@jest/globals';
import { firstValueFrom } from 'rxjs';
import { z } from 'zod';
import { TidelineClient } from '#client';
import { count, sum, table, topic } from '#views';
import { hasPostgres } from '../../support/postgres-server.js';
import { untilTrue } from '../../support/until-true.js';
import { FollowedDatabase } from './followed-database.js';

const order = z.object({ customer: z.string(), totalCents: z.int() });
const orders = topic('orders', { value: order, partitions: 3, by: [['customer']], postgres: { table: 'orders' } });
const revenue = table(orders)
  .groupBy(({ customer }) => ({ customer }))
  .aggregate({ orders: count(), cents: sum(({ totalCents }) => totalCents) })
  .view({ name: 'revenue', version: 1 });
const ORDERS = `create table orders (id int primary key, customer text, total_cents int, secret text);
  insert into orders values (1, 'ann', 500, 's'), (2, 'bob', 70, 's')`;
const ANN = { customer: 'ann', totalCents: 500 };
const BOB = { customer: 'bob', totalCents: 70 };
/** Random text does not compress, so PostgreSQL stores it outside of its row. */
const LARGE = `(select string_agg(md5(n::text), '') from generate_series(1, 600) n)`;

(hasPostgres('following tables') ? describe : describe.skip)('a topic that follows a table', () => {
  const db = new FollowedDatabase();
  const inSql = async (): Promise<object> =>
    (
      await db.sql(
        `select coalesce(json_object_agg(id, json_build_object('customer', customer, 'totalCents', total_cents)), '{}') j from orders`,
      )
    )[0]['j'] as object;
  const recordsOf = async (name: string, partitions: number): Promise<number> => {
    const pages = Array.from({ length: partitions }, (_, partition) =>
      db.node.client.fetch(name, { partition, from: 1 }),
    );
    return (await Promise.all(pages)).flatMap(({ records }) => records).length;
  };

  test('has the declared columns of its rows, and each default read has the commit before it', async () => {
    await db.sql(ORDERS);
    const { client } = await db.follow([orders, revenue]);
    expect(await db.rows('orders')).toEqual({ 1: ANN, 2: BOB });
    for (let n = 1; n <= 60; n++) {
      if (n === 30) await db.sql('set synchronous_commit = off');
      await db.sql(`insert into orders values ($1, 'cy', 1)`, [100 + n]);
      if (n % 3 === 0) expect(await client.view(revenue).get('cy')).toMatchObject({ cents: n });
      else if (n % 3 === 1) expect(await client.topic(orders).get(`${100 + n}`)).not.toBeNull();
      else expect((await client.topic(orders).find({ where: { customer: 'cy' } })).total).toBe(n);
    }
    await db.sql(`delete from orders where customer = 'cy'; update orders set id = 3 where id = 2`);
    expect(await db.rows('orders')).toEqual({ 1: ANN, 3: BOB });
    expect(await db.problems()).toEqual([]);
  });

  test('answers beside an open transaction, and never shows one that is rolled back', async () => {
    await db.sql(ORDERS);
    await db.follow([orders]);
    await db.rows('orders');
    const other = await db.connect();
    await other.query(`begin; insert into orders values (9, 'dee', 9)`);
    expect(await db.rows('orders')).toEqual({ 1: ANN, 2: BOB });
    await other.query('rollback');
    expect(await db.rows('orders')).toEqual({ 1: ANN, 2: BOB });
  });

  test('gives each type the same JSON in a copy and in the stream', async () => {
    const cases: Record<string, [type: string, sql: string, json: unknown, schema?: z.ZodType]> = {
      big: ['bigint', '9007199254740993', '9007199254740993'],
      bigNumber: ['bigint', '42', 42, z.number().nullable()],
      unsafe: ['bigint', '9007199254740993', '9007199254740993', z.number()],
      price: ['numeric(8, 2)', '12.50', '12.50', z.string()],
      priceNumber: ['numeric(8, 2)', '12.50', 12.5, z.number()],
      prices: ['numeric[]', `'{1.5,NULL}'`, [1.5, null], z.array(z.number().nullable())],
      float: ['float8', '1e30', 1e30],
      nan: ['real', `'NaN'`, 'NaN'],
      at: ['timestamptz', `'2026-03-01 09:10:11+02'`, '2026-03-01T07:10:11.000000Z', z.coerce.date()],
      local: ['timestamp', `'2026-03-01 07:10:11.25'`, '2026-03-01T07:10:11.250000Z'],
      never: ['timestamptz', `'infinity'`, 'infinity'],
      day: ['date', `'2026-03-01'`, '2026-03-01'],
      span: ['interval', `'90 minutes'`, 'PT1H30M'],
      flag: ['boolean', 'false', false],
      doc: ['jsonb', `'{"a": [1, "\\n"]}'`, { a: [1, '\n'] }],
      bytes: ['bytea', `'\\x00ff5c'`, 'AP9c'],
      grid: [
        'text[]',
        `array[['a,"', 'NULL'], [null, '{\\']]`,
        [
          ['a,"', 'NULL'],
          [null, '{\\'],
        ],
      ],
      text: ['text', `e'tab\\t \\\\N \\n é 😀'`, 'tab\t \\N \n é 😀'],
      nothing: ['text', 'null', null],
      mood: ['mood[]', `'{fine}'`, ['fine']],
      counts: ['positive[]', `'{7}'`, [7]],
      id: ['uuid', `'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'`, 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'],
    };
    const each = <Part>(part: (given: (typeof cases)[string]) => Part) =>
      Object.fromEntries(Object.entries(cases).map(([name, given]) => [name, part(given)]));
    const name = '"Sales ""1"""."Odd; name"';
    const insert = (key: string) =>
      db.sql(`insert into ${name} values ('a/%', '${key}', ${Object.values(each(([, sql]) => sql))})`);
    const columns = Object.entries(cases).map(([column, [type]]) => `"${column}" ${type}`);
    await db.sql(`alter database ${db.slot} set timezone = 'Asia/Tokyo'; alter database ${db.slot} set datestyle = 'German';
      create schema "Sales ""1"""; create type mood as enum ('fine'); create domain positive as int check (value > 0);
      create table ${name} (k1 text, k2 text, ${columns}, primary key (k2, k1))`);
    await insert('copied');
    const value = z.object(each(([, , , schema = z.unknown()]) => schema));
    await db.follow([topic('all', { value, postgres: { table: 'Sales "1".Odd; name' } })]);
    await db.rows('all');
    await insert('streamed');
    const expected = each(([, , json]) => json);
    expect(await db.rows('all')).toEqual({ 'copied/a%2F%25': expected, 'streamed/a%2F%25': expected });
  });

  test('keeps the large values that an update leaves out, also under a new key, and a copy finds nothing to mend', async () => {
    await db.sql(`create table docs (id int primary key, body text, meta jsonb, n int);
      insert into docs values (1, ${LARGE}, jsonb_build_object('exact', 9007199254740993, 'text', ${LARGE}), 0)`);
    const value = z.object({ body: z.string(), meta: z.unknown(), n: z.int() });
    const { client } = await db.follow([topic('docs', { value, partitions: 2, postgres: { table: 'docs' } })]);
    const { 1: first } = await db.rows('docs');
    await db.sql('update docs set n = 1; update docs set id = 2; update docs set n = 2');
    await db.sql('update docs set id = 3, n = 3');
    expect(await db.rows('docs')).toEqual({ 3: { ...(first as object), n: 3 } });
    expect((await client.get('docs', '3'))!.value.toString()).toContain('9007199254740993');
    expect(await recordsOf('docs', 2)).toBe(7);
    await db.sql('alter table docs alter n type bigint');
    await db.rows('docs');
    expect(db.copies).toBe(2);
    expect(await recordsOf('docs', 2)).toBe(7);
  });

  test('has the right rows in the first read after each migration', async () => {
    await db.sql(ORDERS);
    await db.follow([orders, revenue]);
    const ofPartitions = [
      `alter table orders rename to old_orders; create table orders (like old_orders including all) partition by range (id);
        create table low partition of orders for values from (0) to (10); insert into orders values (5, 'eve', 1)`,
      `create table high (like orders); insert into high values (15, 'fay', 2); alter table orders attach partition high default`,
      'update orders set id = 16 where id = 5',
      'truncate high',
    ];
    for (const migration of [
      'alter table orders add column note text; update orders set total_cents = 501 where id = 1',
      'alter table orders alter total_cents type bigint using total_cents * 2',
      'alter table orders drop total_cents; alter table orders add total_cents int default 5',
      `truncate orders; insert into orders (id, customer) values (4, 'dee')`,
      `drop table orders; ${ORDERS}`,
      ...(db.server.majorVersion >= 15 ? ofPartitions : ['truncate orders']),
    ]) {
      await db.rows('orders');
      await db.sql(migration);
      expect([migration, await db.rows('orders')]).toEqual([migration, await inSql()]);
    }
    expect(await db.rows('revenue')).toEqual({});
    expect(await db.sql('select tablename from pg_publication_tables')).toEqual([{ tablename: 'orders' }]);
  });

  test('is refused for a partitioned table on PostgreSQL 14 alone, whose stream can miss a partition', async () => {
    await db.sql('create table orders (id int primary key, customer text, total_cents int) partition by range (id)');
    await db.follow([orders]);
    const refusal = expect.stringContaining('table orders is partitioned, which needs PostgreSQL 15');
    expect(await db.rows('orders').catch(String)).toEqual(db.server.majorVersion >= 15 ? {} : refusal);
  });

  test('appends only the differences of a copy', async () => {
    await db.sql(`${ORDERS}; insert into orders select n, 'cy', 0 from generate_series(3, 300) n`);
    await db.follow([orders]);
    await db.rows('orders');
    await db.sql('alter table orders alter total_cents type bigint using total_cents * 2');
    expect(await db.rows('orders')).toEqual(await inSql());
    expect(await recordsOf('orders', 3)).toBe(302);
  });

  test('stops alone for a missing column or key, harms no statement meanwhile, and goes on after the repair', async () => {
    await db.sql(`${ORDERS}; create table loose (id int, n int); insert into loose values (1, 1)`);
    const loose = topic('loose', { value: z.object({ n: z.int(), extra: z.int() }), postgres: { table: 'loose' } });
    const { client, url } = await db.follow([orders, loose]);
    expect(await db.refusal('loose')).toMatch(/topic loose: table loose needs a primary key.*has no column extra/);
    expect(await client.get('loose', '1', { consistency: 'stale' })).toBeNull();
    expect(await db.rows('orders')).toEqual({ 1: ANN, 2: BOB });
    expect((await fetch(`${url}/readyz`)).status).toBe(200);
    await db.untilProblem(/^intake-stopped: .*table loose needs a primary key/);
    await db.sql('update loose set n = 2; alter table loose add primary key (id), add extra int default 3');
    expect(await db.rows('loose')).toEqual({ 1: { n: 2, extra: 3 } });
    await db.sql('alter table loose drop constraint loose_pkey');
    await untilTrue(
      'the table to leave the publication',
      async () => (await db.sql('table pg_publication_tables')).length === 1,
    );
    await db.sql('update loose set n = 4');
  });

  test('gives the SQL that withdraws a table without a key, if its role may not', async () => {
    await db.sql(`${ORDERS}; create role reader login replication; grant select on orders to reader;
      create publication ${db.slot} for table orders with (publish_via_partition_root = true)`);
    await db.follow([orders], { postgres: Object.assign(new URL(db.url), { username: 'reader' }).href });
    await db.rows('orders');
    await db.sql('alter table orders drop constraint orders_pkey');
    await db.untilProblem(/needs a primary key/);
    await expect(db.sql('delete from orders')).rejects.toThrow(/replica identity/);
    const [problem] = await db.problems();
    expect(problem).toMatch(/refuse its updates.* Run: /);
    await db.sql(/Run: ([^;]+)/.exec(problem)![1]);
    expect(await db.sql('delete from orders returning id')).toHaveLength(2);
  });

  test('gives way to a migration during its copy, whose progress the refusal of a read names', async () => {
    await db.sql(
      `${ORDERS}; insert into orders select n, repeat('x', 1000), 0 from generate_series(3, 40000) n; analyze`,
    );
    // The full views hold the copy up, with its lock on the table.
    const { url } = await db.follow([orders], { 'memory-max': '8MiB' });
    await db.untilProblem(/^intake-stopped: .*--memory-max/);
    // The refusal comes when the node's wait ends. Our client would give it only a tenth of the timeout to arrive.
    const refusal = await fetch(`${url}/v1/views/orders/entries/1?timeoutMs=200`);
    expect(refusal.status).toBe(503);
    expect(await refusal.text()).toMatch(/topic orders is being copied: \d+ of about \d+ rows/);
    await db.sql(`set lock_timeout = '20s'; alter table orders add note text`);
  });

  test('names the open transaction that its slot waits for', async () => {
    await db.sql(ORDERS);
    const other = await db.connect();
    const { rows } = await other.query('select pg_backend_pid() pid');
    await other.query(`begin; insert into orders values (3, 'cy', 3)`);
    await db.follow([orders]);
    await db.untilProblem(new RegExp(`waits for the open transaction of process ${rows[0].pid}`));
    await other.query('commit');
    expect(Object.keys(await db.rows('orders'))).toEqual(['1', '2', '3']);
  });

  test('keeps a live query through a refusal that outlasts its timeout', async () => {
    await db.sql(ORDERS);
    const { address } = await db.follow([orders, revenue]);
    const client = await TidelineClient.connect({ addresses: [address], timeoutMs: 300 });
    await db.sql('alter table orders rename to away');
    const first = firstValueFrom(client.live(() => client.view(revenue).get('ann')));
    for (let refusals = 0; refusals < 3; refusals++) await expect(client.view(revenue).get('ann')).rejects.toThrow();
    await db.sql('alter table away rename to orders');
    expect(await first).toMatchObject({ cents: 500 });
    await client.close();
  });

  test("never takes another cluster's slot", async () => {
    await db.sql(ORDERS);
    await db.sql(`select pg_create_logical_replication_slot($1, 'pgoutput')`, [db.slot]);
    await db.follow([orders]);
    expect(await db.refusal('orders')).toMatch(/is not of this cluster.*--postgres-slot/);
    await db.sql('select pg_drop_replication_slot($1)', [db.slot]);
    expect(await db.rows('orders')).toEqual({ 1: ANN, 2: BOB });
  });
});
