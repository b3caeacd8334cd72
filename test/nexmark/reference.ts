import { SqliteDatabase } from '#sqlite';

const SCHEMA = `
  CREATE TABLE persons (id INTEGER PRIMARY KEY, at INTEGER, name, city, state);
  CREATE TABLE auctions (id INTEGER PRIMARY KEY, at INTEGER, expires INTEGER, seller INTEGER, category INTEGER, item);
  CREATE TABLE bids (at INTEGER, auction INTEGER, bidder INTEGER, price INTEGER, channel, url, extra);
  CREATE TABLE labels (id INTEGER PRIMARY KEY, label);
  CREATE VIEW offers AS SELECT bids.*,
      json_object('id', id, 'at', auctions.at, 'expires', expires, 'seller', seller, 'category', category, 'item', item) AS lot
    FROM bids JOIN auctions ON id = auction;
  CREATE VIEW sales AS SELECT auctions.*, max(price) AS price
    FROM auctions JOIN bids ON auction = id WHERE bids.at >= auctions.at AND bids.at <= expires GROUP BY id`;

/** The columns that hold JSON. */
const NESTED = ['lot', 'folders'];

const formatted = (format: string, ms: string): string => `strftime('${format}', (${ms}) / 1000, 'unixepoch')`;
const iso = (ms: string): string => formatted('%Y-%m-%dT%H:%M:%S.000Z', ms);
const DAY = formatted('%Y-%m-%d', 'at');
const MINUTE = formatted('%H:%M', 'at');
const BID = 'at, auction, bidder, price, channel, url, extra';
const EURO_BIDS = 'SELECT at, auction, bidder, price * 0.908 AS price, channel, url, extra FROM bids';

const BANDS = { low: 'price <= 9999', middle: 'price BETWEEN 10000 AND 999999', high: 'price > 999999' };
const counted = (what: string, noun: string): string =>
  [
    `count(${what}) AS ${noun.toLowerCase()}`,
    ...Object.entries(BANDS).map(([band, condition]) => `count(${what}) FILTER (WHERE ${condition}) AS ${band}${noun}`),
  ].join();
const ACTIVITY = [
  counted('*', 'Bids'),
  counted('DISTINCT bidder', 'Bidders'),
  counted('DISTINCT auction', 'Auctions'),
].join();

