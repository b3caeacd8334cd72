import { deserialize, serialize } from 'node:v8';
import type { RecordToAppend } from '#client';
import { recordInput, type RecordNeeds } from '#client/internal';
import type { SqliteDatabase, SqliteStatement } from '#sqlite';
import { shown } from './cell-types.js';

/*
 * The rows of a file for a topic with constraints. They are kept in temporary tables of SQLite, which go to an unlinked file once they
 * outgrow its cache. A row's id is its place in the file, from 1.
 *
 * A file is valid if the *last* row of each key obeys the constraints. The table `needs` then says which rows each row needs before it, or
 * in the same transaction:
 *
 *     any row                                needs   the row of its key before it
 *     a put whose parent is only in the file needs   the first put of that parent
 *     a put of a unique value                needs   the row by which the value's holder gives it up
 *     the deletion of a key in a tree        needs   the rows that delete its children, or move any stored entry to another parent
 *     a *fleeting* row                       needs   the next row of its key
 *
 * A row is fleeting if a later row replaces it, and it would break a constraint meanwhile. It then shares a transaction with that row, and
 * only the end state of a transaction is judged. A *tree* is a topic that is its own parent. A deletion in a tree is fleeting whenever the
 * file writes its key again, since it would take along rows that the file has written.
 */
const TABLES = `
  PRAGMA temp_store = FILE;
  PRAGMA temp.journal_mode = OFF;
  CREATE TEMP TABLE rows (id INTEGER PRIMARY KEY, line INTEGER, key TEXT, effect TEXT);
  CREATE TEMP TABLE records (id INTEGER PRIMARY KEY, record BLOB);
  CREATE TEMP TABLE claims (id INTEGER, field TEXT, digest TEXT);
  CREATE TEMP TABLE holders (id INTEGER, field TEXT, key TEXT);
  CREATE TEMP TABLE parents (id INTEGER, field TEXT, key TEXT, isOwn INTEGER, problem TEXT);
  CREATE TEMP TABLE formerParents (id INTEGER, key TEXT);
  BEGIN`;

/** `states` has the puts and deletions, each with the next one of its key. `keys` says what the file does to each key. */
const SUMMARIES = `
  CREATE INDEX parentsOfRow ON parents (id);
  CREATE TEMP TABLE states (id INTEGER PRIMARY KEY, next INTEGER);
  INSERT INTO states SELECT id, lead(id) OVER (PARTITION BY key ORDER BY id) FROM rows WHERE effect != 'none' ORDER BY id;
  CREATE TEMP TABLE keys (key TEXT PRIMARY KEY, first INTEGER, firstPut INTEGER, last INTEGER, isKept INTEGER) WITHOUT ROWID;
  INSERT INTO keys
    SELECT key, min(id), min(iif(effect = 'put', id, NULL)), max(id), max(id) IS max(iif(effect = 'put', id, NULL))
    FROM rows WHERE effect != 'none' GROUP BY key;
  CREATE TEMP VIEW orphans AS
    SELECT id, field, parents.key, problem, last AS deletion FROM parents LEFT JOIN keys ON isOwn AND keys.key = parents.key
    WHERE NOT coalesce(isKept, problem IS NULL)`;

const BREACHES = `
  SELECT breach.*, rows.line, rows.key, others.line AS otherLine, coalesce(otherKey, others.key) AS otherKey, count(*) OVER () AS count
  FROM (
    SELECT 'repeated' AS kind, id, field, other, NULL AS otherKey, NULL AS problem FROM (
      SELECT id, field, min(id) OVER (PARTITION BY digest) AS other FROM claims JOIN states USING (id) WHERE next IS NULL
    ) WHERE other != id
    UNION ALL SELECT 'held', id, field, NULL, key, NULL FROM holders LEFT JOIN keys USING (key) WHERE first IS NULL
    UNION ALL SELECT 'orphan', id, field, deletion, key, problem FROM orphans
  ) AS breach JOIN states USING (id) JOIN rows USING (id) LEFT JOIN rows AS others ON others.id = other
  WHERE next IS NULL ORDER BY breach.id LIMIT ?`;

/** Stands for all rows that move a stored entry to another parent, so that the deletions share one list of them. It is no row. */
const MOVES = 0;

const needsSql = (isTree: boolean): string => `
  CREATE TEMP TABLE fleeting (id INTEGER PRIMARY KEY);
  INSERT OR IGNORE INTO fleeting SELECT id FROM (
    SELECT id FROM orphans
    UNION ALL SELECT id FROM holders LEFT JOIN keys USING (key) WHERE first IS NULL OR first > id
    UNION ALL SELECT id FROM rows WHERE effect = 'delete' AND ${Number(isTree)}
    UNION ALL SELECT id FROM (
      SELECT id, next, lead(id) OVER alike AS following,
        max(coalesce(next, ${Number.MAX_SAFE_INTEGER})) OVER (alike ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS heldUntil
      FROM claims JOIN states USING (id) WINDOW alike AS (PARTITION BY digest ORDER BY id)
    ) WHERE heldUntil > id OR following < next
  ) JOIN states USING (id) WHERE next IS NOT NULL;
  CREATE TEMP TABLE needs (id INTEGER, needed INTEGER, PRIMARY KEY (id, needed)) WITHOUT ROWID;
  INSERT OR IGNORE INTO needs SELECT * FROM (
    SELECT id, next AS needed FROM fleeting JOIN states USING (id)
    UNION ALL SELECT id, lag(id) OVER (PARTITION BY key ORDER BY id) FROM rows
    UNION ALL SELECT id, firstPut FROM parents JOIN keys USING (key) WHERE isOwn AND problem IS NOT NULL AND id NOT IN fleeting
    UNION ALL SELECT id, first FROM holders JOIN keys USING (key) WHERE id NOT IN fleeting
    UNION ALL SELECT id, lag(next) OVER (PARTITION BY digest ORDER BY id) FROM claims JOIN states USING (id) WHERE id NOT IN fleeting
    UNION ALL SELECT last, id FROM formerParents JOIN keys USING (key) JOIN states USING (id) WHERE NOT isKept AND next IS NULL
    UNION ALL SELECT last, ${MOVES} FROM keys WHERE NOT isKept
    UNION ALL SELECT ${MOVES}, id FROM formerParents AS former JOIN states USING (id) JOIN rows USING (id)
      WHERE next IS NULL AND effect = 'put' AND NOT EXISTS (SELECT 1 FROM parents WHERE id = former.id AND isOwn AND key = former.key)
  ) WHERE needed != id ORDER BY id, needed`;

