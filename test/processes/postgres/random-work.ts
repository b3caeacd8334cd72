/** The tables of a shop, and the random statements of its application and of its operators. Each function returns the SQL of one transaction. */
import { randomBelow, type Rng } from '#kernel';

export const VIEWS = `
import { count, groupKey, sum, table, topic } from 'tideline/views';
import { z } from 'zod';

const value = z.object({ n: z.int(), state: z.string(), note: z.string() });
export const orders = topic('orders', { value: value.extend({ id: z.int() }), partitions: 2, postgres: { table: 'orders' } });
export const even = topic('even', { value, partitions: 2, postgres: { table: 'orders', where: ({ n }) => n % 2 === 0 } });
export const payments = topic('payments', { value, partitions: 2, postgres: { table: 'payments', keys: 'fields' } });
export const mails = topic('mails', { events: { sent: z.int() }, postgres: { outbox: 'outbox' } });
export const totals = table(payments)
  .groupBy(({ state }) => ({ state }))
  .aggregate({ rows: count(), n: sum(({ n }) => n) })
  .view({ name: 'totals', version: 1 });
export const paid = table(orders)
  .join(table(payments), ({ id }) => groupKey({ id, at: '2026-01-01T00:00:00.000000Z' }), (order, { n }) => ({ n: order.n + n }))
  .view({ name: 'paid', version: 1 });
`;

/** The SQL of each view, with the column `key`. */
export const QUERIES = {
  orders: 'select id as key, id, n, state, note from orders',
  even: 'select id as key, n, state, note from orders where n % 2 = 0',
  payments: `select id || to_char(at, '/YYYY-MM-DD"T"HH24:MI:SS.US"Z"') as key, n, state, note from payments`,
  totals: 'select state as key, state, count(*) as rows, sum(n) as n from payments group by 1',
  paid: "select id as key, o.n + p.n as n from orders o join payments p using (id) where p.at = '2026-01-01'",
};

const COLUMNS =
  'id int, early int, n int not null default 1, spare int not null default 3, state state not null, note text not null, at timestamptz not null';
const dayOf = (day: number): string => `'2026-01-0${day + 1}'`;
const boundsOf = (day: number): string => `for values from (${dayOf(day)}) to (${dayOf(day + 1)})`;

export const OUTBOX = 'create table outbox (id serial primary key, key text, type text, value jsonb)';
export const TABLES = `
  drop table if exists orders, payments, day0, day1, day2, day3; drop type if exists state;
  create type state as enum ('s0', 's1');
  create table orders (${COLUMNS}, primary key (id)); create table payments (${COLUMNS}, primary key (id, at)) partition by range (at);
  alter table orders alter note set storage external; alter table payments alter note set storage external;
  create table day0 partition of payments ${boundsOf(0)}; create table day1 partition of payments ${boundsOf(1)}`;

/** A statement may not fit the tables as they are, such as an insert for a day without a partition. PostgreSQL then refuses it. */
export class RandomWork {
  constructor(private readonly rng: Rng) {}

  below(limit: number): number {
    return randomBelow(this.rng, limit);
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.below(items.length)];
  }

  write(table = this.pick(['orders', 'payments']), day = this.pick([0, 0, 1, 2, 3])): string {
    const [id, n] = [this.below(12), this.below(1000)];
    const state = `(select labels[1 + ${n} % cardinality(labels)] from enum_range(null::state) labels)`;
    const note = `repeat('${n}.', ${this.pick([1, 1200])})`;
    const insert = `insert into ${table} (id, n, state, note, at)
      select id, ${n} + id, ${state}, ${note}, ${dayOf(day)} from generate_series(${id}, ${id + 3}) id on conflict do nothing`;
    return this.pick([
      insert,
      insert,
      insert,
      `update ${table} set n = n + 1 where id % 3 = ${id % 3}`,
      `update ${table} set n = n + 1 where id = ${id}; update ${table} set n = n + 2, note = ${note} where id = ${id}`,
      `update ${table} set state = ${state} where id > ${id}`,
      `update ${table} set id = ${this.below(20)}, at = ${dayOf(day)} where id = ${id}`,
      `delete from ${table} where id = ${id}`,
    ]);
  }

  migration(): string {
    const table = this.pick(['orders', 'payments']);
    const alter = `alter table ${table}`;
    const swap = `${alter} rename n to x; ${alter} rename spare to n; ${alter} rename x to spare`;
    const write = this.write(table, 0);
    return this.pick([
      `${alter} add c${this.below(99)} float default ${this.pick(['1', 'random()'])}`,
      `${alter} drop early`,
      `${alter} alter n type ${this.pick(['int', 'bigint'])} using n + 1`,
      `${alter} alter n set default ${this.below(9)}`,
      `${alter} drop n, add n int not null default ${this.below(9)}`,
      `${alter} replica identity ${this.pick(['full', 'default'])}`,
      swap,
      `${swap}; ${write}; ${swap}`,
      `alter type state add value 's${this.below(5)}'`,
      `alter type state rename value 's${this.below(3)}' to 's${this.below(9)}'`,
      `truncate ${table}`,
      `${write}; truncate orders, payments; ${this.write(table, 0)}`,
      `vacuum full ${table}`,
      `alter publication tideline drop table ${table}; ${write}`,
    ]);
  }

  maintenance(): string {
    const day = this.below(4);
    const [name, bounds] = [`day${day}`, boundsOf(day)];
    const [attach, detach] = [
      `alter table payments attach partition ${name} ${bounds}`,
      `alter table payments detach partition ${name}`,
    ];
    const write = this.write(name, day);
    return this.pick([
      `create table ${name} partition of payments ${bounds}`,
      `create table ${name} partition of payments ${bounds}; ${write}`,
      `create table ${name} partition of payments ${bounds}; ${write}; drop table ${name}`,
      `create table ${name} (like payments including all); ${attach}`,
      `create table ${name} (like payments including all); ${write}; ${attach}`,
      `${detach}; ${write}; ${attach}`,
      `alter table ${name} set unlogged; ${write}; alter table ${name} set logged`,
      detach,
      attach,
      `truncate ${name}`,
      `drop table ${name}`,
    ]);
  }
}
