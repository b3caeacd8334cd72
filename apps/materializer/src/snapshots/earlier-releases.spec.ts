import { describe, expect, test } from '@jest/globals';
import type { LegacyRow } from '#catalog';
import { LEVEL_OF, asLogTime, asOffset, asPartitionId } from '#kernel';
import { MapView } from '#maps';
import { archiveNameOf, notePathOf } from '#snapshots';
import { InMemoryArchive } from '../../../../libs/catalog/src/testing/index.js';
import { VirtualTime } from '../../../../libs/command-log/src/testing/index.js';
import { BatchSource } from '../../../../libs/maps/src/testing/index.js';
import { MemoryFileSystem } from '../../../../libs/storage/src/testing/index.js';
import { SnapshotStore } from './snapshot-store.js';

const SOURCE = { topicId: 'c1-7', view: 'sessions', partition: asPartitionId(0) };
const OLD_LEVEL = LEVEL_OF.snapshotFolders - 1;

const setUp = () => {
  const time = new VirtualTime();
  const fileSystem = new MemoryFileSystem(time);
  const database = { rows: [] as readonly LegacyRow[], state: 'up' as 'up' | 'down' | 'silent' };
  const reach = async (): Promise<void> => {
    if (database.state === 'down') throw new Error('the database is down');
    if (database.state === 'silent') await new Promise(() => undefined);
  };
  const catalog = {
    archive: new InMemoryArchive(time),
    legacySnapshots: {
      list: () => reach().then(() => [...database.rows]),
      replace: (_place: unknown, rows: readonly LegacyRow[]) => reach().then(() => void (database.rows = rows)),
    },
  };
  const newStore = (): SnapshotStore =>
    new SnapshotStore({
      fileSystem,
      catalog,
      directory: '/s',
      host: 'here',
      kept: 2,
      clock: time,
      scheduler: time,
      report: () => undefined,
    });
  const batches = new BatchSource();
  const view = new MapView();
  const write = (store: SnapshotStore, level: number) => {
    view.applyBatches(batches.records([{ key: Buffer.from(`k${view.offset}`), value: Buffer.from('v') }]));
    return time.until(store.write(SOURCE, view, { cancelled: () => false, level }));
  };
  /** Leaves two snapshots as 0.6.0 does, with these changes to their rows, newest first. */
  const leaveBehind = async (...changes: Partial<LegacyRow>[]): Promise<void> => {
    const store = newStore();
    for (let n = 0; n < 2; n++) await write(store, OLD_LEVEL);
    for (const { path } of database.rows) fileSystem.unlinkSync(notePathOf(path));
    database.rows = database.rows.map((row, n) => ({ ...row, ...changes[n] }));
  };
  const listed = () => time.until(newStore().list(SOURCE));
  return { time, fileSystem, database, catalog, view, newStore, write, leaveBehind, listed };
};

describe('while a node could go back to 0.6.0', () => {
  test('the catalog lists the kept snapshots as that release does, and the rows go when the level rises', async () => {
    const { time, database, view, newStore, write } = setUp();
    const store = newStore();
    for (let n = 0; n < 3; n++) await write(store, OLD_LEVEL);
    expect(database.rows).toMatchObject([
      { offset: 3, digest: view.digest, logTime: view.logTime, verified: true },
      { offset: 2 },
    ]);
    await write(store, LEVEL_OF.snapshotFolders);
    await time.settle();
    expect(database.rows).toEqual([]);
  });

  test('a snapshot that the catalog does not take neither replaces another nor lets the log be trimmed', async () => {
    const { database, newStore, write, listed } = setUp();
    const store = newStore();
    for (let n = 0; n < 2; n++) await write(store, OLD_LEVEL);
    database.state = 'down';
    await expect(write(store, OLD_LEVEL)).rejects.toThrow('the database is down');
    expect(store.offsets(SOURCE)).toEqual([2, 1]);
    expect(await listed()).toMatchObject([{ offset: 2 }, { offset: 1 }]);
    await write(store, LEVEL_OF.snapshotFolders);
    expect(store.offsets(SOURCE)).toEqual([4, 2]);
  });
});

describe('the snapshots of 0.6.0', () => {
  test('get their notes from the catalog once', async () => {
    const { database, catalog, leaveBehind, listed } = setUp();
    const noted = { createdAt: 77, archivedUntil: asLogTime(5), archiveIncomplete: true };
    await leaveBehind(noted);
    await listed();
    database.state = 'down';
    expect(await listed()).toMatchObject([noted, { archiveIncomplete: false }]);
    expect(await catalog.archive.progress(archiveNameOf(SOURCE), SOURCE.partition)).toMatchObject([
      { archivedUntil: 5 },
    ]);
  });

  test.each(['down', 'silent'] as const)('are used while the catalog is %s', async (state) => {
    const { database, leaveBehind, listed } = setUp();
    await leaveBehind();
    database.state = state;
    expect(await listed()).toMatchObject([2, 1].map((offset) => ({ offset, verified: true, archiveIncomplete: true })));
  });

  test('stay rejected if another one is good, and are used again if that release has rejected all', async () => {
    const [some, all] = [setUp(), setUp()];
    await some.leaveBehind({ verified: false });
    await all.leaveBehind({ verified: false }, { verified: false });
    expect(await some.listed()).toMatchObject([{ isWrong: true }, { verified: true }]);
    expect(await all.listed()).toMatchObject([{ verified: true }, { verified: true }]);
  });
});

test('a snapshot of a wrong view stays marked after a restart, even if the disk refuses that at first, and goes for a newer one', async () => {
  const { time, fileSystem, newStore, write, listed } = setUp();
  const store = newStore();
  for (let n = 0; n < 2; n++) await write(store, LEVEL_OF.snapshotFolders);
  const rename = fileSystem.renameSync.bind(fileSystem);
  fileSystem.renameSync = () => {
    throw new Error('EIO');
  };
  await time.until(store.rejectAfter(SOURCE, asOffset(1), 'it is wrong'));
  expect(store.offsets(SOURCE)).toEqual([1]);
  fileSystem.renameSync = rename;
  await time.until(store.tidy());
  expect(await listed()).toMatchObject([{ offset: 2, isWrong: true }, { offset: 1 }]);
  await write(store, LEVEL_OF.snapshotFolders);
  expect(await listed()).toMatchObject([{ offset: 3 }, { offset: 1 }]);
});
