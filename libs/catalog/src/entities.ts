/**
 * The tables as TypeORM sees them. They are schemas and not decorated classes, because the type of a bytes column depends on the database,
 * which a decorator cannot know.
 */
import { EntitySchema } from 'typeorm';
import type { LogTime, Offset, PartitionId } from '#kernel';
import { ARCHIVE_TABLE } from './archive-rows.js';
import { bigintColumn } from './whole-number.js';

export type Dialect = 'sqlite' | 'postgres';

export interface ArchiveRow {
  view: string;
  partition: PartitionId;
  key: Buffer;
  keyDigest: Buffer;
  offset: Offset;
  value: Buffer;
  contentType: string | null;
  logTime: LogTime;
  expiresAt: LogTime;
  archivedAt: number;
  /** 0 or 1. */
  evicted: number;
  /** Only SQLite has it (row-checksum.ts). */
  checksum?: Buffer | null;
}

export const archiveSchema = (dialect: Dialect): EntitySchema<ArchiveRow> => {
  const bytes = dialect === 'postgres' ? 'bytea' : 'blob';
  return new EntitySchema<ArchiveRow>({
    name: 'Archive',
    tableName: ARCHIVE_TABLE,
    columns: {
      view: { type: 'text', primary: true },
      keyDigest: { type: bytes, name: 'key_digest', primary: true },
      offset: { ...bigintColumn, primary: true },
      partition: { type: 'integer', primary: true },
      key: { type: bytes },
      value: { type: bytes },
      contentType: { type: 'text', name: 'content_type', nullable: true },
      logTime: { ...bigintColumn, name: 'log_time' },
      expiresAt: { ...bigintColumn, name: 'expires_at' },
      archivedAt: { ...bigintColumn, name: 'archived_at' },
      evicted: { type: 'integer' },
      ...(dialect === 'sqlite' && { checksum: { type: bytes, nullable: true } }),
    },
  });
};
