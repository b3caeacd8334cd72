import type pg from 'pg';
import { randomBelow, randomChance, type Rng } from '#kernel';
import type { Row } from './answers.js';
import { KEYS, TABLES, type TableName } from './database.js';

/** How often a round inserts, updates and deletes in each table. Each update is of another column, so all columns have their turn. */
const COUNTS: Readonly<Record<TableName, readonly [inserts: number, updates: number, deletions: number]>> = {
  region: [1, 1, 1],
  nation: [2, 4, 1],
  supplier: [3, 7, 2],
  customer: [4, 16, 4],
  part: [4, 18, 4],
  partsupp: [6, 15, 6],
  orders: [8, 27, 8],
  lineitem: [16, 48, 16],
};

/** The queries look for these values, which another row would rarely supply. */
const SOUGHT: Readonly<Record<string, readonly unknown[]>> = {
  s_comment: ['Customer has Complaints'],
  p_name: ['frosted green'],
  p_type: ['LARGE BURNISHED TIN', 'PROMO PLATED STEEL'],
  p_brand: ['Brand#32'],
  p_size: [42, 3],
  p_container: ['LG PKG'],
  ps_availqty: [1],
  o_comment: ['special requests'],
  o_orderdate: ['1993-10-01', '1994-01-01', '1995-03-15', '1996-12-31'],
  l_quantity: [1, 24, 50],
  l_shipdate: ['1994-01-01', '1995-03-15', '1995-10-01', '1996-04-01', '1998-09-02'],
};

/** A statement changes up to this share of a table's keys. */
const RANGE_SHARE_MAX = 0.01;
const TRANSACTION_STATEMENTS_MAX = 8;
const UNIQUE_VIOLATION = '23505';

type Change = () => Promise<unknown>;

/** Seeded transactions on TPC-H's tables. New values mostly come from other rows, so that the queries keep finding rows. */
export class RandomChanges {
  /** The rows of each table's last deletion, which a later insert may bring back to their partners. */
  private readonly deleted = new Map<TableName, readonly Row[]>();
  private readonly nextColumn = new Map<TableName, number>();

  constructor(
    private readonly sql: pg.Client,
    private readonly rng: Rng,
  ) {}

  /** Inserts, updates and deletes in all eight tables, and rolls a few further transactions back. */
  async round(): Promise<void> {
    const left: Change[] = TABLES.flatMap((table) =>
      [() => this.insert(table), () => this.update(table), () => this.delete(table)].flatMap((change, i) =>
        Array<Change>(COUNTS[table][i]).fill(change),
      ),
    );
    left.push(...Array<Change>(4).fill(() => this.repeatOrders()));
    while (left.length > 0) {
      const size = Math.min(left.length, 1 + this.below(TRANSACTION_STATEMENTS_MAX));
      const changes = Array.from({ length: size }, () => left.splice(this.below(left.length), 1)[0]);
      if (randomChance(this.rng, 0.1)) await this.transaction(changes, 'ROLLBACK');
      await this.transaction(changes, 'COMMIT');
    }
  }

  /**
   * Returns a function that brings back the present regions, nations and suppliers, and undoes the updates of the first two. One such row
   * can empty a query, for example while its nation has another name.
   */
  async rememberSmallTables(): Promise<() => Promise<void>> {
    const changes: Change[] = [];
    for (const table of ['region', 'nation', 'supplier'] as const) {
      const rows = await this.rowsOf(table);
      const [key] = KEYS[table];
      const deletion = `DELETE FROM ${table} USING json_populate_recordset(NULL::${table}, $1) former
        WHERE ${table}.${key} = former.${key} AND ${table} <> former`;
      if (table !== 'supplier') changes.push(() => this.sql.query(deletion, [JSON.stringify(rows)]));
      changes.push(() => this.insertRows(table, rows));
    }
    return () => this.transaction(changes, 'COMMIT');
  }

  private async transaction(changes: readonly Change[], end: 'COMMIT' | 'ROLLBACK'): Promise<void> {
    await this.sql.query('BEGIN');
    for (const change of changes) {
      await this.sql.query('SAVEPOINT change');
      await change().catch((error: pg.DatabaseError) =>
        error.code === UNIQUE_VIOLATION ? this.sql.query('ROLLBACK TO change') : Promise.reject(error),
      );
    }
    await this.sql.query(end);
  }

