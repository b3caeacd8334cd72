import { mkdtemp, readFile, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import pg from 'pg';
import { asLogTime, asOffset, asPartitionId, type Clock } from '#kernel';
import { inspectCatalogFile } from './catalog-file.js';
import { openCatalog, type Catalog } from './catalog.js';
import { dataSourceOptions, openDataSource, withoutPassword } from './data-source.js';
import { SqlArchive } from './sql-archive.js';
import { archiveConformance } from './testing/archive.conformance.js';
import { InMemoryArchive } from './testing/index.js';
import { entry } from './testing/sample-entry.js';
import { sharedDatabaseConformance } from './testing/shared-database.conformance.js';

const noop = async (): Promise<void> => undefined;

archiveConformance('in memory', async (clock) => ({ archive: new InMemoryArchive(clock), close: noop }));

async function sqlite(clock?: Clock): Promise<Catalog> {
  const directory = await mkdtemp(join(tmpdir(), 'tideline-catalog-'));
  const catalog = await openCatalog(`sqlite:${directory}/catalog.sqlite`, clock);
  const close = async () => {
    await catalog.close();
    await rm(directory, { recursive: true });
  };
  return { ...catalog, close };
}

archiveConformance('SQLite', sqlite);
sharedDatabaseConformance('SQLite', () => sqlite());

test('a flipped bit in an entry of SQLite costs that entry, and both reads and the check of the file name it', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'tideline-catalog-'));
  const path = join(directory, 'catalog.sqlite');
  const entries = [1, 2, 3].map((n) => ({
    ...entry,
    key: Buffer.from(`k${n}`),
    offset: asOffset(n),
    value: Buffer.from(`amount ${n}00`),
  }));
  let catalog = await openCatalog(`sqlite:${path}`);
  await catalog.archive.write(entries);
  await catalog.archive.erase('v', [{ key: entries[0].key, offset: asOffset(9) }]);
  await catalog.close();
  expect(inspectCatalogFile(path)).toEqual({ filled: [] });
  const bytes = await readFile(path);
  bytes[bytes.indexOf('amount 200') + 7] ^= 1;
  await writeFile(path, bytes);
  const named = expect.stringContaining('offset 2 fails its checksum');
  expect(inspectCatalogFile(path)).toEqual({ damagedEntry: named });
  catalog = await openCatalog(`sqlite:${path}`);
  expect((await catalog.archive.query({ view: 'v', limit: 10 })).entries).toMatchObject([{ offset: 3 }]);
  expect(catalog.damage()).toEqual(named);
  await expect(catalog.archive.latest('v', entries[1].key)).rejects.toMatchObject({ code: 'storage-damaged' });
  await catalog.close();
  await rm(directory, { recursive: true });
});

test('no file of SQLite has the bytes of erased entries, while it is still open', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'tideline-catalog-'));
  const catalog = await openCatalog(`sqlite:${directory}/catalog.sqlite`);
  const keyOf = (user: number): Buffer => Buffer.from(`user-${user}.`);
  // Values of all sizes make pages split and overflow.
  const entries = Array.from({ length: 3000 }, (_, i) => {
    const key = keyOf(i % 100);
    return {
      ...entry,
      key,
      offset: asOffset(i + 1),
      value: Buffer.from(String(key).repeat(i % 7 === 0 ? 700 : i % 30)),
    };
  });
  for (let at = 0; at < entries.length; at += 300) await catalog.archive.write(entries.slice(at, at + 300));
  const users = Array.from({ length: 100 }, (_, user) => user);
  const isErased = (user: number): boolean => user % 10 !== 9;
  await catalog.archive.erase(
    'v',
    users.filter(isErased).map((user) => ({ key: keyOf(user), offset: asOffset(9999) })),
  );
  const files = await Promise.all((await readdir(directory)).map((name) => readFile(join(directory, name))));
  await catalog.close();
  await rm(directory, { recursive: true });
  expect(users.filter((user) => files.some((file) => file.includes(keyOf(user))))).toEqual(
    users.filter((user) => !isErased(user)),
  );
});

