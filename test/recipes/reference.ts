import { SqliteDatabase } from '#sqlite';
import type { Sent, TimedWrite } from '../support/timed-writes.js';

const MINUTE = 60_000;

const SCHEMA = `
  CREATE TABLE writes (at INTEGER, topic, key, value);
  ${['clicks', 'orders', 'payments', 'customers', 'readings', 'prices']
    .map((topic) => `CREATE VIEW ${topic} AS SELECT at, key, value FROM writes WHERE topic = '${topic}';`)
    .join('')}
  CREATE VIEW sales AS SELECT at, orders.key AS id, item.value AS item FROM orders, json_each(orders.value, '$.items') AS item`;

/** Groups the rows of a table into runs of one key whose times are less than the gap apart. */
const runs = (table: string, field: string, gapMs: number, columns: string): string => `
  WITH keyed AS (SELECT at, value ->> '${field}' AS key, value FROM ${table}),
    marked AS (SELECT *, coalesce(at - lag(at) OVER (PARTITION BY key ORDER BY at) >= ${gapMs}, 1) AS opens FROM keyed),
    numbered AS (SELECT *, sum(opens) OVER (PARTITION BY key ORDER BY at) AS run FROM marked)
  SELECT key, json_object('key', key, 'start', min(at), 'end', max(at), ${columns}) AS value FROM numbered GROUP BY key, run`;

const MERGED = `SELECT key, value FROM writes WHERE topic IN ('orders', 'phone-orders')`;

/** The records in the topic of each stream of the page, over all the input at once. */
export const SQL = {
  visits: runs('clicks', 'user', 30 * MINUTE, `'clicks', count(*)`),
  byCustomer: `SELECT value ->> 'customer' AS key, value FROM orders`,
  frost: `SELECT key, value FROM readings WHERE value ->> 'celsius' < 0`,
  thaw: `SELECT key, value FROM readings WHERE value ->> 'celsius' >= 0`,
  fromWeb: MERGED,
  fromPhone: MERGED,
  soldItems: `SELECT id AS key, json_object('order', id, 'item', item) AS value FROM sales`,
  named: `
    SELECT orders.key, json_object('cents', orders.value ->> 'cents', 'name', customers.value ->> 'name') AS value
    FROM orders LEFT JOIN customers ON customers.key = orders.value ->> 'customer'`,
  unique: `
    WITH RECURSIVE passed(key, at) AS (
      SELECT key, min(at) FROM orders GROUP BY key
      UNION ALL
      SELECT key, (SELECT min(at) FROM orders WHERE key = passed.key AND at >= passed.at + ${60 * MINUTE}) FROM passed WHERE at NOT NULL)
    SELECT key, value FROM orders JOIN passed USING (key, at)`,
  sprees: runs('orders', 'customer', 10 * MINUTE, `'orders', count(*), 'cents', sum(value ->> 'cents')`),
  perMinute: `
    SELECT key, json_object('key', key, 'windowStart', strftime('%Y-%m-%dT%H:%M:00.000Z', at / 1000, 'unixepoch'),
      'celsius', avg(value ->> 'celsius')) AS value
    FROM readings GROUP BY key, at / ${MINUTE}`,
  settled: `
    SELECT orders.key, json_object('cents', orders.value ->> 'cents', 'method', payments.value ->> 'method') AS value
    FROM orders LEFT JOIN payments ON payments.value ->> 'order' = orders.key AND abs(payments.at - orders.at) <= ${15 * MINUTE}`,
  priced: `
    SELECT item AS key, json_object('order', id,
      'cents', (SELECT json(value) FROM prices WHERE key = item AND at < sales.at ORDER BY at DESC LIMIT 1) + 0) AS value
    FROM sales`,
  silent: `
    SELECT key, json_object('lastSeen', at) AS value
    FROM (SELECT *, lead(at) OVER (PARTITION BY key ORDER BY at) AS next FROM readings)
    WHERE next IS NULL OR next - at >= ${5 * MINUTE}`,
  switched: `
    SELECT key, json_object('from', last, 'to', mode) AS value
    FROM (SELECT key, value ->> 'mode' AS mode, lag(value ->> 'mode') OVER (PARTITION BY key ORDER BY at) AS last FROM readings)
    WHERE last != mode`,
};

export type Recipe = keyof typeof SQL;

/** Returns the records as texts that do not depend on their order. */
export const sorted = (records: readonly Sent[]): string[] =>
  records.map(({ key, value }) => `${key} ${JSON.stringify(value, Object.keys(value).sort())}`).sort();

/** Returns what SQLite finds for a recipe, once all its timers have run. */
export const expectedOf = (recipe: Recipe, writes: readonly TimedWrite[]): string[] => {
  const database = new SqliteDatabase(':memory:');
  try {
    database.exec(SCHEMA);
    const insert = database.prepare('INSERT INTO writes VALUES (?, ?, ?, ?)');
    for (const { at, topic, key, value } of writes) insert.run(at, topic, key, JSON.stringify(value));
    const rows = database.prepare(SQL[recipe]).all() as { key: string; value: string }[];
    return sorted(rows.map(({ key, value }) => ({ key, value: JSON.parse(value) })));
  } finally {
    database.close();
  }
};
