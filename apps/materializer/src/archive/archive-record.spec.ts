import { afterEach, describe, expect, test } from '@jest/globals';
import { TidelineError, asLogTime, asOffset } from '#kernel';
import { archiveNameOf, notePathOf, snapshotFilesIn, snapshotFolderOf, snapshotSourcesIn } from '#snapshots';
import { FailingArchive, VIEW, put, startHosts, type Host, type Name } from '../testing/hosts-with-archives.js';

const cleanups: (() => Promise<void> | void)[] = [];
afterEach(async () => {
  for (const close of cleanups.splice(0).toReversed()) await close();
});

/** These hosts have archived `first` and `second`, each before a snapshot. `restore` takes host one's database back to between them. */
const withArchives = async (names: readonly Name[], { isShared = false } = {}) => {
  const world = await startHosts(cleanups);
  const { time, disks, members, append, snapshot } = world;
  members.next(names);
  if (isShared) disks.two.archive = disks.one.archive;
  const hosts: Host[] = [];
  for (const name of names) hosts.push(await world.host(name));
  const archive = async (key: string): Promise<void> => {
    await append(put(key, '1', 500));
    await time.advance(2000);
    await append(put('live', key));
    await time.advance(10);
    for (const host of hosts) await snapshot(host);
  };
  await archive('first');
  const restore = disks.one.archive.dump();
  await archive('second');
  return { ...world, hosts, restore, archive };
};

const problemsOf = ({ views }: Host): string[] => views.hosted.problems.map(({ code, detail }) => `${code}: ${detail}`);

const GAP = expect.stringMatching(/^archive-gap: /);

