/**
 * The table tideline_snapshots has three kinds of rows, which `slot` tells apart. They share one table because an earlier release refuses a
 * database with a migration that it does not know, and the database may also serve a cluster of that release.
 *
 *     slot -1   a snapshot, as releases up to 0.6.0 list it (legacy-snapshots.ts)
 *     slot -2   how far a host has filled the archive of a partition: view, partition, host, an offset in `bytes`, a gap in `digest` (sql-archive.ts)
 *     slot -3   a cluster that has archives here: their scope in `view`, a number in `offset`, the cluster's id in `path` (archive-owners.ts)
 */
import { EntitySchema, type DataSource, type Repository } from 'typeorm';
import type { LogTime } from '#kernel';
import type { Dialect } from './entities.js';
import { bigintColumn, optionalBigintColumn } from './whole-number.js';

export const RowKind = { Snapshot: -1, Progress: -2, Owner: -3 } as const;

export interface SnapshotRow {
  view: string;
  partition: number;
  slot: number;
  host: string;
  offset: number;
  term: number;
  logTime: number;
  digest: string;
  bytes: number;
  path: string;
  createdAt: number;
  verified: boolean;
  slotTable: Buffer;
  archivedUntil: LogTime | null;
  archiveIncomplete: boolean;
}

/** The values of the columns that a kind of row does not use. */
export const BLANK_ROW: Omit<SnapshotRow, 'view' | 'slot'> = {
  partition: 0,
  host: '',
  offset: 0,
  term: 0,
  logTime: 0,
  digest: '',
  bytes: 0,
  path: '',
  createdAt: 0,
  verified: false,
  slotTable: Buffer.alloc(0),
  archivedUntil: null,
  archiveIncomplete: false,
};

export const SNAPSHOT_TABLE = 'tideline_snapshots';

/** No caller opens a transaction on these rows: SQLite has one connection, on which two would end up nested. */
export const snapshotRowsOf = (dataSource: DataSource): Repository<SnapshotRow> =>
  dataSource.getRepository<SnapshotRow>(SNAPSHOT_TABLE);

export const snapshotSchema = (dialect: Dialect): EntitySchema<SnapshotRow> =>
  new EntitySchema<SnapshotRow>({
    name: 'Snapshot',
    tableName: SNAPSHOT_TABLE,
    columns: {
      view: { type: 'text', primary: true },
      partition: { type: 'integer', primary: true },
      slot: { type: 'integer', primary: true },
      host: { type: 'text', primary: true },
      offset: { ...bigintColumn, primary: true },
      term: bigintColumn,
      logTime: { ...bigintColumn, name: 'log_time' },
      digest: { type: 'text' },
      bytes: bigintColumn,
      path: { type: 'text' },
      createdAt: { ...bigintColumn, name: 'created_at' },
      verified: { type: 'boolean' },
      slotTable: { type: dialect === 'postgres' ? 'bytea' : 'blob', name: 'slot_table' },
      archivedUntil: { ...optionalBigintColumn, name: 'archived_until' },
      archiveIncomplete: { type: 'boolean', name: 'archive_incomplete' },
    },
  });
