import { LessThanOrEqual, type DataSource, type Repository, type SelectQueryBuilder } from 'typeorm';
import {
  TidelineError,
  ConcurrencyLimit,
  asOffset,
  isTidelineError,
  systemClock,
  logTimeNow,
  type Clock,
  type PartitionId,
} from '#kernel';
import type { SqliteDatabase } from '#sqlite';
import {
  checkLimit,
  decodeCursor,
  encodeCursor,
  keyDigest,
  pageLength,
  type Archive,
  type ArchivedEntry,
  type ArchiveEntry,
  type ArchivePage,
  type ArchiveProgress,
  type ArchiveQuery,
  type RefusedEntry,
  type ErasedKey,
} from './archive.js';
import {
  columnsOf,
  inOrder,
  isContentRefused,
  parametersOf,
  POSTGRES_INSERT,
  refusedRow,
  sqliteInsert,
  ARCHIVE_TABLE,
  type ArchiveParameters,
  type Inserted,
} from './archive-rows.js';
import { archiveSchema, type ArchiveRow, type Dialect } from './entities.js';
import { damagedRowText, isIntact } from './row-checksum.js';
import { BLANK_ROW, RowKind, snapshotRowsOf, type SnapshotRow } from './snapshot-table.js';
import { wholeNumber } from './whole-number.js';

const TRANSACTION_BYTES_MAX = 4 * 1024 * 1024;
/** Entries per transaction on the main thread. SQLite blocks the event loop meanwhile, for about 10 ms. */
const TRANSACTION_ENTRIES_MAX = 500;

/** Concurrent write statements. The pool has twice as many connections, because a query that waits too long for one fails. */
const POSTGRES_WRITES_MAX = 4;

const SQLITE_OVERWRITE = `UPDATE ${ARCHIVE_TABLE} SET view = '~' || substr(view, 2), key_digest = randomblob(length(key_digest)),
  key = zeroblob(length(key)), value = zeroblob(length(value)), checksum = iif(checksum IS NULL, NULL, zeroblob(4))`;

/** Where rows are written. */
export interface ArchiveRows {
  /** The most entries in a transaction. */
  readonly entriesMax: number;
  /** One transaction, durable when it resolves. */
  insert(entries: readonly ArchiveEntry[], archivedAt: number): Promise<Inserted>;
}

/**
 * The archive in SQLite or Postgres. Writes bypass TypeORM's entities, which cost more than the database does. On SQLite they use the
 * driver's synchronous transactions, in a separate thread if the database is a file (see openCatalog).
 */
export class SqlArchive implements Archive {
  /** Names the last damaged entry that a read has met; null if there was none. */
  damage: string | null = null;
  readonly #rows: Repository<ArchiveRow>;
  readonly #progress: Repository<SnapshotRow>;
  readonly #database: ArchiveRows;
  readonly #clock: Clock;
  readonly #dialect: Dialect;

  constructor(
    dataSource: DataSource,
    dialect: Dialect,
    { clock = systemClock, rows }: { readonly clock?: Clock; readonly rows?: ArchiveRows } = {},
  ) {
    // The data source was opened with a schema of this name.
    this.#rows = dataSource.getRepository<ArchiveRow>(archiveSchema(dialect).options.name);
    this.#progress = snapshotRowsOf(dataSource);
    this.#database = rows ?? (dialect === 'sqlite' ? sqliteRows(dataSource) : postgresRows(dataSource));
    this.#clock = clock;
    this.#dialect = dialect;
  }

