import { SqliteDatabase } from '#sqlite';
import { ARCHIVE_TABLE } from './archive-rows.js';
import { damagedRowText, isIntact, type CheckedRow } from './row-checksum.js';
import { RowKind, SNAPSHOT_TABLE } from './snapshot-table.js';
import { SQLITE_BUSY_TIMEOUT_MS } from './sqlite-settings.js';

/** The log time up to which a database has the archive of one partition of a view. */
export interface FilledArchive {
  readonly view: string;
  readonly partition: number;
  readonly archivedUntil: number;
}

export type CatalogInspection =
  | { readonly damage: string }
  | { readonly damagedEntry: string }
  | { readonly filled: readonly FilledArchive[] };

const FILLED = `SELECT "view", "partition", max(archived_until) AS archivedUntil FROM ${SNAPSHOT_TABLE} WHERE slot = ? GROUP BY 1, 2`;

/** An erasure has overwritten the rows whose view begins with a tilde. */
const NEXT_ROW = `SELECT rowid AS id, view, "offset", partition, key, value, content_type AS contentType, log_time AS logTime,
  expires_at AS expiresAt, evicted, checksum FROM ${ARCHIVE_TABLE} WHERE rowid > ? AND view NOT LIKE '~%' ORDER BY rowid LIMIT 1`;

/** It reads one row at a time, because a value may have many megabytes. */
const firstDamagedRow = (database: SqliteDatabase): CheckedRow | null => {
  if (database.pragma(`table_info(${ARCHIVE_TABLE})`).every(({ name }) => name !== 'checksum')) return null;
  const statement = database.prepare(NEXT_ROW);
  for (let id = 0; ;) {
    const [row] = statement.all(id) as unknown as (CheckedRow & { readonly id: number })[];
    if (row === undefined) return null;
    if (!isIntact(row)) return row;
    ({ id } = row);
  }
};

/**
 * Reads all pages of a catalog's SQLite file, and does not change the database. It checks the structure, and the checksums of the entries.
 * @throws SQLite's error, if the file cannot be read
 */
export const inspectCatalogFile = (path: string): CatalogInspection => {
  let database: SqliteDatabase | null = null;
  try {
    database = new SqliteDatabase(path, { readOnly: true, timeout: SQLITE_BUSY_TIMEOUT_MS });
    const result = String(database.pragma('quick_check(1)')[0]['quick_check']);
    if (result !== 'ok') return { damage: result.replaceAll('\n', ' ') };
    const damaged = firstDamagedRow(database);
    if (damaged !== null) return { damagedEntry: damagedRowText(damaged) };
    // A file that is empty, or whose migrations have not run yet, lacks the table or this column.
    const hasColumn = database.pragma(`table_info(${SNAPSHOT_TABLE})`).some(({ name }) => name === 'archived_until');
    return { filled: hasColumn ? (database.prepare(FILLED).all(RowKind.Progress) as unknown as FilledArchive[]) : [] };
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'SQLITE_CORRUPT' || code === 'SQLITE_NOTADB') return { damage: message };
    throw error;
  } finally {
    database?.close();
  }
};
