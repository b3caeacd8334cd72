import { basename, dirname } from 'node:path';
import { afterEach, describe, expect, test } from '@jest/globals';
import { TidelineError, asOffset, asPartitionId } from '#kernel';
import { MapView } from '#maps';
import { notePathOf } from '#snapshots';
import { encodeBatch, type RecordInput } from '#wire';
import { InMemoryArchive } from '../../../../libs/catalog/src/testing/index.js';
import { MemoryCommandLog, VirtualTime } from '../../../../libs/command-log/src/testing/index.js';
import { MemoryFileSystem, addStrayFiles } from '../../../../libs/storage/src/testing/index.js';
import { BatchSource } from '../../../../libs/maps/src/testing/index.js';
import { SnapshotStore, type SnapshotStoreOptions } from './snapshot-store.js';
import { ViewHost } from '../view-host.js';

const VIEW = 'sessions';
const INTERVAL_MS = 10_000;

const cleanups: (() => Promise<void> | void)[] = [];
afterEach(async () => {
  for (const close of cleanups.splice(0).toReversed()) await close();
});

const put = (name: string, value: string, ttlMs?: number): RecordInput => ({
  key: Buffer.from(name),
  value: Buffer.from(value),
  ...(ttlMs !== undefined && { ttlMs }),
});

const start = async ({ logBytes, kept = 2 }: { readonly logBytes?: number; readonly kept?: number } = {}) => {
  const time = new VirtualTime();
  const log = new MemoryCommandLog({
    topics: [
      { name: VIEW, partitions: 2 },
      { name: 'kept', view: { archive: true } },
    ],
    clock: time,
    scheduler: time,
  });
  cleanups.push(() => log.close());
  const fileSystem = new MemoryFileSystem(time);
  const archive = new InMemoryArchive(time);
  const reports: string[] = [];
  /** First offsets that hosts have asked the log for, by partition of VIEW. */
  const tailedFrom: number[] = [];
  const { tail } = log;
  log.tail = (target, from, options) => {
    if (target.topic === VIEW) tailedFrom[target.partition] = from;
    return tail.call(log, target, from, options);
  };
  const host = async (): Promise<ViewHost> => {
    const store = new SnapshotStore({
      fileSystem,
      directory: '/snapshots',
      host: 'here',
      kept,
      clock: time,
      scheduler: time,
      report: (message) => reports.push(message),
    });
    const views = new ViewHost({
      log,
      cluster: log,
      archive,
      snapshots: { store, intervalMs: logBytes === undefined ? INTERVAL_MS : 1e9, logBytes },
      clock: time,
      scheduler: time,
    });
    cleanups.push(() => views.close());
    await time.settle();
    await time.advance(10);
    return views;
  };
  await time.until(log.topic(VIEW));
  const append = async (partition: number, ...records: RecordInput[]): Promise<void> => {
    const batch = encodeBatch(records, { createTime: 1 });
    await time.until(log.append({ topic: VIEW, partition }, batch));
  };
  /** The offset is left out, because a time record may come at any time. */
  const state = async (views: ViewHost): Promise<unknown> => {
    const stats = (await views.reader.stats()).find(({ view }) => view === VIEW)!;
    return stats.partitions.map(({ digest, entries }) => ({ digest, entries }));
  };
  /** The snapshots of a partition, newest first. */
  const listed = (partition = 0) =>
    storeOf({ fileSystem, clock: time, scheduler: time, directory: '/snapshots' }).list({
      topicId: log.topics[0].id,
      view: VIEW,
      partition: asPartitionId(partition),
    });
  /** Flips one bit of the file, by default in its head, without which nothing can be read. */
  const corrupt = (path: string, at = 20): void => {
    const file = fileSystem.openSync(path, {});
    file.writeSync(Buffer.from([file.readSync(1, at)[0] ^ 1]), at);
    file.closeSync();
  };
  return { time, log, fileSystem, archive, reports, tailedFrom, host, append, state, listed, corrupt };
};

/** Returns a view whose snapshot has about this many bytes, and a function that overwrites all of it. */
const overwritable = (bytes: number): { view: MapView; fill: () => void } => {
  const source = new BatchSource();
  const view = new MapView();
  const fill = (): void => {
    for (let n = 0; n < bytes / 500; n++) view.applyBatches(source.records([put(`k${n}`, 'v'.repeat(500))]));
  };
  fill();
  return { view, fill };
};

