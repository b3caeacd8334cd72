/**
 * SQLite has no checksums, so a flipped bit would change an archived entry in silence. Each row in SQLite therefore has one, in a column
 * that no migration adds: earlier releases refuse a migration that they do not know, but ignore a further column. Their rows have none.
 */
import { crc32 } from 'node:zlib';
import type { QueryRunner } from 'typeorm';

/** The columns that the checksum covers. */
export interface CheckedRow {
  readonly view: string;
  readonly offset: number;
  readonly partition: number;
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly contentType: string | null;
  readonly logTime: number;
  readonly expiresAt: number;
  readonly evicted: number;
}

/** It always has four bytes, so that an erasure can overwrite it in place. */
export const checksumOf = (row: CheckedRow): Buffer => {
  const { view, offset, partition, key, value, contentType, logTime, expiresAt, evicted } = row;
  let crc = crc32(`${view} ${offset} ${partition} ${logTime} ${expiresAt} ${evicted} ${key.length} ${contentType}`);
  for (const bytes of [key, value]) if (bytes.length > 0) crc = crc32(bytes, crc);
  const checksum = Buffer.allocUnsafe(4);
  checksum.writeUInt32LE(crc);
  return checksum;
};

export const isIntact = (row: CheckedRow & { readonly checksum?: Uint8Array | null }): boolean =>
  !row.checksum || checksumOf(row).equals(row.checksum);

export const damagedRowText = ({ view, partition, offset }: CheckedRow): string =>
  `the archived entry of ${view.slice(view.indexOf('/') + 1)}, partition ${partition}, offset ${offset} fails its checksum`;

export const addChecksumColumn = async (runner: QueryRunner): Promise<void> => {
  const columns: { readonly name: string }[] = await runner.query(
    "SELECT name FROM pragma_table_info('tideline_archive')",
  );
  if (columns.every(({ name }) => name !== 'checksum'))
    await runner.query('ALTER TABLE tideline_archive ADD COLUMN checksum BLOB');
};