describe('the catalog on SQLite', () => {
  let directory: string;
  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'tideline-catalog-'));
  });
  afterAll(() => rm(directory, { recursive: true }));

  test('rejects a write with storage-full on a full disk, and accepts it once there is space', async () => {
    const dataSource = await openDataSource(`sqlite:${join(directory, 'full.sqlite')}`);
    try {
      const archive = new SqlArchive(dataSource, 'sqlite');
      await dataSource.query('PRAGMA max_page_count = 200');
      const large = { ...entry, offset: asOffset(2), value: Buffer.alloc(2 * 1024 * 1024) };
      await expect(archive.write([entry, large])).rejects.toMatchObject({ code: 'storage-full' });
      expect(await archive.latest('v', entry.key)).toBeUndefined();
      await dataSource.query('PRAGMA max_page_count = 100000');
      expect(await archive.write([entry, large])).toBe(2);
    } finally {
      await dataSource.destroy();
    }
  });

  test('reports a database failure as not-ready', async () => {
    const dataSource = await openDataSource('sqlite::memory:');
    const archive = new SqlArchive(dataSource, 'sqlite');
    await dataSource.query('DROP TABLE tideline_archive');
    for (const read of [archive.query({ view: 'v', limit: 1 }), archive.latest('v', entry.key)]) {
      const error: unknown = await read.catch((thrown: unknown) => thrown);
      expect(error).toMatchObject({ code: 'not-ready' });
      expect(String(error)).toContain('the archive cannot be read: ');
    }
    await dataSource.destroy();
    await expect(archive.write([entry])).rejects.toMatchObject({ code: 'not-ready' });
  });

  test('creates its folder, and keeps its data when it is reopened', async () => {
    const url = `sqlite:${directory}/a/b/catalog.sqlite`;
    const first = await openCatalog(url);
    await first.archive.write([entry]);
    await first.close();
    const second = await openCatalog(url);
    expect(await second.archive.latest('v', Buffer.from('k'))).toMatchObject({ offset: 1 });
    await second.close();
    await expect(second.ping()).rejects.toThrow();
    await second.close();
  });

  test('syncs every commit of its write-ahead log', async () => {
    const dataSource = await openDataSource(`sqlite:${directory}/pragmas.sqlite`);
    expect(await dataSource.query('PRAGMA journal_mode')).toEqual([{ journal_mode: 'wal' }]);
    expect(await dataSource.query('PRAGMA synchronous')).toEqual([{ synchronous: 2 }]);
    await dataSource.destroy();
  });

  test('rejects tables of another version, with advice', async () => {
    const adviceByMigration = {
      Initial1762800000000: 'before the first release',
      Later1999000000000: 'start that version or a later one',
    };
    for (const [name, advice] of Object.entries(adviceByMigration)) {
      const url = `sqlite:${directory}/${name}.sqlite`;
      const before = await openDataSource(url);
      await before.query('UPDATE tideline_migrations SET name = ?', [name]);
      await before.destroy();
      await expect(openCatalog(url)).rejects.toMatchObject({
        code: 'unsupported-version',
        message: expect.stringContaining(advice),
      });
    }
  });

  test('uses an index for every archive query', async () => {
    const dataSource = await openDataSource(`sqlite:${directory}/plans.sqlite`);
    const archive = new SqlArchive(dataSource, 'sqlite');
    await archive.write(Array.from({ length: 500 }, (_, n) => ({ ...entry, key: Buffer.from(`k${n}`) })));
    const loggedQueries: { query: string; parameters: unknown[] }[] = [];
    const noop = (): void => undefined;
    dataSource.logger = {
      logQuery: (query, parameters) => void loggedQueries.push({ query, parameters: parameters as unknown[] }),
      logQueryError: noop,
      logQuerySlow: noop,
      logSchemaBuild: noop,
      logMigration: noop,
      log: noop,
    };
    const plansOf = async (work: () => Promise<unknown>): Promise<string[]> => {
      loggedQueries.length = 0;
      await work();
      const plans: { detail: string }[][] = [];
      for (const { query, parameters } of loggedQueries.splice(0)) {
        plans.push(await dataSource.query(`EXPLAIN QUERY PLAN ${query}`, parameters));
      }
      return plans.map((steps) => steps.map(({ detail }) => detail).join('; '));
    };
    const key = Buffer.from('k7');
    const byKey = expect.stringContaining('USING INDEX tideline_archive_by_key');
    expect(await plansOf(() => archive.latest('v', key))).toEqual([byKey]);
    expect(await plansOf(() => archive.query({ view: 'v', key, limit: 10 }))).toEqual([byKey, byKey]);
    const inOrder = expect.stringMatching(/USING INDEX tideline_archive_by_expiry [^;]*$/);
    const from = asLogTime(1);
    expect(await plansOf(() => archive.query({ view: 'v', from, limit: 10 }))).toEqual([inOrder, inOrder]);
    const { partition } = entry;
    expect(await plansOf(() => archive.query({ view: 'v', partition, from, limit: 10 }))).toEqual([inOrder, inOrder]);
    await dataSource.destroy();
  });

  test('rejects a file that is not a database, naming the path', async () => {
    const path = join(directory, 'text.sqlite');
    await writeFile(path, 'this is not a database, but long enough to look at; '.repeat(50));
    await expect(openCatalog(`sqlite:${path}`)).rejects.toMatchObject({
      code: 'storage-damaged',
      message: expect.stringContaining(path),
    });
  });

  test('fails to read a number above 2^53 instead of rounding it', async () => {
    const dataSource = await openDataSource(`sqlite:${directory}/large.sqlite`);
    await dataSource.query(
      `INSERT INTO tideline_snapshots VALUES ('v', 0, -1, 'h', 9007199254740993, 1, 1, 'd', 1, 'p', 1, 1, x'', NULL, 0)`,
    );
    await dataSource.destroy();
    const catalog = await openCatalog(`sqlite:${directory}/large.sqlite`);
    await expect(catalog.legacySnapshots.list({ view: 'v', partition: 0, host: 'h', folder: '' })).rejects.toThrow(
      '2^53',
    );
    await catalog.close();
  });
});