/** Returns the names of a snapshot and of its note. */
const filesOf = ({ path }: { readonly path: string }): string[] => [basename(notePathOf(path)), basename(path)];

const SOURCE = { topicId: 'c1-7', view: VIEW, partition: asPartitionId(0) };
const storeOf = (
  options: Pick<SnapshotStoreOptions, 'fileSystem' | 'clock' | 'scheduler'> & Partial<SnapshotStoreOptions>,
): SnapshotStore =>
  new SnapshotStore({ directory: '/other', host: 'here', kept: 2, report: () => undefined, ...options });

type World = Awaited<ReturnType<typeof start>>;

/** Starts a host, lets it take two snapshots of partition 0, and appends more records. */
const twoSnapshots = async ({ time, append, host }: World): Promise<ViewHost> => {
  const first = await host();
  for (let n = 0; n < 50; n++) await append(n % 2, put(`k${n % 30}`, `${n}`, n % 3 === 0 ? 5000 : undefined));
  await time.advance(INTERVAL_MS);
  await append(0, put('later', '1'));
  await time.advance(INTERVAL_MS);
  await append(0, put('latest', '1'), put('soon', '1', 1000));
  await time.advance(2000);
  return first;
};

describe('a host with snapshots', () => {
  test('snapshots by the amount of log applied, less often as the view grows', async () => {
    const logBytes = 64 * 1024;
    const world = await start({ logBytes });
    const { append, host, listed, time } = world;
    const views = await host();
    const value = 'v'.repeat(4000);
    /** Log applied at each snapshot, and what the view took then. */
    const written: { at: number; viewBytes: number }[] = [];
    let applied = 0;
    let newest = 0;
    const write = async (name: string): Promise<void> => {
      await append(0, put(name, value));
      applied += value.length;
      await time.settle();
      const [entry] = await listed();
      if (entry === undefined || entry.offset === newest) return;
      newest = entry.offset;
      const stats = (await views.reader.stats()).find(({ view }) => view === VIEW)!;
      written.push({ at: applied, viewBytes: stats.partitions[0].bytes });
    };
    for (let n = 0; n < 500; n++) await write(`k${n}`);
    const whileFilled = written.length;
    for (let n = 0; n < 2000; n++) await write(`k${n % 500}`);
    for (const [i, { at }] of written.entries()) {
      const last = written[i - 1] ?? { at: 0, viewBytes: 0 };
      const due = Math.max(logBytes, 2 * last.viewBytes);
      expect(at - last.at).toBeGreaterThan(0.95 * due);
      expect(at - last.at).toBeLessThan(1.05 * due + 10 * value.length);
    }
    // The view has 2 MB of new entries and 8 MB of others, which would be 30 and 120 snapshots.
    expect(whileFilled).toBeGreaterThanOrEqual(1);
    expect(whileFilled).toBeLessThanOrEqual(4);
    expect(written.length - whileFilled).toBeGreaterThanOrEqual(1);
    expect(written.length - whileFilled).toBeLessThanOrEqual(4);
    // Without a change no further snapshot is written.
    const [{ offset }] = await listed();
    await time.advance(5000);
    expect((await listed())[0].offset).toBe(offset);
  });

  test('restarts from the newest snapshot, and reaches the same state as a full replay', async () => {
    const world = await start();
    const { time, host, tailedFrom, state, listed, log } = world;
    const first = await twoSnapshots(world);
    const before = await state(first);
    first.close();
    const [newest] = await listed();
    const second = await host();
    expect(tailedFrom[0]).toBe(newest.offset + 1);
    expect(newest.offset).toBeGreaterThan(10);
    await time.advance(1000);
    expect(await state(second)).toEqual(before);
    const replayed = new ViewHost({ log, archive: world.archive, clock: time, scheduler: time });
    cleanups.push(() => replayed.close());
    await time.advance(1000);
    expect(tailedFrom[0]).toBe(1);
    expect(await state(replayed)).toEqual(before);
  });

  test('keeps two snapshots, and deletes the files of older ones', async () => {
    const world = await start();
    const { time, append, fileSystem, listed } = world;
    await twoSnapshots(world);
    for (let n = 0; n < 3; n++) {
      await append(0, put('more', `${n}`));
      await time.advance(INTERVAL_MS);
    }
    const entries = await listed();
    expect(entries).toHaveLength(2);
    const folder = dirname(entries[0].path);
    expect(fileSystem.readdirSync(folder)).toEqual(entries.flatMap(filesOf).toSorted());
  });

  test('reports the offsets of its intact snapshots, also after a restart', async () => {
    const world = await start();
    const { host, corrupt, listed, log } = world;
    const reported = (views: ViewHost) => views.viewCopies().find(({ name }) => name === VIEW)!.copies[0];
    const first = await twoSnapshots(world);
    const offsets = (await listed()).map(({ offset }) => offset);
    expect(offsets).toHaveLength(2);
    const { group } = log.describe().topics.find(({ name }) => name === VIEW)!.partitions[0];
    expect(reported(first)).toMatchObject({ group, state: 'ready', snapshotOffsets: offsets });
    expect(reported(first).offset).toBeGreaterThanOrEqual(offsets[0]);
    first.close();
    corrupt((await listed())[0].path);
    expect(reported(await host()).snapshotOffsets).toEqual([offsets[1]]);
  });

  test('reports the offset twice if it keeps one snapshot, so that trimming waits for no older one', async () => {
    const world = await start({ kept: 1 });
    const views = await twoSnapshots(world);
    const [{ offset }, ...others] = await world.listed();
    expect(others).toEqual([]);
    const { copies } = views.viewCopies().find(({ name }) => name === VIEW)!;
    expect(copies[0].snapshotOffsets).toEqual([offset, offset]);
  });

  test('reports a damaged snapshot and falls back to the older one, or else to the start of the log', async () => {
    const world = await start();
    const { time, host, corrupt, tailedFrom, reports, state, listed } = world;
    const first = await twoSnapshots(world);
    const before = await state(first);
    first.close();
    const [newest, older] = await listed();
    corrupt(newest.path);
    const second = await host();
    expect(tailedFrom[0]).toBe(older.offset + 1);
    expect(reports).toEqual([expect.stringContaining(newest.path)]);
    expect((await listed())[0].verified).toBe(false);
    await time.advance(1000);
    expect(await state(second)).toEqual(before);
    second.close();
    corrupt(older.path);
    const third = await host();
    expect(tailedFrom[0]).toBe(1);
    expect(reports.slice(1)).toEqual([newest, older].map(({ path }) => expect.stringContaining(path)));
    await time.advance(1000);
    expect(await state(third)).toEqual(before);
  });

  test('takes snapshots at shutdown, except of unchanged partitions', async () => {
    const { time, host, append, listed, tailedFrom } = await start();
    const first = await host();
    await append(0, put('a', '1'));
    await time.advance(100);
    await time.until(first.finish(1000));
    first.close();
    const entries = [...(await listed(0)), ...(await listed(1))];
    // The log of the other partition holds no more than its leader's first entry.
    expect(entries.map(({ partition }) => partition)).toEqual([0, 1]);
    const second = await host();
    expect(tailedFrom[0]).toBe(entries[0].offset + 1);
    await time.until(second.finish(1000));
    expect([...(await listed(0)), ...(await listed(1))]).toEqual(entries);
  });

  test('takes no snapshot at shutdown if no time is left, and leaves no files', async () => {
    const { time, host, append, fileSystem } = await start();
    const views = await host();
    await append(0, put('a', '1'));
    await time.advance(100);
    await time.until(views.finish(0));
    expect(fileSystem.existsSync('/snapshots')).toBe(false);
  });

  test('reports and deletes a snapshot that reads back differently than it was written', async () => {
    const world = await start();
    const { time, host, append, fileSystem, listed, corrupt } = world;
    const views = await host();
    const failures: string[] = [];
    views.events.subscribe((event) => {
      if (event.type === 'snapshot-failed') failures.push(`${event.partition} ${event.error.message}`);
    });
    const { openSync } = fileSystem;
    fileSystem.openSync = (path, options) => {
      if (options.readOnly && path.endsWith('.tmp')) corrupt(path);
      return openSync.call(fileSystem, path, options);
    };
    await append(0, put('a', '1'));
    await time.advance(INTERVAL_MS);
    expect(failures).toContainEqual(expect.stringMatching(/^0 .*\.snap\.tmp reads back otherwise/));
    expect(await listed()).toEqual([]);
    fileSystem.openSync = openSync;
    await append(0, put('b', '1'));
    await time.advance(INTERVAL_MS);
    const entries = await listed();
    expect(entries).toHaveLength(1);
    const folder = dirname(entries[0].path);
    expect(fileSystem.readdirSync(folder)).toEqual(filesOf(entries[0]));
  });

  test('leaves no file when a snapshot is cancelled while it is written or verified', async () => {
    const world = await start();
    const { time, fileSystem } = world;
    const store = storeOf({ fileSystem, clock: time, scheduler: time });
    const { view } = overwritable(2.5 * 1024 * 1024);
    let cancelledWrites = 0;
    for (let steps = 0; ; steps++) {
      let left = steps;
      const entry = await time.until(store.write(SOURCE, view, { cancelled: () => left-- === 0 }));
      const names = fileSystem.readdirSync(`/other/c1-7/${VIEW}-0`);
      if (entry !== null) {
        expect(names).toEqual(filesOf(entry));
        break;
      }
      expect(names).toEqual([]);
      cancelledWrites++;
    }
    // The write can be cancelled at three blocks, and the read-back at three pieces.
    expect(cancelledWrites).toBe(6);
  });

  test('lets the view overwrite in place again after a snapshot has failed', async () => {
    const { time, fileSystem } = await start();
    const store = storeOf({ fileSystem, clock: time, scheduler: time });
    const bytesMax = 1024 * 1024;
    const { view, fill } = overwritable(bytesMax);
    fileSystem.openSync = () => {
      throw new Error('no more files');
    };
    await expect(time.until(store.write(SOURCE, view, { cancelled: () => false }))).rejects.toThrow('no more files');
    const { bytes } = view;
    fill();
    expect(view.bytes).toBe(bytes);
  });

  test('removes a superseded snapshot once its reader is done, although no later one is written', async () => {
    const { time, fileSystem, host, append } = await start();
    const views = await host();
    await append(0, put('a', 'deleted later'));
    await time.advance(100);
    await time.until(views.upkeep.createSnapshots({ view: VIEW, partition: 0 }));
    for (const value of ['2', '3']) {
      await append(0, put('a', value));
      await time.advance(INTERVAL_MS + 1000);
    }
    const [topicId] = fileSystem.readdirSync('/snapshots');
    const files = (): string[] =>
      fileSystem.readdirSync(`/snapshots/${topicId}/${VIEW}-0`).filter((name) => name.endsWith('.snap'));
    expect(files()).toHaveLength(3);
    await time.advance(10 * 60_000);
    expect(files()).toHaveLength(2);
  });

  test('can discard the same snapshots twice concurrently without an error', async () => {
    const { time, fileSystem } = await start();
    const reports: string[] = [];
    const store = storeOf({
      fileSystem,
      clock: time,
      scheduler: time,
      report: (message) => reports.push(message),
    });
    const entry = await time.until(store.write(SOURCE, overwritable(1000).view, { cancelled: () => false }));
    await time.until(Promise.all([store.discardAll(SOURCE), store.discardAll(SOURCE)]));
    expect(fileSystem.existsSync(entry!.path)).toBe(false);
    expect(reports).toEqual([]);
  });

  test('finds its snapshots after the data directory has moved', async () => {
    const { time, fileSystem } = await start();
    const before = storeOf({ fileSystem, clock: time, scheduler: time, directory: '/before' });
    const written = (await time.until(before.write(SOURCE, overwritable(1000).view, { cancelled: () => false })))!;
    const path = written.path.replace('before', 'after');
    for (const folder of ['/after', dirname(dirname(path)), dirname(path)]) fileSystem.mkdirSync(folder);
    fileSystem.renameSync(written.path, path);

    const after = storeOf({ fileSystem, clock: time, scheduler: time, directory: '/after' });
    expect(await time.until(after.list(SOURCE))).toMatchObject([{ path, offset: written.offset }]);
    expect(after.offsets(SOURCE)).toEqual([written.offset]);
    after.open((await time.until(after.list(SOURCE)))[0]).close();
  });

  test('does not use a snapshot that is ahead of a log without syncs', async () => {
    const world = await start();
    const { time, log, host, state, listed, tailedFrom } = world;
    const first = await twoSnapshots(world);
    const before = await state(first);
    first.close();
    const { barrier, extent } = log;
    log.extent = async (target) => ({ ...(await extent.call(log, target)), isUnsynced: true });
    let hasLeader = false;
    log.barrier = async (target, options) => {
      const found = await barrier.call(log, target, options);
      if (!hasLeader) throw new TidelineError('no-leader', 'not yet');
      return { ...found, offset: asOffset((await listed())[0].offset - 1) };
    };
    tailedFrom.length = 0;
    const second = await host();
    await time.advance(1000);
    expect(tailedFrom[0]).toBeUndefined();
    const failures: string[] = [];
    second.events.subscribe((event) => {
      if (event.type === 'snapshot-failed') failures.push(`${event.partition} ${event.error.message}`);
    });
    hasLeader = true;
    await time.advance(1000);
    expect(tailedFrom[0]).toBe(1);
    expect(failures).toContainEqual(expect.stringMatching(/^0 the snapshot at offset .* is ahead of the log/));
    expect(((await state(second)) as unknown[])[0]).toEqual((before as unknown[])[0]);
  });

  test('is not ready until its snapshots have been restored', async () => {
    const world = await start();
    const { time, log, fileSystem } = world;
    (await twoSnapshots(world)).close();
    const store = new SnapshotStore({
      fileSystem,
      directory: '/snapshots',
      host: 'here',
      kept: 2,
      clock: time,
      scheduler: time,
      report: () => undefined,
    });
    const snapshots = { store, intervalMs: INTERVAL_MS };
    const views = new ViewHost({ log, archive: world.archive, snapshots, clock: time, scheduler: time });
    cleanups.push(() => views.close());
    expect(views.hosted.lagRecords).toBeNull();
    const request = { view: VIEW, partition: 0, key: Buffer.from('later'), timeoutMs: 1000 };
    const at = { offset: asOffset(0), time: null };
    await expect(views.reader.get({ ...request, at })).rejects.toMatchObject({ code: 'not-ready' });
    await time.settle();
    expect(views.hosted.lagRecords).not.toBeNull();
    expect(String((await time.until(views.reader.get({ ...request, at }))).entry?.value)).toBe('1');
  });
});

