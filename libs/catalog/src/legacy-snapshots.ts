import { win32 } from 'node:path';
import type { DataSource, Repository } from 'typeorm';
import { scopeOf } from './archive-owners.js';
import { BLANK_ROW, RowKind, snapshotRowsOf, type SnapshotRow } from './snapshot-table.js';

/** The snapshots of one partition on one host. */
export interface LegacyPlace {
  readonly view: string;
  readonly partition: number;
  readonly host: string;
  readonly folder: string;
}

export type LegacyRow = Readonly<Omit<SnapshotRow, 'view' | 'partition' | 'slot' | 'host' | 'term'>>;

/**
 * Releases up to 0.6.0 find their snapshots only through rows in the catalog. This release reads those rows once, for what they know beyond
 * the files, and keeps them current for as long as a node could go back to such a release.
 */
export interface LegacySnapshots {
  list(place: LegacyPlace): Promise<LegacyRow[]>;
  /** Makes these the only rows of the place. It leaves the rows of other clusters alone. */
  replace(place: LegacyPlace, rows: readonly LegacyRow[]): Promise<void>;
}

export class SqlLegacySnapshots implements LegacySnapshots {
  readonly #rows: Repository<SnapshotRow>;

  constructor(dataSource: DataSource) {
    this.#rows = snapshotRowsOf(dataSource);
  }

  async list({ view, partition, host, folder }: LegacyPlace): Promise<LegacyRow[]> {
    const rows = await this.#rows.findBy({ view, partition, host, slot: RowKind.Snapshot });
    return rows.filter(({ path }) => topicIdOf(win32.dirname(path)) === topicIdOf(folder));
  }

  /** New rows come first, so that an interruption leaves no snapshot unlisted. */
  async replace(place: LegacyPlace, rows: readonly LegacyRow[]): Promise<void> {
    const key = { view: place.view, partition: place.partition, host: place.host, slot: RowKind.Snapshot };
    // These include the rows of a deleted topic with the same name.
    const listed = (await this.#rows.findBy(key)).filter(
      ({ path }) => scopeOf(topicIdOf(win32.dirname(path))) === scopeOf(topicIdOf(place.folder)),
    );
    for (const {
      offset,
      logTime,
      digest,
      bytes,
      path,
      createdAt,
      verified,
      slotTable,
      archivedUntil,
      archiveIncomplete,
    } of rows) {
      const values = { logTime, digest, bytes, path, createdAt, verified, slotTable, archivedUntil, archiveIncomplete };
      if (listed.some((row) => row.offset === offset)) await this.#rows.update({ ...key, offset }, values);
      // This fails if another cluster has a row with the same key. The caller then takes its snapshot later, at another offset.
      else await this.#rows.insert({ ...BLANK_ROW, ...key, offset, ...values });
    }
    for (const { offset } of listed)
      if (rows.every((row) => row.offset !== offset)) await this.#rows.delete({ ...key, offset });
  }
}

/** Takes the topic's id from a partition's folder. The rest of the path may differ, since a data directory can move, even to another system. */
const topicIdOf = (folder: string): string => win32.basename(win32.dirname(folder));
