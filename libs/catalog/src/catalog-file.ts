import { SqliteDatabase } from '#sqlite';
import { SQLITE_BUSY_TIMEOUT_MS } from './sqlite-settings.js';

/**
 * Reads all pages of a catalog's SQLite file, and says what is wrong with them, or returns null. It does not change the database. SQLite
 * has no checksums, so this finds a damaged structure, but not a changed byte within an entry. @throws SQLite's error, if the file cannot be read
 */
export const catalogDamage = (path: string): string | null => {
  let database: SqliteDatabase | null = null;
  try {
    database = new SqliteDatabase(path, { readOnly: true, timeout: SQLITE_BUSY_TIMEOUT_MS });
    const result = String(database.pragma('quick_check(1)')[0]['quick_check']);
    return result === 'ok' ? null : result.replaceAll('\n', ' ');
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code === 'SQLITE_CORRUPT' || code === 'SQLITE_NOTADB') return message;
    throw error;
  } finally {
    database?.close();
  }
};
