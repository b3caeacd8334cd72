import { SqliteDatabase } from '#sqlite';
import { RowKind, SNAPSHOT_TABLE } from './snapshot-table.js';
import { SQLITE_BUSY_TIMEOUT_MS } from './sqlite-settings.js';

/** The log time up to which a database has the archive of one partition of a view. */
export interface FilledArchive {
  readonly view: string;
  readonly partition: number;
  readonly archivedUntil: number;
}

export type CatalogInspection = { readonly damage: string } | { readonly filled: readonly FilledArchive[] };

const FILLED = `SELECT "view", "partition", max(archived_until) AS archivedUntil FROM ${SNAPSHOT_TABLE} WHERE slot = ? GROUP BY 1, 2`;

/**
 * Reads all pages of a catalog's SQLite file, and does not change the database. SQLite has no checksums, so this finds a damaged structure,
 * but not a changed byte within an entry. @throws SQLite's error, if the file cannot be read
 */
export const inspectCatalogFile = (path: string): CatalogInspection => {
  let database: SqliteDatabase | null = null;
  try {
    database = new SqliteDatabase(path, { readOnly: true, timeout: SQLITE_BUSY_TIMEOUT_MS });
    const result = String(database.pragma('quick_check(1)')[0]['quick_check']);
    if (result !== 'ok') return { damage: result.replaceAll('\n', ' ') };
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