  /**
   * It retains no entries while it waits for the database. Thousands are in flight at a time, and V8 would move each of them, with its
   * buffers, in every young-generation collection.
   */
  write(
    entries: readonly ArchiveEntry[],
    refused: (entries: readonly RefusedEntry[]) => void = () => undefined,
  ): Promise<number> {
    const archivedAt = logTimeNow(this.#clock);
    const [first = [], ...others] = this.#transactionsOf(entries);
    const inserted =
      others.length === 0 ? this.#insert(first, archivedAt) : this.#writeAll([first, ...others], archivedAt);
    return inserted.then(
      (done) => {
        if (done.refused.length > 0) refused(done.refused);
        return done.written;
      },
      (cause: unknown) => {
        throw toArchiveError('written', cause);
      },
    );
  }

  /** It must not await the insert, which would retain the rows. */
  async #insert(rows: readonly ArchiveEntry[], archivedAt: number): Promise<Inserted> {
    return rows.length === 0 ? { written: 0, refused: [] } : this.#database.insert(rows, archivedAt);
  }

  async #writeAll(transactions: readonly (readonly ArchiveEntry[])[], archivedAt: number): Promise<Inserted> {
    let written = 0;
    const refused: RefusedEntry[] = [];
    for (const [place, rows] of transactions.entries()) {
      // Other work on the event loop runs between two transactions.
      if (place > 0) await new Promise(setImmediate);
      const inserted = await this.#insert(rows, archivedAt);
      written += inserted.written;
      refused.push(...inserted.refused);
    }
    return { written, refused };
  }

  #transactionsOf(entries: readonly ArchiveEntry[]): ArchiveEntry[][] {
    const transactions: ArchiveEntry[][] = [];
    let bytes = Infinity;
    for (const entry of entries) {
      const size = entry.key.length + entry.value.length;
      const last = transactions.at(-1);
      if (last === undefined || last.length === this.#database.entriesMax || bytes + size > TRANSACTION_BYTES_MAX) {
        transactions.push([entry]);
        bytes = size;
      } else {
        last.push(entry);
        bytes += size;
      }
    }
    return transactions;
  }

  query(query: ArchiveQuery): Promise<ArchivePage> {
    return withArchiveErrors('read', () => this.#query(query));
  }

  async #query(query: ArchiveQuery): Promise<ArchivePage> {
    checkLimit(query.limit);
    // Sizes are read first, because they determine the page's length, and values may be large.
    const found = await this.#page(query)
      .select('length(archive.key) + length(archive.value)', 'size')
      .addSelect('archive.offset', 'offset')
      .addSelect('archive.keyDigest', 'keyDigest')
      .limit(query.limit + 1)
      .getRawMany<{ size: unknown; offset: unknown; keyDigest: Buffer }>();
    if (found.length === 0) return { entries: [] };
    const sizes = found.map(({ size }) => wholeNumber(size));
    const count = Math.min(query.limit, pageLength(sizes, query.bytesMax));
    const rows = await this.#page(query).limit(count).getMany();
    const last = rows.at(-1);
    if (last === undefined) return { entries: [] };
    // Entries written between the two queries may have pushed others off the page. Those are on the next page.
    const { offset, keyDigest } = found[count - 1];
    const isAsFound = last.offset === wholeNumber(offset) && last.keyDigest.equals(keyDigest);
    return {
      // A damaged entry is left out, so that it does not keep readers and backups from all later ones.
      entries: rows.filter((row) => this.#check(row)).map(entryOf),
      ...((count < found.length || !isAsFound) && { cursor: encodeCursor(last) }),
    };
  }

  /** Removes the view's entries in batches, and yields to the event loop between them. */
  async remove(view: string): Promise<void> {
    const some = this.#rows
      .createQueryBuilder('some')
      .select(['some.partition', 'some.offset', 'some.keyDigest'])
      .where('some.view = :view')
      .limit(TRANSACTION_ENTRIES_MAX);
    const remove = this.#rows
      .createQueryBuilder()
      .delete()
      .where(`view = :view AND (partition, "offset", key_digest) IN (${some.getQuery()})`, { view });
    await withArchiveErrors('written', async () => {
      while (((await remove.execute()).affected ?? 0) > 0) await new Promise(setImmediate);
      await this.#progress.delete({ view, slot: RowKind.Progress });
    });
  }

  async progress(view: string, partition: PartitionId): Promise<ArchiveProgress[]> {
    const rows = await withArchiveErrors('read', () =>
      this.#progress.findBy({ view, partition, slot: RowKind.Progress }),
    );
    return rows.map(({ host, bytes, archivedUntil, digest }) => ({
      host,
      offset: asOffset(bytes),
      archivedUntil: archivedUntil!,
      ...(digest !== '' && { gap: JSON.parse(digest) as NonNullable<ArchiveProgress['gap']> }),
    }));
  }

  noteProgress(view: string, partition: PartitionId, progress: ArchiveProgress): Promise<void> {
    const { host, offset, archivedUntil, gap } = progress;
    const key = { view, partition, host, slot: RowKind.Progress };
    const values = { bytes: offset, archivedUntil, digest: gap === undefined ? '' : JSON.stringify(gap) };
    const update = async (): Promise<boolean> =>
      (await this.#progress.update({ ...key, archivedUntil: LessThanOrEqual(archivedUntil) }, values)).affected === 1;
    return withArchiveErrors('written', async () => {
      if (await update()) return;
      await this.#progress
        .createQueryBuilder()
        .insert()
        .values({ ...BLANK_ROW, ...key, ...values })
        .orIgnore()
        .execute();
      // An earlier call that was slow may have inserted the row meanwhile.
      await update();
    });
  }

  /**
   * A deletion makes SQLite move other rows between pages, and leave copies of them that their own erasure would miss. So there the rows
   * are overwritten in place, and stay as zeros under a name that no view has.
   */
  erase(viewPrefix: string, keys: readonly ErasedKey[]): Promise<void> {
    const { dataSource } = this.#rows.manager;
    const isSqlite = this.#dialect === 'sqlite';
    const sql = `${isSqlite ? SQLITE_OVERWRITE : `DELETE FROM ${ARCHIVE_TABLE}`}
      WHERE substr(key_digest, 1, 8) = :start AND key_digest = :digest AND "offset" < :offset
      AND substr(view, 1, ${viewPrefix.length}) = :viewPrefix`;
    return withArchiveErrors('written', async () => {
      for (const { key, offset } of keys) {
        const digest = keyDigest(key);
        const given = { start: digest.subarray(0, 8), digest, offset, viewPrefix };
        await dataSource.query(...dataSource.driver.escapeQueryWithParameters(sql, given));
        await new Promise(setImmediate);
      }
      if (!isSqlite) return;
      // The write-ahead log still has earlier copies of the pages.
      const [{ busy }] = await dataSource.query<{ busy: unknown }[]>('PRAGMA wal_checkpoint(TRUNCATE)');
      if (wholeNumber(busy) !== 0) throw new Error('another connection holds its write-ahead log');
    });
  }

  async latest(view: string, key: Uint8Array): Promise<ArchivedEntry | undefined> {
    const select = this.#select(view, key).orderBy('archive.offset', 'DESC').limit(1);
    const [row] = await withArchiveErrors('read', () => select.getMany());
    if (row && !this.#check(row)) throw new TidelineError('storage-damaged', damagedRowText(row));
    return row ? entryOf(row) : undefined;
  }

  #check(row: ArchiveRow): boolean {
    if (isIntact(row)) return true;
    this.damage = damagedRowText(row);
    return false;
  }

  #select(view: string, key: Uint8Array | undefined): SelectQueryBuilder<ArchiveRow> {
    const select = this.#rows.createQueryBuilder('archive');
    if (key === undefined) return select.where('archive.view = :view', { view });
    const digest = keyDigest(key);
    // tideline_archive_by_key indexes the digest's first bytes. `view` is an expression, or SQLite would scan the view's index instead.
    return select
      .where('substr(archive.keyDigest, 1, 8) = :start', { start: digest.subarray(0, 8) })
      .andWhere('archive.keyDigest = :digest', { digest })
      .andWhere(`archive.view || '' = :view`, { view });
  }

  #page({ view, partition, key, from, to, newestFirst, cursor }: ArchiveQuery): SelectQueryBuilder<ArchiveRow> {
    const select = this.#select(view, key);
    // The partition is an expression, so that SQLite still uses the expiry index for the order, and skips other partitions.
    if (partition !== undefined) select.andWhere('archive.partition + 0 = :partition', { partition });
    if (from !== undefined) select.andWhere('archive.expiresAt >= :from', { from });
    if (to !== undefined) select.andWhere('archive.expiresAt < :to', { to });
    if (cursor !== undefined) {
      const after = decodeCursor(cursor);
      const place = '(archive.expiresAt, archive.partition, archive.offset, archive.keyDigest)';
      select.andWhere(`${place} ${newestFirst ? '<' : '>'} (:e, :p, :o, :d)`, {
        e: after.expiresAt,
        p: after.partition,
        o: after.offset,
        d: after.keyDigest,
      });
    }
    const order = newestFirst ? 'DESC' : 'ASC';
    return select
      .orderBy('archive.expiresAt', order)
      .addOrderBy('archive.partition', order)
      .addOrderBy('archive.offset', order)
      .addOrderBy('archive.keyDigest', order);
  }
}

