import type { SqliteDatabase } from '#sqlite';

/** How long a connection waits for another one (the archive's thread, a backup, a shell) to release the file. */
export const SQLITE_BUSY_TIMEOUT_MS = 5000;
/** A page has 4 KiB, so the log is copied into the database when it is 1 MiB long, and then reused. */
const SQLITE_CHECKPOINT_PAGES = 256;
/**
 * Lets the log grow to 64 MiB, once entries are archived. Their keys are spread over the whole index, so with a short log every transaction
 * would end in a checkpoint that writes the same pages again.
 */
export const SQLITE_ARCHIVE_PRAGMA = 'wal_autocheckpoint = 16384';
const SQLITE_WAL_BYTES_KEPT = 64 * 1024 * 1024;
const SQLITE_CACHE_KIB = 32 * 1024;

/** Every connection to a catalog has these settings, whichever thread it is in. */
export const prepareSqlite = (database: SqliteDatabase): void => {
  // FULL syncs every commit, which is needed because a view drops an entry once it is archived.
  database.pragma('synchronous = FULL');
  // Freed pages are overwritten, or a copy of an erased entry could stay in one.
  database.pragma('secure_delete = ON');
  database.pragma(`journal_size_limit = ${SQLITE_WAL_BYTES_KEPT}`);
  database.pragma(`wal_autocheckpoint = ${SQLITE_CHECKPOINT_PAGES}`);
  database.pragma(`cache_size = -${SQLITE_CACHE_KIB}`);
};
