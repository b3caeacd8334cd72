import type { DataSource } from 'typeorm';
import type { Clock } from '#kernel';
import { SqlArchiveOwners, type ArchiveOwners } from './archive-owners.js';
import type { Archive } from './archive.js';
import { dialectOf, openDataSource, sqliteFileOf, withoutPassword } from './data-source.js';
import { SqlLegacySnapshots, type LegacySnapshots } from './legacy-snapshots.js';
import { SqlArchive } from './sql-archive.js';
import { SQLITE_ARCHIVE_PRAGMA } from './sqlite-settings.js';
import { ThreadedArchiveRows } from './threaded-archive-rows.js';

/** An open database of archived entries. */
export interface Catalog {
  /** The URL without its password. */
  readonly url: string;
  /** The archives of all clusters in the database. `ownedArchive` gives those of one. */
  readonly archive: Archive;
  readonly owners: ArchiveOwners;
  readonly legacySnapshots: LegacySnapshots;
  /** Names the last archived entry that a read has left out as damaged, or returns null. */
  damage(): string | null;
  /** Rejects if the database does not answer. */
  ping(): Promise<void>;
  close(): Promise<void>;
}

/** Opens the database, creates or migrates its tables. Rejects with `not-ready` or `storage-damaged`. */
export async function openCatalog(url: string, clock?: Clock): Promise<Catalog> {
  const dataSource: DataSource = await openDataSource(url);
  const file = sqliteFileOf(url);
  // The checkpoints of the archive's long log must not fall to this thread.
  const lengthenLog = (): void => void dataSource.query(`PRAGMA ${SQLITE_ARCHIVE_PRAGMA}`).catch(() => undefined);
  const thread = file === null ? null : new ThreadedArchiveRows(file, lengthenLog);
  const archive = new SqlArchive(dataSource, dialectOf(url), { clock, ...(thread && { rows: thread }) });
  return {
    url: withoutPassword(url),
    owners: new SqlArchiveOwners(dataSource),
    legacySnapshots: new SqlLegacySnapshots(dataSource),
    archive,
    damage: () => archive.damage,
    ping: async () => {
      await dataSource.query('SELECT 1');
    },
    close: async () => {
      await thread?.close();
      if (dataSource.isInitialized) await dataSource.destroy();
    },
  };
}
