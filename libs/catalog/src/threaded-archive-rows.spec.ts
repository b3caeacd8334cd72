import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { SqliteDatabase } from '#sqlite';
import * as fc from 'fast-check';
import { asLogTime, asOffset, asPartitionId, asTerm } from '#kernel';
import type { ArchiveEntry } from './archive.js';
import { entriesOf, messageOf } from './archive-message.js';
import { openCatalog, type Catalog } from './catalog.js';
import { ThreadedArchiveRows } from './threaded-archive-rows.js';

const entry = (offset: number, overrides: Partial<ArchiveEntry> = {}): ArchiveEntry => ({
  view: 'v',
  partition: asPartitionId(3),
  key: Buffer.from(`k${offset}`),
  offset: asOffset(offset),
  value: Buffer.from(`v${offset}`),
  logTime: asLogTime(1),
  expiresAt: asLogTime(2),
  evicted: false,
  ...overrides,
});

const inserted = (written: number) => expect.objectContaining({ written, refused: [] });

const WAL_HEADER_BYTES = 32;
const WAL_FRAME_HEADER_BYTES = 24;
const PAGE_BYTES = 4096;

/** Counts the commits in SQLite's write-ahead log: only the last frame of a commit has the size of the database in its header. */
const commitsOf = (log: Buffer): number => {
  let commits = 0;
  for (let at = WAL_HEADER_BYTES; at < log.length; at += WAL_FRAME_HEADER_BYTES + PAGE_BYTES) {
    if (log.readUInt32BE(at + 4) !== 0) commits++;
  }
  return commits;
};

