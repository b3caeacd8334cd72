import { afterEach, describe, expect, test } from '@jest/globals';
import { asLogTime, asOffset, asPartitionId, pause } from '#kernel';
import { encodeErasure } from '#maps';
import { archiveNameOf } from '#snapshots';
import { CLEAR, encodeOp, type RecordInput } from '#wire';
import { VIEW, manyPuts, put, startHosts, type Host, type World } from '../testing/hosts-with-archives.js';
import { COPIED_PAGE_ENTRIES_MAX as PAGE } from './archive-copy.js';

const cleanups: (() => Promise<void> | void)[] = [];
afterEach(async () => {
  for (const close of cleanups.splice(0).toReversed()) await close();
});

const COPY_STARTED = 'what other archives have and this one lacks is copied';

/** Host two was down while entries were removed. Host one has a later snapshot, and the log begins there. */
const leaveHostTwoBehind = async (world: World, removed: readonly RecordInput[]): Promise<Host> => {
  const { time, host, append, snapshot, trim } = world;
  const one = await host('one');
  const two = await host('two');
  await append(put('before', '1', 500));
  await time.advance(2000);
  await snapshot(two);
  await two.crash();
  await append(...removed);
  await time.advance(3000);
  await append(put('live', '1'), put('later', '1', 60_000));
  await time.advance(10);
  await trim(await snapshot(one));
  return one;
};

test('a query with a read point waits for the expiries and erasures before it, and fails only if the archive gets no further', async () => {
  const { time, host, append, disks } = await startHosts(cleanups);
  const { reader } = (await host('one')).views;
  const { archive } = disks.one;
  const keysAt = async (offset: number, cursor: string | null = null): Promise<unknown[]> => {
    const at = { offset: asOffset(offset), time: null };
    const request = { view: VIEW, partition: 0, key: null, from: null, to: null, limit: 1000, cursor, at };
    const page = await time.until(reader.archive(request));
    return [page.entries.map(({ key }) => String(key)), page.cursor];
  };
  archive.rejectsWrites = true;
  const expired = await append(put('a', '1', 0), put('b', '1', 0));
  await expect(keysAt(expired)).rejects.toThrow('still wait for the archive');
  archive.rejectsWrites = false;
  expect(await keysAt(expired)).toEqual([['a', 'b'], null]);

  const erase = archive.erase.bind(archive);
  archive.erase = (...given) => pause(time, 5000).then(() => erase(...given));
  const keys = [...Array.from({ length: 150 }, (_, n) => `k${n}`), 'a'];
  const erased = await append(...keys.map((key) => encodeErasure(VIEW, Buffer.from(key))));
  expect(await keysAt(erased)).toEqual([[], '']);
  expect(await keysAt(erased, '')).toEqual([['b'], null]);
});

const stateOf = ({ views }: Host): string => views.viewCopies()[0].copies[0].state;