test('writes to Postgres use at most four connections, leaving the others to reads', async () => {
  const statements: (() => void)[] = [];
  const dataSource = {
    getRepository: () => null,
    query: () => new Promise((resolve) => statements.push(() => resolve([{}]))),
  } as unknown as ConstructorParameters<typeof SqlArchive>[0];
  const archive = new SqlArchive(dataSource, 'postgres');
  const written = Promise.all(
    Array.from({ length: 40 }, (_, n) => archive.write([{ ...entry, partition: asPartitionId(n) }])),
  );
  let concurrentMax = 0;
  for (let left = 40; left > 0; left--) {
    while (statements.length === 0) await new Promise(setImmediate);
    concurrentMax = Math.max(concurrentMax, statements.length);
    statements.shift()!();
  }
  expect(await written).toEqual(Array.from({ length: 40 }, () => 1));
  expect(concurrentMax).toBe(4);
});

describe('opening a catalog', () => {
  test('that is unreachable names the address, without the password', async () => {
    // No server listens on port 1.
    const error = await openCatalog('postgres://u:hunter2@127.0.0.1:1/tideline').catch((reason: unknown) => reason);
    expect(error).toMatchObject({ code: 'not-ready', message: expect.stringContaining('u:***@127.0.0.1:1') });
    expect((error as Error).message).not.toContain('hunter2');
  });

  test.each([
    ['postgres://h/d?user=u&password=hunter2', 'postgres://h/d?user=u&password=***'],
    ['postgres://h/d?password=hunter#2&sslkey=/a/key', 'postgres://h/d?password=***&sslkey=/a/key'],
    ['postgres://u:hunter2@h/d?sslpassword=a&password=b', 'postgres://u:***@h/d?sslpassword=***&password=***'],
    ['postgres://u:hunter2@/d?password=a', 'postgres://u:***@/d?password=***'],
  ])('shows %s without the passwords in its parameters', (url, shown) => {
    expect(withoutPassword(url)).toBe(shown);
  });

  test('with an unsupported URL scheme is rejected', () => {
    expect(() => dataSourceOptions('mysql://h/d')).toThrow('sqlite:PATH or postgres://');
    expect(withoutPassword('sqlite::memory:')).toBe('sqlite::memory:');
    expect(withoutPassword('postgres://u@h/d')).toBe('postgres://u@h/d');
  });
});

const CERTIFICATE = 'test/support/certificates/authority.pem';

test.each<[string, unknown]>([
  ['schema=public&connection_limit=5', false],
  ['ssl=false', false],
  ['sslaccept=strict', false],
  ['sslmode=require&sslaccept=strict', {}],
  ['sslaccept=strict&sslmode=disable', false],
  [`sslaccept=strict&sslcert=${CERTIFICATE}`, { ca: expect.stringContaining('CERTIFICATE') }],
  ['sslmode=require&sslaccept=accept_invalid_certs', { rejectUnauthorized: false }],
  ['sslmode=verify-full&sslaccept=accept_invalid_certs', {}],
])("a catalog's URL with ?%s gives the driver the TLS that it means", (query, ssl) => {
  const { url } = dataSourceOptions(`postgres://db/archive?${query}`) as { url: string };
  expect(new pg.Client(url).ssl).toEqual(ssl);
});
