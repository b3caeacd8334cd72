import { asOffset } from '#kernel';
import type { SqliteDatabase } from '#sqlite';
import { keyDigest, type ArchiveEntry, type RefusedEntry } from './archive.js';
import { checksumOf } from './row-checksum.js';
import { wholeNumber } from './whole-number.js';

export const ARCHIVE_TABLE = 'tideline_archive';

const COLUMNS = [
  'view',
  'key_digest',
  '"offset"',
  'partition',
  'key',
  'value',
  'content_type',
  'log_time',
  'expires_at',
  'archived_at',
  'evicted',
] as const;
const INSERT = `INSERT INTO ${ARCHIVE_TABLE} (${COLUMNS.join(', ')})`;
const IDEMPOTENT = 'ON CONFLICT (view, partition, "offset", key_digest) DO NOTHING';

const SQLITE_INSERT = `INSERT INTO ${ARCHIVE_TABLE} (${COLUMNS.join(', ')}, checksum) VALUES (${'?, '.repeat(COLUMNS.length)}?) ${IDEMPOTENT}`;
/** It has one array parameter per column, so the statement is the same for every batch. */
export const POSTGRES_INSERT =
  `${INSERT} SELECT * FROM unnest($1::text[], $2::bytea[], $3::bigint[], $4::integer[], $5::bytea[], $6::bytea[], ` +
  `$7::text[], $8::bigint[], $9::bigint[], $10::bigint[], $11::integer[]) ${IDEMPOTENT} RETURNING 1`;

/** The values of a row in the order of the columns. */
export type ArchiveParameters = [
  view: string,
  keyDigest: Buffer,
  offset: number,
  partition: number,
  key: Uint8Array,
  value: Uint8Array,
  contentType: string | null,
  logTime: number,
  expiresAt: number,
  archivedAt: number,
  evicted: 0 | 1,
];

export const parametersOf = (entry: ArchiveEntry, archivedAt: number): ArchiveParameters => [
  entry.view,
  keyDigest(entry.key),
  wholeNumber(entry.offset),
  wholeNumber(entry.partition),
  asBuffer(entry.key),
  asBuffer(entry.value),
  // Postgres stores no U+0000 in a text.
  entry.contentType?.replaceAll('\0', '') ?? null,
  wholeNumber(entry.logTime),
  wholeNumber(entry.expiresAt),
  wholeNumber(archivedAt),
  entry.evicted ? 1 : 0,
];

/** Sorts rows by primary key, so that the index grows at its end, and two hosts that write the same rows cannot deadlock. */
export const inOrder = (rows: readonly ArchiveParameters[]): ArchiveParameters[] => rows.toSorted(byPrimaryKey);

const byPrimaryKey = (a: ArchiveParameters, b: ArchiveParameters): number => {
  if (a[0] !== b[0]) return a[0] < b[0] ? -1 : 1;
  return a[3] - b[3] || a[2] - b[2] || Buffer.compare(a[1], b[1]);
};

export const columnsOf = (rows: readonly ArchiveParameters[]): unknown[][] =>
  COLUMNS.map((_, column) => rows.map((row) => row[column]));

/** pg writes other typed arrays as text. The bytes are not copied. */
const asBuffer = (bytes: Uint8Array): Buffer =>
  Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);

export interface Inserted {
  /** How many rows were new. */
  readonly written: number;
  /** Rows that the database refuses for their content; all others are written. */
  readonly refused: readonly RefusedEntry[];
}

/**
 * Postgres' classes "data exception", "integrity constraint violation" and "program limit exceeded", and SQLite's equivalents.
 * An error of a trigger may be of any kind.
 */
const CONTENT_REFUSED = /^(22|23|54)\w{3}$|^SQLITE_(TOOBIG|MISMATCH|CONSTRAINT(?!_TRIGGER))/;

/** @throws the error, unless it is about the row's content */
export const refusedRow = (row: ArchiveParameters, error: unknown): RefusedEntry => {
  if (!isContentRefused(error)) throw error;
  // The key is copied, because it is part of a larger array that would otherwise be posted to the other thread whole.
  return { key: Uint8Array.from(row[4]), offset: asOffset(row[2]), reason: (error as Error).message };
};

export const isContentRefused = (error: unknown): boolean =>
  CONTENT_REFUSED.test(String((error as { readonly code?: unknown } | null)?.code));

/** Writes lists of rows in one transaction, which is synced when it returns. Returns one result per list. */
export type SqliteInsert = (lists: readonly (readonly ArchiveParameters[])[]) => Inserted[];

export const sqliteInsert = (database: SqliteDatabase): SqliteInsert => {
  const statement = database.prepare(SQLITE_INSERT);
  const insertList = (rows: readonly ArchiveParameters[]): Inserted => {
    let written = 0;
    const refused: RefusedEntry[] = [];
    for (const row of inOrder(rows)) {
      try {
        const [view, , offset, partition, key, value, contentType, logTime, expiresAt, , evicted] = row;
        const checksum = checksumOf({ view, offset, partition, key, value, contentType, logTime, expiresAt, evicted });
        written += statement.run(...row, checksum).changes;
      } catch (error) {
        refused.push(refusedRow(row, error));
      }
    }
    return { written, refused };
  };
  return (lists) => database.inTransaction(() => lists.map(insertList));
};