describe("a host with its own catalog that starts from another host's snapshot", () => {
  test('copies the entries that were archived in the part of the log it skipped', async () => {
    const world = await startHosts(cleanups);
    const { time, host, archived } = world;
    await leaveHostTwoBehind(world, [put('skipped', '1', 1000), put('skipped too', '1', 500)]);
    expect(await archived('two')).toHaveLength(1);
    const two = await host('two');
    expect(two.archiveMessages).toEqual([COPY_STARTED, 'the archive is complete; 2 entries were copied']);
    expect(await archived('two')).toEqual(await archived('one'));
    await time.advance(120_000);
    expect(await archived('one')).toHaveLength(4);
    expect(await archived('two')).toEqual(await archived('one'));
  });

  test('copies page by page, from where its own archive ended', async () => {
    const world = await startHosts(cleanups);
    const { host, archived, disks, append, time } = world;
    const zero = await host('one');
    await append(...manyPuts(800, 500, 'old'));
    await time.advance(3000);
    await zero.crash();
    await leaveHostTwoBehind(world, manyPuts(3.5 * PAGE, 500));
    const two = await host('two');
    expect(two.archiveMessages.at(-1)).toContain(`${3.5 * PAGE} entries`);
    expect(disks.one.archive.queries.map(({ cursor }) => cursor !== undefined)).toEqual([false, true, true, true]);
    expect(await archived('two')).toEqual(await archived('one'));
  });

  test('also copies entries that had expired but were not yet archived at its own last snapshot', async () => {
    const world = await startHosts(cleanups);
    const { time, host, append, snapshot, trim, archived, disks } = world;
    const one = await host('one');
    const two = await host('two');
    disks.two.archive.rejectsWrites = true;
    await append(put('waits', '1', 500));
    await time.advance(60_000);
    await append(put('live', '1'));
    await time.advance(10);
    const [{ logTime }] = await time.until(two.views.upkeep.createSnapshots({ view: VIEW, partition: null }));
    const [{ archivedUntil }] = await disks.two.archive.progress(
      archiveNameOf({ topicId: world.log.topics[0].id, view: VIEW }),
      asPartitionId(0),
    );
    expect(logTime - archivedUntil).toBeGreaterThan(50_000);
    await two.crash();
    disks.two.archive.rejectsWrites = false;
    await append(put('live', '2'));
    await time.advance(10);
    await trim(await snapshot(one));
    await host('two');
    expect(await archived('two')).toEqual([expect.stringContaining('waits=1')]);
    expect(await archived('two')).toEqual(await archived('one'));
  });

  test('serves the live view at once, but answers archive reads with not-ready until the copy is done', async () => {
    const world = await startHosts(cleanups);
    const { time, host, disks, get, readRemoved, list } = world;
    await leaveHostTwoBehind(world, [put('skipped', '1', 1000)]);
    disks.one.archive.pages = 0;
    const two = await host('two');
    expect(two.views.hosted.archiveCopies[0].problem).toContain('one:7420: the archive gives nothing');
    expect([await get(two, 'live'), stateOf(two)]).toEqual(['1', 'archiving']);
    const notReady = { code: 'not-ready', message: expect.stringContaining('being copied from others') };
    for (const key of ['skipped', 'never', 'before'])
      await expect(readRemoved(two, key)).rejects.toMatchObject(notReady);
    await expect(list(two)).rejects.toMatchObject(notReady);
    disks.one.archive.pages = Infinity;
    await time.advance(6000);
    expect([await readRemoved(two, 'skipped'), await readRemoved(two, 'never'), await list(two)]).toEqual([
      '1',
      null,
      2,
    ]);
    expect(stateOf(two)).toBe('ready');
  });

  test('resumes the copy after a crash from the position in its last snapshot', async () => {
    const world = await startHosts(cleanups);
    const { time, host, disks, append, snapshot, archived, get } = world;
    const one = await leaveHostTwoBehind(world, manyPuts(3.5 * PAGE, 500));
    disks.one.archive.pages = 2;
    const two = await host('two');
    await append(put('live', '3'));
    await time.advance(10);
    await snapshot(two);
    expect(await archived('two')).toHaveLength(1 + 2 * PAGE);
    await two.crash();
    await one.crash();
    const restarted = await host('two');
    expect(restarted.views.hosted.health).toEqual([]);
    expect(await get(restarted, 'live')).toBe('3');
    expect(restarted.views.hosted.archiveCopies).toHaveLength(1);
    disks.one.archive.pages = Infinity;
    disks.one.archive.queries.length = 0;
    await host('one');
    await time.advance(6000);
    expect(disks.one.archive.queries).toHaveLength(2);
    expect(restarted.archiveMessages.at(-1)).toBe(`the archive is complete; ${1.5 * PAGE} entries were copied`);
    expect(await archived('two')).toEqual(await archived('one'));
  });

  test('does not repeat a finished copy after a restart, even if nothing was written since', async () => {
    const world = await startHosts(cleanups);
    const { host, snapshot, disks } = world;
    const one = await leaveHostTwoBehind(world, manyPuts(100, 500));
    disks.one.archive.pages = 0;
    const two = await host('two');
    await world.append(put('live', '3'));
    await world.time.advance(10);
    await snapshot(two);
    disks.one.archive.pages = Infinity;
    await world.time.advance(6000);
    await snapshot(two);
    await two.crash();
    await one.crash();
    expect((await host('two')).archiveMessages).toEqual([]);
  });

  test("copies from a third host if the snapshot's source is down", async () => {
    const world = await startHosts(cleanups);
    const { time, host, disks, archived } = world;
    const three = await host('three');
    const one = await leaveHostTwoBehind(world, manyPuts(100, 500));
    disks.one.archive.pages = 0;
    disks.three.archive.pages = 0;
    const two = await host('two');
    await one.crash();
    disks.three.archive.pages = Infinity;
    await time.advance(6000);
    expect(two.views.hosted.archiveCopies).toEqual([]);
    expect(await archived('two')).toEqual(await archived('three'));
    expect(three.archiveMessages).toEqual([]);
  });

  test('waits for a host that is down rather than accept an incomplete archive, until that host is removed', async () => {
    const world = await startHosts(cleanups);
    const { time, host, disks, archived, members, list } = world;
    await (await host('three')).crash();
    const one = await leaveHostTwoBehind(world, manyPuts(1.5 * PAGE, 500));
    disks.one.archive.pages = 1;
    const two = await host('two');
    const three = await host('three');
    await one.crash();
    await time.advance(20_000);
    for (const { views } of [two, three]) expect(views.hosted.archiveCopies[0].problem).toContain('one:7420: ');
    members.next(['two', 'three']);
    await time.advance(20_000);
    for (const each of [two, three]) {
      expect(each.archiveMessages.at(-1)).toMatch(/^(no host has a complete archive|the archive is complete)/);
      expect(await list(each)).toBe(1 + PAGE);
    }
    expect([two, three].flatMap(({ archiveMessages }) => archiveMessages).join()).toContain(
      'no host has a complete archive',
    );
    expect(await archived('three')).toEqual(await archived('two'));
  });

  test('waits for entries that the other host has not archived yet', async () => {
    const world = await startHosts(cleanups);
    const { time, host, disks, append, snapshot, trim, archived } = world;
    const one = await host('one');
    await host('three');
    const two = await host('two');
    await append(put('first', '1'));
    await time.advance(10);
    await snapshot(two);
    await two.crash();
    disks.three.archive.rejectsWrites = true;
    await append(put('skipped', '1', 500));
    await time.advance(3000);
    await append(put('live', '1'));
    await time.advance(10);
    disks.one.archive.pages = 0;
    await trim(await snapshot(one));
    const restarted = await host('two');
    await one.crash();
    await time.advance(6000);
    expect(restarted.views.hosted.archiveCopies[0].problem).toContain(
      `three:7420: view ${VIEW}, partition 0 has entries on their way to its archive`,
    );
    expect(await archived('two')).toEqual([]);
    disks.three.archive.rejectsWrites = false;
    await time.advance(40_000);
    expect(restarted.views.hosted.archiveCopies).toEqual([]);
    expect(await archived('two')).toEqual([expect.stringContaining('skipped=1')]);
  });

  test('serves its archive to other hosts only once it has applied the offset they ask for', async () => {
    const { time, host, append, log } = await startHosts(cleanups);
    const { views } = await host('one');
    const applied = await append(put('gone', '1', 500));
    await time.advance(3000);
    const part = { topicId: log.topics[0].id, view: VIEW, partition: 0 };
    const request = { ...part, from: asLogTime(0), until: asLogTime(time.wallMs()), cursor: null };
    const page = await time.until(views.upkeep.archivedEntries({ ...request, applied: asOffset(applied) }));
    expect(page.entries.map(({ key }) => String(key))).toEqual(['gone']);
    const later = asOffset(applied + 1000);
    await expect(time.until(views.upkeep.archivedEntries({ ...request, applied: later }))).rejects.toMatchObject({
      code: 'not-ready',
      message: expect.stringMatching(new RegExp(`at offset \\d+ of ${later}`)),
    });
    const otherTopicRequest = { ...request, topicId: 'another', applied: asOffset(applied) };
    await expect(time.until(views.upkeep.archivedEntries(otherTopicRequest))).rejects.toMatchObject({
      code: 'not-found',
    });
  });

  test('copies nothing from a host with the same catalog', async () => {
    const world = await startHosts(cleanups);
    const { host, disks, archived } = world;
    disks.two = { ...disks.two, archive: disks.one.archive };
    await leaveHostTwoBehind(world, manyPuts(3 * PAGE, 500));
    const two = await host('two');
    expect(two.archiveMessages).toEqual([COPY_STARTED, 'the archive is complete; 0 entries were copied']);
    expect(disks.one.archive.queries).toHaveLength(1);
    expect(await archived('two')).toHaveLength(1 + 3 * PAGE);
  });

  test('copies expired but unarchived entries after an operator restores that snapshot', async () => {
    const world = await startHosts(cleanups);
    const { time, host, disks, append, snapshot, archived } = world;
    const one = await host('one');
    const two = await host('two');
    disks.two.archive.rejectsWrites = true;
    await append(put('waits', '1', 500));
    await time.advance(3000);
    await append(put('live', '1'));
    await time.advance(10);
    const offset = await snapshot(one);
    await time.until(two.views.upkeep.restoreSnapshots({ view: VIEW, partition: 0, offset: asOffset(offset) }));
    await time.advance(100);
    await one.crash();
    disks.two.archive.rejectsWrites = false;
    await time.advance(40_000);
    expect(two.views.hosted.archiveCopies).toHaveLength(1);
    await host('one');
    await time.advance(6000);
    expect(two.views.hosted.archiveCopies).toEqual([]);
    expect(await archived('two')).toEqual([expect.stringContaining('waits=1')]);
  });

  test('archives entries that expire during the copy, and finishes the copy even if the view is cleared', async () => {
    const world = await startHosts(cleanups);
    const { time, host, disks, append, archived, get } = world;
    await leaveHostTwoBehind(world, [put('skipped', '1', 500)]);
    disks.one.archive.pages = 0;
    const two = await host('two');
    await append(put('meanwhile', '1', 500), put('overwritten', '1', 500));
    await time.advance(1000);
    await append(put('overwritten', '2'), { key: null, op: encodeOp(CLEAR, []) });
    await time.advance(1000);
    const own = (await archived('two')).map((row) => row.split('=')[0]);
    expect(own.sort()).toEqual(['before', 'meanwhile', 'overwritten']);
    disks.one.archive.pages = Infinity;
    await time.advance(6000);
    expect(await get(two, 'live')).toBeNull();
    expect(await archived('two')).toHaveLength(4);
    expect(await archived('two')).toEqual(await archived('one'));
  });

  test('keeps nothing of a topic that is deleted meanwhile', async () => {
    const world = await startHosts(cleanups);
    const { time, log, host, disks } = world;
    await leaveHostTwoBehind(world, manyPuts(3 * PAGE, 500));
    disks.one.archive.pages = 1;
    const two = await host('two');
    expect(two.views.hosted.archiveCopies).toHaveLength(1);
    const view = archiveNameOf({ topicId: log.topics[0].id, view: VIEW });
    disks.one.archive.pages = Infinity;
    log.cluster.topics = [];
    await time.until(log.refresh());
    await time.advance(20_000);
    expect(two.views.hosted.archiveCopies).toEqual([]);
    expect((await disks.two.archive.query({ view, limit: 10 })).entries).toEqual([]);
  });
});

test('data of a topic deleted while its host was down is removed at a restart, once the archive accepts writes', async () => {
  const world = await startHosts(cleanups);
  const { time, log, host, append, snapshot, archived, disks } = world;
  const one = await host('one');
  await append(put('expired', '1', 500));
  await time.advance(2000);
  await append(put('live', '1'));
  await time.advance(10);
  await snapshot(one);
  expect(await archived('one')).toHaveLength(1);
  await one.crash();
  const { id: topicId } = log.topics[0];
  log.cluster.topics = [];
  await time.until(log.refresh());
  disks.one.archive.rejectsWrites = true;
  const restarted = await host('one');
  await restarted.crash();
  expect(disks.one.fileSystem.existsSync(`/snapshots/${topicId}/${VIEW}-0`)).toBe(true);
  disks.one.archive.rejectsWrites = false;
  await host('one');
  expect((await disks.one.archive.query({ view: archiveNameOf({ topicId, view: VIEW }), limit: 10 })).entries).toEqual(
    [],
  );
  expect(disks.one.fileSystem.readdirSync('/snapshots')).toEqual([]);
});