  private async insert(table: TableName): Promise<void> {
    const deleted = this.deleted.get(table);
    this.deleted.delete(table);
    if (deleted !== undefined && randomChance(this.rng, 0.5)) return this.insertRows(table, deleted);
    const column = KEYS[table].at(-1)!;
    // The last column of this key refers to a supplier, which should exist.
    const key = table === 'partsupp' ? (await this.anyRow(table))[column] : (await this.highest(table, column)) + 1;
    return this.insertRows(table, [{ ...(await this.anyRow(table)), [column]: key }]);
  }

  /** Enters some orders again with their lines, under the unused keys that the generator leaves after every eight orders. */
  private async repeatOrders(): Promise<void> {
    const first = this.below(await this.highest('orders', 'o_orderkey'));
    const shift = 8 * (1 + this.below(3));
    for (const table of ['lineitem', 'orders'] as const) {
      const [key] = KEYS[table];
      const rows = await this.rowsOf(table, `WHERE ${key} BETWEEN ${first} AND ${first + 100}`);
      await this.insertRows(
        table,
        rows.map((row) => ({ ...row, [key]: Number(row[key]) + shift })),
      );
    }
  }

  private async update(table: TableName): Promise<void> {
    const donor = await this.anyRow(table);
    const columns = Object.keys(donor);
    const turn = this.nextColumn.get(table) ?? this.below(columns.length);
    this.nextColumn.set(table, turn + 1);
    const column = columns[turn % columns.length];
    const key: readonly string[] = KEYS[table];
    let value = column in SOUGHT && randomChance(this.rng, 0.5) ? this.pick(SOUGHT[column]) : donor[column];
    if (column === key.at(-1)) value = (await this.highest(table, column)) + 1;
    const where = key.includes(column) ? await this.oneRow(table) : await this.someRows(table);
    await this.sql.query(`UPDATE ${table} SET ${column} = $1 WHERE ${where}`, [value]);
  }

  private async delete(table: TableName): Promise<void> {
    const where = await this.someRows(table);
    this.deleted.set(table, await this.rowsOf(table, `WHERE ${where}`));
    await this.sql.query(`DELETE FROM ${table} WHERE ${where}`);
  }

  /** Returns a condition that selects one row, or a range of keys. */
  private async someRows(table: TableName): Promise<string> {
    if (randomChance(this.rng, 0.5)) return this.oneRow(table);
    const [key] = KEYS[table];
    const first = Number((await this.anyRow(table))[key]);
    return `${key} BETWEEN ${first} AND ${first + this.below(RANGE_SHARE_MAX * (await this.highest(table, key)))}`;
  }

  private async oneRow(table: TableName): Promise<string> {
    const row = await this.anyRow(table);
    return KEYS[table].map((column) => `${column} = ${Number(row[column])}`).join(' AND ');
  }

  private async anyRow(table: TableName): Promise<Row> {
    const [key] = KEYS[table];
    const from = this.below((await this.highest(table, key)) + 1);
    const next = `SELECT min(${key}) FROM ${table} WHERE ${key} >= ${from}`;
    return this.pick(await this.rowsOf(table, `WHERE ${key} = (${next})`));
  }

  private async highest(table: TableName, column: string): Promise<number> {
    return (await this.sql.query<{ max: number }>(`SELECT max(${column}) FROM ${table}`)).rows[0].max;
  }

  private async rowsOf(table: TableName, where = ''): Promise<Row[]> {
    const text = `SELECT to_json(${table}) AS row FROM ${table} ${where} ORDER BY ${KEYS[table].join()}`;
    return (await this.sql.query<{ row: Row }>(text)).rows.map(({ row }) => row);
  }

  private async insertRows(table: TableName, rows: readonly Row[]): Promise<void> {
    const text = `INSERT INTO ${table} SELECT * FROM json_populate_recordset(NULL::${table}, $1) ON CONFLICT DO NOTHING`;
    await this.sql.query(text, [JSON.stringify(rows)]);
  }

  private below(bound: number): number {
    return randomBelow(this.rng, bound);
  }

  private pick<Item>(items: readonly Item[]): Item {
    return items[this.below(items.length)];
  }
}