describe('the thread that writes the archive', () => {
  let path: string;
  let catalog: Catalog;
  beforeEach(async () => {
    path = join(await mkdtemp(join(tmpdir(), 'tideline-archive-')), 'catalog.sqlite');
    catalog = await openCatalog(`sqlite:${path}`);
  });
  afterEach(async () => {
    await catalog.close();
    await rm(join(path, '..'), { recursive: true });
  });

  const query = { view: 'v', limit: 100 };

  test('finishes pending writes when it is closed, and rejects later ones', async () => {
    const writes = [1, 2, 3].map((n) => catalog.archive.write([entry(n), entry(n + 10)]));
    const closed = catalog.close();
    expect(await Promise.all(writes)).toEqual([2, 2, 2]);
    await closed;
    await expect(catalog.archive.write([entry(9)])).rejects.toMatchObject({ code: 'not-ready' });
    const database = new SqliteDatabase(path);
    expect(database.prepare('SELECT count(*) AS n FROM tideline_archive').all()).toEqual([{ n: 6 }]);
    // The database file is intact after the close.
    expect(database.pragma('integrity_check')).toEqual([{ integrity_check: 'ok' }]);
    database.close();
  });

  test("fails a whole batch with the database's reason, and accepts it once the cause is gone", async () => {
    await catalog.archive.write([entry(1)]);
    const database = new SqliteDatabase(path);
    database.exec(`CREATE TRIGGER refuse BEFORE INSERT ON tideline_archive WHEN NEW."offset" = 3
      BEGIN SELECT RAISE(ABORT, 'not this one'); END`);
    await expect(catalog.archive.write([entry(2), entry(3)])).rejects.toMatchObject({
      code: 'not-ready',
      message: expect.stringContaining('not this one'),
    });
    expect((await catalog.archive.query(query)).entries.map(({ offset }) => offset)).toEqual([1]);
    database.exec('DROP TRIGGER refuse');
    database.close();
    expect(await catalog.archive.write([entry(2), entry(3)])).toBe(2);
  });

  test('commits queued writes in one transaction, but a failing write fails alone', async () => {
    const rows = new ThreadedArchiveRows(path);
    const database = new SqliteDatabase(path);
    database.exec(`CREATE TRIGGER refuse BEFORE INSERT ON tideline_archive WHEN NEW."offset" = 3
      BEGIN SELECT RAISE(ABORT, 'not this one'); END`);
    // All inserts are posted before the thread has started.
    const answers = await Promise.allSettled([
      rows.insert([entry(1), entry(2)], 1),
      rows.insert([entry(3)], 1),
      rows.insert([entry(2), entry(4)], 1),
      rows.insert([], 1),
    ]);
    expect(answers).toEqual([
      { status: 'fulfilled', value: inserted(2) },
      { status: 'rejected', reason: expect.objectContaining({ message: 'not this one' }) },
      { status: 'fulfilled', value: inserted(1) },
      { status: 'fulfilled', value: inserted(0) },
    ]);
    await rows.close();
    // A commit is a frame of the log that says how many pages the database has.
    database.exec('DROP TRIGGER refuse');
    database.pragma('wal_checkpoint(TRUNCATE)');
    const together = new ThreadedArchiveRows(path);
    const writes = [5, 6, 7, 8].map((n) => together.insert([entry(n)], 1));
    expect(await Promise.all(writes)).toEqual([1, 1, 1, 1].map(inserted));
    expect(commitsOf(await readFile(`${path}-wal`))).toBe(1);
    database.close();
    await together.close();
  });

  test('fails every write if the database file is missing', async () => {
    const rows = new ThreadedArchiveRows(join(path, '..', 'missing.sqlite'));
    await expect(rows.insert([entry(1)], 1)).rejects.toMatchObject({ code: 'SQLITE_CANTOPEN' });
    await expect(rows.insert([entry(1)], 1)).rejects.toMatchObject({ code: 'SQLITE_CANTOPEN' });
    await rows.close();
  });

  test('settles pending writes when it dies, and is restarted by the next write', async () => {
    const rows = new ThreadedArchiveRows(path);
    expect(await rows.insert([entry(1)], 1)).toEqual(inserted(1));
    const killed = rows.kill();
    await expect(rows.insert([entry(2)], 1)).rejects.toThrow('the thread that writes it ended');
    await killed;
    expect((await rows.insert([entry(1), entry(2), entry(3)], 1)).written).toBeGreaterThanOrEqual(1);
    expect((await catalog.archive.query(query)).entries).toHaveLength(3);
    await rows.close();
  });

  test('is the only reason for a long write-ahead log, so the list of snapshots reuses a short one', async () => {
    const snapshot = {
      view: 'v',
      partition: asPartitionId(0),
      slot: 0,
      host: 'here',
      path: 'p',
      digest: '',
      bytes: 1,
      term: asTerm(0),
      logTime: asLogTime(1),
      createdAt: 1,
      verified: true,
      slotTable: Buffer.alloc(400_000),
      archivedUntil: null,
      archiveIncomplete: false,
    };
    for (let n = 1; n <= 12; n++)
      await catalog.legacySnapshots.replace({ ...snapshot, folder: '' }, [{ ...snapshot, offset: asOffset(n) }]);
    expect((await readFile(`${path}-wal`)).length).toBeLessThan(2_000_000);
  });

  test('lets the progress in the same file be read during a large write', async () => {
    const entries = Array.from({ length: 5000 }, (_, n) => entry(n + 1));
    const writing = catalog.archive.write(entries);
    expect(await catalog.archive.progress('none', asPartitionId(0))).toEqual([]);
    expect(await writing).toBe(5000);
  });
});

test('entries are unchanged by encoding them as a message to the thread', async () => {
  const whole = fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER });
  const bytes = fc.uint8Array({ maxLength: 40 });
  const anyEntry = fc.record({
    view: fc.string(),
    partition: fc.nat().map(asPartitionId),
    key: bytes,
    offset: whole.map(asOffset),
    value: bytes,
    contentType: fc.option(fc.string(), { nil: undefined }),
    logTime: whole.map(asLogTime),
    expiresAt: whole.map(asLogTime),
    evicted: fc.boolean(),
  });
  await fc.assert(
    fc.property(fc.array(anyEntry, { maxLength: 20 }), (entries) => {
      const expected = entries.map(({ contentType, ...rest }) => ({
        ...rest,
        ...(contentType !== undefined && { contentType }),
      }));
      expect(entriesOf(messageOf(entries, { id: 1, archivedAt: 2 }))).toEqual(expected);
    }),
  );
});
