import { describe, expect, test } from '@jest/globals';
import { asOffset, type Clock } from '#kernel';
import { openCatalog, type Catalog } from './catalog.js';
import { openDataSource } from './data-source.js';
import { SqlArchive } from './sql-archive.js';
import { archiveConformance } from './testing/archive.conformance.js';
import { entry } from './testing/sample-entry.js';
import { sharedDatabaseConformance } from './testing/shared-database.conformance.js';

const POSTGRES = process.env.TIDELINE_TEST_POSTGRES;

/** Opens the Postgres catalog after deleting the rows of earlier runs. */
async function postgres(clock?: Clock): Promise<Catalog> {
  const dataSource = await openDataSource(POSTGRES as string);
  await dataSource.query('TRUNCATE tideline_archive, tideline_snapshots');
  await dataSource.destroy();
  return openCatalog(POSTGRES as string, clock);
}

if (POSTGRES === undefined) {
  process.stderr.write('skipped: the catalog on Postgres needs TIDELINE_TEST_POSTGRES=postgres://…\n');
} else {
  archiveConformance('Postgres', postgres);
  sharedDatabaseConformance('Postgres', () => postgres());

  test('several processes may migrate Postgres at once', async () => {
    const fresh = await openDataSource(POSTGRES);
    await fresh.query('DROP TABLE tideline_archive, tideline_snapshots, tideline_migrations');
    await fresh.destroy();
    const catalogs = await Promise.all(Array.from({ length: 4 }, () => openCatalog(POSTGRES)));
    await Promise.all(catalogs.map((catalog) => catalog.ping()));
    await Promise.all(catalogs.map((catalog) => catalog.close()));
  });
}

describe.each([
  ['SQLite', 'sqlite::memory:'],
  ['Postgres', POSTGRES],
])('an entry that %s rejects for its content', (_name, url) => {
  (url === undefined ? test.skip : test)('is skipped and reported, and the rest is written', async () => {
    const dataSource = await openDataSource(url!);
    try {
      await dataSource.query('DELETE FROM tideline_archive');
      await dataSource.query('CREATE UNIQUE INDEX no_value_twice ON tideline_archive (value)');
      const archive = new SqlArchive(dataSource, url!.startsWith('sqlite:') ? 'sqlite' : 'postgres');
      const batch = [1, 2, 3, 4].map((offset) => ({
        ...entry,
        offset: asOffset(offset),
        value: Buffer.from(offset === 3 ? 'v1' : `v${offset}`),
      }));
      const refused: unknown[] = [];
      expect(await archive.write(batch, (entries) => refused.push(...entries))).toBe(3);
      expect(refused).toEqual([
        { key: Uint8Array.from(entry.key), offset: 3, reason: expect.stringMatching(/unique constraint/i) },
      ]);
      const { entries } = await archive.query({ view: 'v', limit: 10 });
      expect(entries.map(({ offset }) => offset)).toEqual([1, 2, 4]);
    } finally {
      await dataSource.query('DROP INDEX no_value_twice');
      await dataSource.destroy();
    }
  });
});
