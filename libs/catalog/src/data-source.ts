/**
 * Opens the database at a catalog URL, and migrates its tables.
 *
 *   sqlite:/var/lib/tideline/catalog.sqlite    sqlite::memory:    postgres://user:password@host:5432/tideline
 */
import { DataSource, MigrationExecutor, type DataSourceOptions, type EntitySchema, type Migration } from 'typeorm';
import { TidelineError, isTidelineError } from '#kernel';
import { SqliteDatabase } from '#sqlite';
import { archiveSchema, type Dialect } from './entities.js';
import { Initial1798000000000 } from './migrations/1798000000000-initial.js';
import { addChecksumColumn } from './row-checksum.js';
import { snapshotSchema } from './snapshot-table.js';
import { prepareSqlite, SQLITE_BUSY_TIMEOUT_MS } from './sqlite-settings.js';

const MIGRATIONS = [Initial1798000000000];
const MIGRATIONS_TABLE = 'tideline_migrations';

/** Connections to Postgres a process keeps. */
const POOL_SIZE = 8;
const CONNECT_TIMEOUT_MS = 5000;
/** A statement that takes longer is cancelled, and the caller retries it. */
const STATEMENT_TIMEOUT_MS = 30_000;
/** Id of the advisory lock that lets one process at a time migrate. Any otherwise unused number would do. */
const MIGRATION_LOCK = 741_001;

const IN_MEMORY = ':memory:';

/** The path in `sqlite:PATH`. */
const sqlitePathOf = (url: string): string => url.replace(/^sqlite:(\/\/)?/, '');

/** Returns the path of an SQLite file, or null for Postgres and for an in-memory database. */
export const sqliteFileOf = (url: string): string | null =>
  dialectOf(url) !== 'sqlite' || sqlitePathOf(url) === IN_MEMORY ? null : sqlitePathOf(url);

export const dialectOf = (url: string): Dialect => (url.startsWith('sqlite:') ? 'sqlite' : 'postgres');

/**
 * The driver ignores Prisma's `sslaccept`, and takes `ssl=false` for true. This adds what those mean in the driver's words, since the last
 * value of a parameter counts. `sslaccept` does not ask for TLS by itself, since such a URL may lead to a server that has none.
 */
function driverUrlOf(url: string): string {
  const { ssl, sslmode, sslaccept, sslcert, sslkey } = Object.fromEntries(new URLSearchParams(url.split('?')[1]));
  const additions = [
    ssl === 'false' && 'ssl=0',
    sslaccept === 'accept_invalid_certs' && (sslmode === 'prefer' || sslmode === 'require') && 'sslmode=no-verify',
    // To Prisma, `sslcert` is the server's authority.
    sslaccept === 'strict' && sslcert && !sslkey && `sslcert=&sslrootcert=${encodeURIComponent(sslcert)}`,
  ];
  return [url, ...additions.filter(Boolean)].join('&');
}

export function dataSourceOptions(url: string): DataSourceOptions {
  const dialect = dialectOf(url);
  const shared = {
    entities: [snapshotSchema(dialect), archiveSchema(dialect)] as EntitySchema[],
    migrations: MIGRATIONS,
    migrationsTableName: MIGRATIONS_TABLE,
    synchronize: false,
    logging: false,
  };
  if (dialect === 'sqlite') {
    return {
      ...shared,
      type: 'better-sqlite3',
      driver: SqliteDatabase,
      database: sqlitePathOf(url),
      timeout: SQLITE_BUSY_TIMEOUT_MS,
      enableWAL: true,
      prepareDatabase: (database: SqliteDatabase) => {
        try {
          prepareSqlite(database);
        } catch (error) {
          // TypeORM would leave the file open, and Windows then lets nobody replace it.
          database.close();
          throw error;
        }
      },
    };
  }
  if (!/^postgres(ql)?:\/\//.test(url)) {
    throw new TidelineError('bad-option', 'the catalog must be sqlite:PATH or postgres://…');
  }
  return {
    ...shared,
    type: 'postgres',
    url: driverUrlOf(url),
    poolSize: POOL_SIZE,
    connectTimeoutMS: CONNECT_TIMEOUT_MS,
    applicationName: 'tideline',
    extra: {
      // The timeout is set by a statement, because PgBouncer rejects it as a connection parameter.
      onConnect: (client: { query(text: string): Promise<unknown> }) =>
        client.query(`SET statement_timeout = ${STATEMENT_TIMEOUT_MS}`),
      query_timeout: STATEMENT_TIMEOUT_MS + 5000,
    },
  };
}