describe('on the disks of other systems', () => {
  const withSnapshot = async () => {
    const { time, fileSystem, reports } = await start();
    const store = storeOf({ fileSystem, clock: time, scheduler: time, report: (text) => reports.push(text) });
    const write = (source = SOURCE) =>
      time.until(store.write(source, overwritable(1000).view, { cancelled: () => false }));
    return { time, fileSystem, reports, store, write, entry: (await write())! };
  };

  test('stray files are no snapshots, and go with their folder', async () => {
    const { time, fileSystem, reports, store, write } = await withSnapshot();
    const hidden = { ...SOURCE, view: '._hidden' };
    await write(hidden);
    addStrayFiles(fileSystem, '/other');
    fileSystem.openSync('/other/notes.txt', { create: true }).closeSync();
    await write();
    expect(store.sources()).toEqual([hidden, SOURCE]);
    await time.until(store.discardAll(SOURCE));
    expect(store.sources()).toEqual([hidden]);
    expect(reports).toEqual([]);
  });

  test('views that differ only by case share no folder where the disk ignores case', async () => {
    const { time, fileSystem, reports, store, write, entry } = await withSnapshot();
    await write({ ...SOURCE, view: 'Sessions' });
    const exists = fileSystem.existsSync.bind(fileSystem);
    fileSystem.existsSync = (path) => exists(path.toLowerCase());
    const other = { ...SOURCE, view: 'SESSIONS' };
    await expect(write(other)).rejects.toThrow('must differ by more than case');
    await time.until(store.discardAll(other));
    expect(reports).toEqual([]);
    expect(exists(entry.path)).toBe(true);
  });
});
