import { existsSync } from 'node:fs';
import type { DatabaseSync, SQLInputValue } from 'node:sqlite';
import { TidelineError } from '#kernel';
import { sqliteError, withNamedErrors } from './sqlite-error.js';

export interface SqliteOptions {
  /** Time that a statement waits for another connection to release the file, ms. Default 0. */
  readonly timeout?: number;
  readonly fileMustExist?: boolean;
  readonly readOnly?: boolean;
}

export interface SqliteStatement {
  /** Whether the statement returns rows. */
  readonly reader: boolean;
  run(...parameters: unknown[]): { readonly changes: number; readonly lastInsertRowid: number };
  /** Blobs are Buffers. Integers are numbers, or bigints where a number would be rounded. */
  all(...parameters: unknown[]): Record<string, unknown>[];
}

const RETURNS_ROWS = /^\s*(select|values|with|explain|pragma)\b/i;
/** Node's driver binds bytes that have no memory behind them as NULL. */
const EMPTY_BLOB = new Uint8Array(new ArrayBuffer(1), 0, 0);

/**
 * A synchronous connection. Its members are those that TypeORM expects of the `better-sqlite3` package.
 * Errors of SQLite have the name of their result code as `code`, such as `SQLITE_FULL`.
 */
export class SqliteDatabase {
  readonly #database: DatabaseSync;

  /** Opens or creates a file, or `:memory:`. @throws TidelineError `not-ready` if this Node has no SQLite */
  constructor(path: string, { timeout = 0, fileMustExist = false, readOnly = false }: SqliteOptions = {}) {
    const sqlite = process.getBuiltinModule('node:sqlite');
    if (!sqlite)
      throw new TidelineError(
        'not-ready',
        `Tideline needs Node 26 or later with its SQLite, which this Node (${process.version}) lacks`,
      );
    if (fileMustExist && !existsSync(path)) throw sqliteError('CANTOPEN', 'unable to open database file');
    this.#database = withNamedErrors(() => new sqlite.DatabaseSync(path, { readOnly, timeout }));
    // Without these, a sync on macOS leaves the data in the drive's cache. The other systems ignore them.
    this.exec('PRAGMA fullfsync = ON; PRAGMA checkpoint_fullfsync = ON');
  }

  exec(sql: string): void {
    withNamedErrors(() => this.#database.exec(sql));
  }

  pragma(text: string): Record<string, unknown>[] {
    return this.prepare(`PRAGMA ${text}`).all();
  }

  prepare(sql: string): SqliteStatement {
    const statement = withNamedErrors(() => this.#database.prepare(sql));
    const reader = RETURNS_ROWS.test(sql);
    statement.setReadBigInts(reader);
    return {
      reader,
      run: (...parameters) => {
        const { changes, lastInsertRowid } = withNamedErrors(() => statement.run(...parameters.map(parameterOf)));
        return { changes: Number(changes), lastInsertRowid: Number(lastInsertRowid) };
      },
      all: (...parameters) => withNamedErrors(() => statement.all(...parameters.map(parameterOf))).map(rowOf),
    };
  }

  /** Runs `work` in a transaction that takes the write lock at once, and rolls it back if anything throws. */
  inTransaction<Result>(work: () => Result): Result {
    this.exec('BEGIN IMMEDIATE');
    try {
      const result = work();
      this.exec('COMMIT');
      return result;
    } catch (error) {
      // After some errors SQLite has rolled back by itself.
      this.#attempt('ROLLBACK');
      throw error;
    }
  }

  /** Moves the write-ahead log into the file first, unless another connection is busy. SQLite does that only for its last connection. */
  close(): void {
    this.#attempt('ROLLBACK');
    this.#attempt('PRAGMA busy_timeout = 0; PRAGMA wal_checkpoint(TRUNCATE)');
    this.#database.close();
  }

  #attempt(sql: string): void {
    try {
      this.#database.exec(sql);
    } catch {
      // The callers say why a failure is harmless.
    }
  }
}

const parameterOf = (value: unknown): SQLInputValue =>
  ArrayBuffer.isView(value) && value.byteLength === 0 ? EMPTY_BLOB : ((value ?? null) as SQLInputValue);

const rowOf = (row: Record<string, unknown>): Record<string, unknown> =>
  Object.fromEntries(Object.entries(row).map(([column, value]) => [column, columnOf(value)]));

const columnOf = (value: unknown): unknown => {
  if (typeof value === 'bigint') return Number.isSafeInteger(Number(value)) ? Number(value) : value;
  return ArrayBuffer.isView(value) ? Buffer.from(value.buffer, value.byteOffset, value.byteLength) : value;
};