/** SQLite's and Postgres' codes for a disk that is full. */
const FULL = new Set(['SQLITE_FULL', '53100']);

/** Converts a database error to a TidelineError (`storage-full` | `not-ready`). TidelineErrors and RangeErrors pass unchanged. */
function toArchiveError(done: 'read' | 'written', cause: unknown): Error {
  if (isTidelineError(cause) || cause instanceof RangeError) return cause;
  const { code, message } = cause as { readonly code?: string; readonly message?: string };
  return new TidelineError(
    code !== undefined && FULL.has(code) ? 'storage-full' : 'not-ready',
    `the archive cannot be ${done}: ${message ?? String(cause)}`,
    { cause },
  );
}

/** Runs `work`, and converts its errors with `toArchiveError`. */
export async function withArchiveErrors<T>(done: 'read' | 'written', work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (cause) {
    throw toArchiveError(done, cause);
  }
}

function sqliteRows(dataSource: DataSource): ArchiveRows {
  const { databaseConnection } = dataSource.driver as unknown as { databaseConnection: SqliteDatabase };
  const insert = sqliteInsert(databaseConnection);
  return {
    entriesMax: TRANSACTION_ENTRIES_MAX,
    insert: async (entries, archivedAt) => insert([entries.map((entry) => parametersOf(entry, archivedAt))])[0],
  };
}