/** Opens the database and brings its tables up to date. Safe to call from several processes at once. */
export async function openDataSource(url: string): Promise<DataSource> {
  const options = dataSourceOptions(url);
  // TypeORM would look for the driver by a computed name, which finds nothing in a bundle.
  const dataSource = new DataSource(
    options.type === 'postgres' ? { ...options, driver: (await import('pg')).default } : options,
  );
  try {
    await dataSource.initialize();
    await migrate(dataSource);
    return dataSource;
  } catch (error) {
    if (dataSource.isInitialized) await dataSource.destroy();
    throw unusable(url, error);
  }
}

/** Migrates in one transaction, with a transaction-level lock, since PgBouncer may run a later statement on another connection. */
async function migrate(dataSource: DataSource): Promise<void> {
  const runner = dataSource.createQueryRunner();
  const executor = new MigrationExecutor(dataSource, runner);
  try {
    await runner.startTransaction();
    if (dataSource.options.type === 'postgres') {
      await runner.query('SELECT pg_advisory_xact_lock($1)', [MIGRATION_LOCK]);
    }
    rejectUnknownTables(dataSource, await executor.getExecutedMigrations());
    await executor.executePendingMigrations();
    if (dataSource.options.type !== 'postgres') await addChecksumColumn(runner);
    await runner.commitTransaction();
  } catch (error) {
    await runner.rollbackTransaction().catch(() => undefined);
    throw error;
  } finally {
    await runner.release();
  }
}

/** Tables made by a later version, or by one from before the first release, are left alone. */
function rejectUnknownTables({ migrations }: DataSource, made: readonly Migration[]): void {
  const known = migrations.map(({ name }) => name);
  const unknown = made.find(({ name }) => !known.includes(name));
  if (unknown === undefined) return;
  // Names end with the time at which the migration was written.
  const timeOf = (name = ''): number => Number(/\d{13}$/.exec(name)?.[0] ?? 0);
  const isLater = timeOf(unknown.name) > Math.max(...known.map((name) => timeOf(name)));
  throw new TidelineError(
    'unsupported-version',
    isLater
      ? `its tables are of a later version of Tideline (${unknown.name}): start that version or a later one, nothing is lost`
      : `its tables are from before the first release (${unknown.name}): they stay as they are, and catalog-url names another catalog`,
  );
}

function unusable(url: string, error: unknown): unknown {
  const code = (error as NodeJS.ErrnoException).code;
  const reason = error instanceof Error ? error.message || code || error.name : String(error);
  const unsupported = isTidelineError(error, 'unsupported-version');
  const untrusted = /CERT|VERIFY|ISSUER/.test(code ?? '') ? '; sslrootcert=FILE in the URL names the authority' : '';
  const damaged = code === 'SQLITE_CORRUPT' || code === 'SQLITE_NOTADB';
  const remedy = damaged
    ? '. It has only the archive: put back a copy of the file, or delete the file to begin an empty archive'
    : untrusted;
  return new TidelineError(
    unsupported ? 'unsupported-version' : damaged ? 'storage-damaged' : 'not-ready',
    `the catalog ${withoutPassword(url)} cannot be used: ${reason}${remedy}`,
    { cause: error },
  );
}

/** The URL as messages and logs may show it. Postgres takes passwords before the host and as parameters. */
export function withoutPassword(url: string): string {
  return withoutUserPassword(url).replaceAll(/([?&](?:ssl)?password=)[^&]*/gi, '$1***');
}

function withoutUserPassword(url: string): string {
  if (!URL.canParse(url)) return url.replace(/:[^:@/]*@/, ':***@');
  const parsed = new URL(url);
  if (parsed.password === '') return url;
  parsed.password = '***';
  return parsed.toString();
}