interface Breach {
  readonly kind: 'repeated' | 'held' | 'orphan';
  readonly line: number | null;
  readonly key: string;
  readonly field: string;
  readonly otherLine: number | null;
  readonly otherKey: string | null;
  readonly problem: string | null;
  readonly count: number;
}

export interface StagedRow {
  readonly id: number;
  /** Null for an entry of a view's export. */
  readonly line: number | null;
  /** The key as Base64. */
  readonly key: string;
  readonly effect: RecordNeeds['effect'];
  /** The id of the put or deletion that replaces this row, or null. */
  readonly next: number | null;
  readonly record: ReturnType<typeof recordInput>;
}

const shownKey = (key: string): string => shown(Buffer.from(key, 'base64').toString());

/** Names a row in a message. */
export const nameOfRow = ({ line, key }: Pick<StagedRow, 'line' | 'key'>): string =>
  `key ${shownKey(key)}${line === null ? '' : ` in line ${line}`}`;

const textOf = (topic: string, { kind, line, key, field, otherLine, otherKey, problem }: Breach): string => {
  const start = line === null ? '' : `line ${line}: `;
  if (kind === 'orphan' && otherLine === null && problem !== null) return start + problem;
  const other = otherKey === null ? 'another entry' : nameOfRow({ line: otherLine, key: otherKey });
  const reason = {
    repeated: `${other} has this value too`,
    held: `${other} has this value already`,
    orphan: `the file deletes its parent, ${other}`,
  }[kind];
  return `${start}topic ${topic}, key ${shownKey(key)}, field ${field}: ${reason}`;
};

/** Collects rows with `add`. After the last one, call `breaches`, and if there are none, `findNeeds`. */
export class StagedRows {
  private readonly statements = new Map<string, SqliteStatement>();

  private constructor(private readonly database: SqliteDatabase) {
    database.exec(TABLES);
  }

  /** SQLite is loaded only here, since the other imports and commands do without it. */
  static async open(): Promise<StagedRows> {
    const sqlite = await import('#sqlite');
    return new StagedRows(new sqlite.SqliteDatabase(':memory:'));
  }

  add(id: number, given: RecordToAppend & { readonly line?: number }, needs: RecordNeeds): void {
    const record = recordInput(given);
    const name = Buffer.from(record.key!).toString('base64');
    this.insert('rows', id, given.line, name, needs.effect);
    this.insert('records', id, serialize(record));
    for (const { field, digest, holders } of needs.claims) {
      this.insert('claims', id, field, digest);
      for (const holder of holders) this.insert('holders', id, field, holder);
    }
    for (const { field, key, isOwn, problem } of needs.parents)
      this.insert('parents', id, field, key, Number(isOwn), problem);
    for (const key of needs.formerParents) this.insert('formerParents', id, key);
  }

  /** Counts how often the file's end state breaks a constraint, and describes the first `max` cases. */
  breaches(topic: string, max: number): { readonly count: number; readonly texts: string[] } {
    this.database.exec(SUMMARIES);
    const found = this.select<Breach>(BREACHES, max);
    return { count: found.at(0)?.count ?? 0, texts: found.map((breach) => textOf(topic, breach)) };
  }

  /** `isTree` is true for a topic that is its own parent. */
  findNeeds(isTree: boolean): void {
    this.database.exec(needsSql(isTree));
  }

  /** Returns the lowest id above `after` that the row needs, or null. */
  neededBy(id: number, after: number): number | null {
    const sql = 'SELECT min(needed) AS needed FROM needs WHERE id = ? AND needed > ?';
    return this.select<{ needed: number | null }>(sql, id, after)[0].needed;
  }

  row(id: number): StagedRow {
    const sql = 'SELECT * FROM rows JOIN records USING (id) LEFT JOIN states USING (id) WHERE id = ?';
    const [found] = this.select<Omit<StagedRow, 'record'> & { record: Buffer }>(sql, id);
    return { ...found, record: deserialize(found.record) as StagedRow['record'] };
  }

  /** Returns the parents that a row names, each as a text that is the row's `key` if the parent is in the same topic. */
  parentsOf(id: number): string[] {
    const sql = "SELECT iif(isOwn, key, field || ' ' || key) AS name FROM parents WHERE id = ?";
    return this.select<{ name: string }>(sql, id).map(({ name }) => name);
  }

  close(): void {
    this.database.close();
  }

  private insert(table: string, ...values: unknown[]): void {
    this.statement(`INSERT INTO ${table} VALUES (${values.map(() => '?').join()})`).run(...values);
  }

  private select<Row>(sql: string, ...parameters: unknown[]): Row[] {
    return this.statement(sql).all(...parameters) as Row[];
  }

  private statement(sql: string): SqliteStatement {
    if (!this.statements.has(sql)) this.statements.set(sql, this.database.prepare(sql));
    return this.statements.get(sql)!;
  }
}