function postgresRows(dataSource: DataSource): ArchiveRows {
  const writeLimit = new ConcurrencyLimit(POSTGRES_WRITES_MAX);
  const insertRows = async (rows: readonly ArchiveParameters[]): Promise<number> =>
    (await dataSource.query<unknown[]>(POSTGRES_INSERT, columnsOf(rows))).length;
  const insertEach = async (rows: readonly ArchiveParameters[]): Promise<Inserted> => {
    let written = 0;
    const refused: RefusedEntry[] = [];
    for (const row of rows) {
      try {
        written += await insertRows([row]);
      } catch (error) {
        refused.push(refusedRow(row, error));
      }
    }
    return { written, refused };
  };
  return {
    entriesMax: TRANSACTION_ENTRIES_MAX,
    insert: (entries, archivedAt) =>
      writeLimit.take(async () => {
        const rows = inOrder(entries.map((entry) => parametersOf(entry, archivedAt)));
        try {
          return { written: await insertRows(rows), refused: [] };
        } catch (error) {
          // One row fails the whole statement, and Postgres does not say which.
          if (isContentRefused(error)) return insertEach(rows);
          throw error;
        }
      }),
  };
}

const entryOf = (row: ArchiveRow): ArchivedEntry => ({
  view: row.view,
  partition: row.partition,
  key: row.key,
  offset: row.offset,
  value: row.value,
  ...(row.contentType !== null && { contentType: row.contentType }),
  logTime: row.logTime,
  expiresAt: row.expiresAt,
  archivedAt: row.archivedAt,
  evicted: row.evicted === 1,
});