/** Each query of queries.ts over all the input at once. */
export const SQL = {
  q0: 'SELECT * FROM bids',
  q1: EURO_BIDS,
  q2: 'SELECT auction, price FROM bids WHERE auction / 123 * 123 = auction',
  q3: `
    SELECT auctions.id AS auction, name, city, state FROM persons JOIN auctions ON seller = persons.id
    WHERE state IN ('CA', 'ID', 'OR') AND category = 10`,
  q4: 'SELECT category, avg(price) AS price FROM sales GROUP BY category',
  q5: `
    WITH hops(back) AS (VALUES (0), (1), (2), (3), (4)),
      counts AS (SELECT auction, (at / 2000 - back) * 2000 AS start, count(*) AS bids FROM bids, hops GROUP BY 1, 2),
      compared AS (SELECT *, max(bids) OVER (PARTITION BY start) AS most FROM counts)
    SELECT auction, ${iso('start')} AS windowStart, bids, most FROM compared WHERE bids = most`,
  q6: `
    SELECT seller, avg(price) AS price FROM sales AS sale
    WHERE (SELECT count(*) FROM sales WHERE seller = sale.seller AND expires > sale.expires) < 10 GROUP BY seller`,
  q7: `SELECT ${BID} FROM (SELECT *, rank() OVER (PARTITION BY at / 10000 ORDER BY price DESC) AS place FROM bids) WHERE place = 1`,
  q8: `
    SELECT persons.id, name, ${iso('persons.at / 10000 * 10000')} AS windowStart, count(*) AS auctions
    FROM persons JOIN auctions ON seller = persons.id AND auctions.at / 10000 = persons.at / 10000 GROUP BY persons.id`,
  q9: `
    SELECT * FROM offers WHERE at IN (
      SELECT min(bids.at) FROM sales JOIN bids ON auction = id AND bids.price = sales.price AND bids.at >= sales.at GROUP BY id)`,
  q10: `SELECT *, ${DAY} AS day, ${MINUTE} AS minute FROM bids`,
  q11: `
    WITH marked AS (SELECT bidder, at, coalesce(at - lag(at) OVER (PARTITION BY bidder ORDER BY at) >= 10000, 1) AS opens FROM bids),
      numbered AS (SELECT *, sum(opens) OVER (PARTITION BY bidder ORDER BY at) AS session FROM marked)
    SELECT CAST(bidder AS TEXT) AS key, min(at) AS start, max(at) AS "end", count(*) AS bids FROM numbered GROUP BY bidder, session`,
  q12: `
    SELECT CAST(bidder AS TEXT) AS key, ${iso('at / 10000 * 10000')} AS windowStart, count(*) AS bids
    FROM bids GROUP BY 1, 2`,
  q13: 'SELECT bids.*, label FROM labels JOIN bids ON auction % 10000 = id',
  q14: `
    SELECT *, length(extra) - length(replace(extra, 'c', '')) AS cs,
      iif(${MINUTE} BETWEEN '08:00' AND '18:59', 'day', iif(${MINUTE} BETWEEN '07:00' AND '19:59', 'other', 'night')) AS time
    FROM (${EURO_BIDS}) WHERE price > 1e6 AND price < 5e7`,
  q15: `SELECT ${DAY} AS day, ${ACTIVITY} FROM bids GROUP BY 1`,
  q16: `SELECT channel, ${DAY} AS day, ${formatted('%H:%M', 'max(at)')} AS minute, ${ACTIVITY} FROM bids GROUP BY 1, 2`,
  q17: `
    SELECT auction, ${DAY} AS day, ${counted('*', 'Bids')},
      min(price) AS lowest, max(price) AS highest, avg(price) AS mean, sum(price) AS total
    FROM bids GROUP BY 1, 2`,
  q18: 'SELECT * FROM bids WHERE at IN (SELECT max(at) FROM bids GROUP BY auction, bidder)',
  // Nexmark leaves the order of equal bids open. `top` orders them by their JSON, which begins with `at`.
  q19: `
    WITH placed AS (SELECT *, row_number() OVER by_price AS place FROM bids WINDOW by_price AS (PARTITION BY auction ORDER BY -price, at))
    SELECT * FROM placed WHERE place < 11`,
  q20: `SELECT * FROM offers WHERE lot ->> 'category' = 10`,
  q21: `
    WITH known(name, id) AS (VALUES ('APPLE', '0'), ('GOOGLE', '1'), ('FACEBOOK', '2'), ('BAIDU', '3')),
      cut AS (SELECT *, substr(url, nullif(instr(url, '&channel_id='), 0) + 12) || '&' AS rest FROM bids)
    SELECT ${BID}, coalesce(id, substr(rest, 1, instr(rest, '&') - 1)) AS channelId
    FROM cut LEFT JOIN known ON name = upper(channel) WHERE channelId NOT NULL`,
  q22: `
    SELECT ${BID}, json_array(parts ->> 3, parts ->> 4, parts ->> 5) AS folders
    FROM (SELECT *, '["' || replace(url, '/', '","') || '"]' AS parts FROM bids)`,
};

/** The input of the queries in SQLite. */
export class Reference {
  private readonly database = new SqliteDatabase(':memory:');

  constructor() {
    this.database.exec(SCHEMA);
  }

  insert(table: string, rows: readonly object[]): void {
    const columns = Object.keys(rows[0]);
    const statement = this.database.prepare(
      `INSERT INTO ${table} (${columns.join()}) VALUES (${columns.map(() => '?').join()})`,
    );
    for (const row of rows) statement.run(...Object.values(row));
  }

  rowsOf(query: keyof typeof SQL): object[] {
    const rows = this.database.prepare(SQL[query]).all() as Record<string, string>[];
    for (const row of rows) for (const column of NESTED) if (column in row) row[column] = JSON.parse(row[column]);
    return rows;
  }

  close(): void {
    this.database.close();
  }
}