describe('an archive whose database has lost entries', () => {
  test.each(['stopped', 'running'])('gets them back from another host, if it was %s meanwhile', async (state) => {
    const { time, hosts, host, restore, archive, archived } = await withArchives(['one', 'two']);
    if (state === 'stopped') await hosts[0].crash();
    restore();
    if (state === 'stopped') hosts[0] = await host('one');
    await archive('third');
    await time.advance(1000);
    expect(await archived('one')).toHaveLength(3);
    expect(problemsOf(hosts[0])).toEqual([]);
  });

  test('is reported if the other host has the same database', async () => {
    const { time, hosts, host, restore } = await withArchives(['one', 'two'], { isShared: true });
    await hosts[0].crash();
    restore();
    const one = await host('one');
    await time.advance(10_000);
    expect(problemsOf(one)).toEqual([expect.stringMatching(/^archive-gap: .* expired between /)]);
  });

  test('is reported by both hosts if both databases have lost them', async () => {
    const { time, disks, hosts, host } = await withArchives(['one', 'two']);
    await hosts[0].crash();
    await hosts[1].crash();
    disks.one.archive = new FailingArchive(time);
    disks.two.archive = new FailingArchive(time);
    const both = [await host('one'), await host('two')];
    await time.advance(10_000);
    expect(both.map(problemsOf)).toEqual([[GAP], [GAP]]);
  });

  test('is noticed by an idle host, also if they were archived after its last snapshot', async () => {
    const { time, disks, hosts, append } = await withArchives(['one']);
    const restore = disks.one.archive.dump();
    await append(put('third', '1', 500));
    await time.advance(10_000);
    expect(problemsOf(hosts[0])).toEqual([]);
    restore();
    await time.advance(70_000);
    expect(problemsOf(hosts[0])).toEqual([GAP]);
  });

  test('is still reported after a restart, if no snapshot could be written since the discovery', async () => {
    const { disks, hosts, host, restore, archive } = await withArchives(['one']);
    restore();
    const { fileSystem } = disks.one;
    const healthy = fileSystem.renameSync.bind(fileSystem);
    fileSystem.renameSync = () => {
      throw Object.assign(new Error('EIO'), { code: 'EIO' });
    };
    for (const key of ['third', 'fourth']) await expect(archive(key)).rejects.toThrow('EIO');
    fileSystem.renameSync = healthy;
    await hosts[0].crash();
    expect(problemsOf(await host('one'))).toEqual([GAP]);
  });

  test('is not overlooked because the notes could not be read at the start', async () => {
    const { time, disks, hosts, host, restore } = await withArchives(['one']);
    await hosts[0].crash();
    restore();
    const { fileSystem } = disks.one;
    const healthy = fileSystem.openSync.bind(fileSystem);
    fileSystem.openSync = (path, options) => {
      if (path.endsWith('.json')) throw Object.assign(new Error('EIO'), { code: 'EIO' });
      return healthy(path, options);
    };
    const one = await host('one');
    fileSystem.openSync = healthy;
    await time.advance(5000);
    // The log is whole here, so the host archives the entries again.
    expect([disks.one.archive.entries.length, problemsOf(one)]).toEqual([2, []]);
  });

  test("is not overlooked by a start from another host's snapshot while the notes cannot be read", async () => {
    const { time, disks, hosts, host, trim } = await withArchives(['one', 'two'], { isShared: true });
    await hosts[0].crash();
    await trim(2);
    const { fileSystem, archive } = disks.one;
    await archive.remove(archiveNameOf(snapshotSourcesIn(fileSystem, '/snapshots')[0]));
    const healthy = fileSystem.openSync.bind(fileSystem);
    fileSystem.openSync = (path, options) => {
      if (path.endsWith('.json')) throw Object.assign(new Error('EIO'), { code: 'EIO' });
      return healthy(path, options);
    };
    const one = await host('one');
    expect(problemsOf(one)).toEqual([expect.stringMatching(/^view-unbuildable: .*\.json: .*EIO.*Nothing is lost/)]);
    fileSystem.openSync = healthy;
    await time.advance(10_000);
    expect(problemsOf(one)).toEqual([GAP]);
  });

  test('is noticed right after a start from the whole log', async () => {
    const { time, disks, hosts, host } = await withArchives(['one']);
    await hosts[0].crash();
    const { fileSystem, archive } = disks.one;
    const [source] = snapshotSourcesIn(fileSystem, '/snapshots');
    for (const { path } of snapshotFilesIn(fileSystem, snapshotFolderOf('/snapshots', source))) {
      const file = fileSystem.openSync(path, {});
      file.truncateSync(0);
      file.closeSync();
    }
    const one = await host('one');
    expect(problemsOf(one)).toEqual([]);
    await archive.remove(archiveNameOf(source));
    await time.advance(10_000);
    expect(problemsOf(one)).toEqual([GAP]);
  });

  test('is noticed again, if it loses the entries that it has just got back', async () => {
    const { time, hosts, restore, archived } = await withArchives(['one', 'two']);
    for (let losses = 0; losses < 2; losses++) {
      restore();
      while ((await archived('one')).length < 2 && time.monotonicMs() < 300_000) await time.advance(1000);
      await time.advance(6000);
    }
    expect([(await archived('one')).length, problemsOf(hosts[0])]).toEqual([2, []]);
  });

  test('is reported although the newest note is gone', async () => {
    const { disks, time, hosts, host } = await withArchives(['one']);
    await hosts[0].crash();
    const { fileSystem } = disks.one;
    const [source] = snapshotSourcesIn(fileSystem, '/snapshots');
    fileSystem.unlinkSync(notePathOf(snapshotFilesIn(fileSystem, snapshotFolderOf('/snapshots', source))[0].path));
    disks.one.archive = new FailingArchive(time);
    expect(problemsOf(await host('one'))).toEqual([GAP]);
  });

  test("is reported by a host that starts from another host's snapshot", async () => {
    const { time, disks, hosts, host } = await withArchives(['one', 'two'], { isShared: true });
    await hosts[0].crash();
    const { fileSystem } = disks.one;
    const [source] = snapshotSourcesIn(fileSystem, '/snapshots');
    for (const { path } of snapshotFilesIn(fileSystem, snapshotFolderOf('/snapshots', source))) {
      const file = fileSystem.openSync(path, {});
      file.truncateSync(0);
      file.closeSync();
    }
    await disks.one.archive.remove(archiveNameOf(source));
    const one = await host('one');
    await time.advance(10_000);
    expect(problemsOf(one)).toEqual([GAP]);
  });

  test('is reported by a sole host for a week, also after restarts, while the view serves and is backed up', async () => {
    const { time, log, disks, hosts, host, get, list, snapshot, append } = await withArchives(['one']);
    await hosts[0].crash();
    disks.one.archive = new FailingArchive(time);
    let one = await host('one');
    expect([await get(one, 'live'), await list(one)]).toEqual(['second', 0]);
    await append(put('live', 'third'));
    await time.advance(10);
    await snapshot(one);
    await one.crash();
    one = await host('one');
    expect(problemsOf(one)).toEqual([expect.stringMatching(/^archive-gap: .* expired before /)]);
    const part = { topicId: log.topics[0].id, view: VIEW, partition: 0 };
    const range = { applied: asOffset(1), from: asLogTime(0), until: asLogTime(time.wallMs()), cursor: null };
    expect(await time.until(one.views.reader.backups.readArchive({ ...part, topic: VIEW, ...range }))).toMatchObject({
      entries: [],
    });
    const now = time.wallMs();
    time.wallMs = () => now + 7 * 24 * 3_600_000;
    expect(problemsOf(one)).toEqual([]);
  });
});

test('hosts that move to one shared database in turn report no gap', async () => {
  const { time, disks, hosts, host, archived, append, snapshot } = await withArchives(['one', 'two']);
  await hosts[0].crash();
  disks.one.archive = new FailingArchive(time);
  const one = await host('one');
  await snapshot(one);
  await time.advance(6000);
  // The second host's last note is later than the first host's progress.
  await append(put('live', 'third'));
  await time.advance(10);
  await snapshot(hosts[1]);
  await hosts[1].crash();
  disks.two.archive = disks.one.archive;
  const two = await host('two');
  await time.advance(10_000);
  expect([(await archived('two')).length, problemsOf(one), problemsOf(two)]).toEqual([2, [], []]);
});

test('while the database is down, a view with an archive starts and takes snapshots, and its archive is whole afterwards', async () => {
  const { time, disks, hosts, host, get, list, snapshot, append } = await withArchives(['one']);
  await hosts[0].crash();
  const { archive } = disks.one;
  const { progress } = archive;
  archive.progress = () => Promise.reject(new TidelineError('not-ready', 'the database is down'));
  let one = await host('one');
  await append(put('live', 'third'));
  await time.advance(10);
  await snapshot(one);
  await one.crash();
  one = await host('one');
  expect(await get(one, 'live')).toBe('third');
  await expect(list(one)).rejects.toMatchObject({ code: 'not-ready' });
  archive.progress = progress;
  await time.advance(6000);
  expect([await list(one), problemsOf(one)]).toEqual([2, []]);
});
