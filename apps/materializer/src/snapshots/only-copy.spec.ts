import { basename } from 'node:path';
import { describe, expect, test } from '@jest/globals';
import { asOffset, asPartitionId, type Retention } from '#kernel';
import { offsetOfName, snapshotFilesIn, snapshotFolderOf } from '#snapshots';
import { removeTree } from '#storage';
import { Apply, View, type ViewDeclaration } from '#views';
import { Counts, World, event, type Count } from '../testing/projection-world.js';
import type { ViewHost } from '../view-host.js';

/** This version may begin at the retained events, so only its snapshots keep it from counting anew. */
@View<Count>({ topic: 'events', name: 'counts', version: 1, from: 'retained' })
class RetainedCounts {
  @Apply()
  any(state: Count | null): Count {
    return { count: (state?.count ?? 0) + 1, last: '' };
  }
}

const VIEWS = ['events', 'counts@1'];

/** Starts a host whose map view and projection have three events in two snapshots, and whose log no longer has them. */
const trimmed = async (projection: ViewDeclaration = Counts, retention?: Retention) => {
  const world = new World([{ name: 'events', partitions: 1, retention }]);
  const { time, log, fileSystem } = world;
  const host = world.host([projection]);
  await time.advance(10);
  host.placement.follow(log.describe());
  const snapshot = async (of: ViewHost): Promise<number> => {
    await time.advance(10);
    const taken = await time.until(Promise.all(VIEWS.map((view) => of.upkeep.createSnapshots({ view, partition: 0 }))));
    return Math.min(...taken.flat().map(({ offset }) => offset));
  };
  await world.append(0, event('a', '1'), event('a', '2'), event('a', '3'));
  const older = await snapshot(host);
  await world.append(0, event('b', '1'));
  await snapshot(host);
  await time.advance(10);
  log.cluster.log('events', 0).trimBefore(asOffset(older + 1));
  await time.until(log.refresh());
  const folderOf = (view: string): string =>
    snapshotFolderOf('/snapshots', { topicId: log.topics[0].id, view, partition: asPartitionId(0) });
  const names = (): string[][] => VIEWS.map((view) => fileSystem.readdirSync(folderOf(view)));
  const paths = (view: string): string[] => snapshotFilesIn(fileSystem, folderOf(view)).map(({ path }) => path);
  const flip = (path: string): void => {
    const file = fileSystem.openSync(path, {});
    const at = file.sizeSync() >> 1;
    file.writeSync(Buffer.from([file.readSync(1, at)[0] ^ 1]), at);
    file.closeSync();
  };
  const expectWhole = async (of: ViewHost): Promise<void> => {
    expect([await world.get(of, 'a', true, 'events'), await world.get(of, 'a')]).toMatchObject([3, { count: 3 }]);
    expect(of.hosted.problems).toEqual([]);
  };
  const restart = async (): Promise<ViewHost> => {
    const next = world.host([projection]);
    await time.advance(100);
    return next;
  };
  return { world, time, fileSystem, host, snapshot, folderOf, names, paths, flip, expectWhole, restart };
};

const errorOf = (code: string): Error =>
  code === 'no memory'
    ? new RangeError('Array buffer allocation failed')
    : Object.assign(new Error(`${code}: failed`), { code });

const problemsOf = ({ hosted }: ViewHost): string[] => hosted.problems.map(({ code, detail }) => `${code}: ${detail}`);

describe('snapshots that are the only copy of their entries', () => {
  test.each([
    ['EIO', 'openSync'],
    ['EMFILE', 'openSync'],
    ['no memory', 'openSync'],
    ['EACCES', 'readdirSync'],
  ] as const)(
    '%s in %s makes the views wait, changes no file, and is over when the disk is healthy',
    async (code, call) => {
      const { time, fileSystem, host, names, expectWhole, restart } = await trimmed(RetainedCounts);
      host.close();
      const before = names();
      const healthy = fileSystem[call].bind(fileSystem) as (...given: unknown[]) => never;
      fileSystem[call] = (path: string, ...rest: unknown[]) => {
        if (/-0(.\d+\.(snap|json))?$/.test(path)) throw errorOf(code);
        return healthy(path, ...rest);
      };
      const next = await restart();
      await time.advance(10_000);
      expect(problemsOf(next)).toEqual(VIEWS.map(() => expect.stringMatching(/^view-unbuildable: .*failed/)));
      fileSystem[call] = healthy;
      expect(names()).toEqual(before);
      await time.advance(3000);
      await expectWhole(next);
    },
  );

  test('damage is named, and the views start once intact files are back', async () => {
    const { time, host, paths, flip, expectWhole, restart } = await trimmed();
    host.close();
    for (const path of VIEWS.flatMap(paths)) flip(path);
    const next = await restart();
    expect(problemsOf(next)).toEqual(VIEWS.map(() => expect.stringMatching(/no intact snapshot.*is damaged/)));
    for (const path of VIEWS.flatMap(paths)) flip(path);
    await time.advance(35_000);
    await expectWhole(next);
  });

  test('one that cannot be read still proves that the log has lost writes', async () => {
    const { world, fileSystem, host, paths, restart } = await trimmed();
    host.close();
    const [newest] = paths('events');
    const { log } = world;
    const [barrier, open] = [log.barrier.bind(log), fileSystem.openSync.bind(fileSystem)];
    log.barrier = async (...given) => ({
      ...(await barrier(...given)),
      offset: asOffset(offsetOfName(basename(newest))! - 1),
    });
    fileSystem.openSync = (path, options) => {
      if (path === newest) throw errorOf('EIO');
      return open(path, options);
    };
    expect(problemsOf(await restart())).toContainEqual(
      expect.stringContaining('view events, partition 0 is not served, because its log has lost writes'),
    );
  });

  test('a node does without their notes', async () => {
    const { fileSystem, host, paths, flip, expectWhole, restart } = await trimmed();
    host.close();
    for (const path of paths('events')) fileSystem.unlinkSync(path.replace(/snap$/, 'json'));
    for (const path of paths('counts@1')) flip(path.replace(/snap$/, 'json'));
    await expectWhole(await restart());
  });

  test('a projection does not count anew if they are lost just after the first trim', async () => {
    const { fileSystem, host, folderOf, restart } = await trimmed(Counts, { ms: 3_600_000, bytes: null });
    host.close();
    removeTree(fileSystem, folderOf('counts@1'));
    expect(problemsOf(await restart())).toEqual([expect.stringMatching(/^view-unbuildable: view counts.*no snapshot/)]);
  });

  test('a running host replaces those that rot', async () => {
    const { time, host, paths, flip, expectWhole, restart } = await trimmed();
    for (const path of VIEWS.flatMap(paths)) flip(path);
    await time.advance(11 * 60_000);
    host.close();
    expect(VIEWS.map((view) => paths(view).length)).toEqual([1, 1]);
    await expectWhole(await restart());
  });

  test('a host that stops writes them again if somebody has removed them', async () => {
    const { time, fileSystem, host, snapshot, expectWhole, restart } = await trimmed();
    await snapshot(host);
    removeTree(fileSystem, '/snapshots');
    await time.until(host.finish(1000));
    host.close();
    await expectWhole(await restart());
  });

  test('the status reports a snapshot that cannot be written, which leaves no file, until one can', async () => {
    const { world, fileSystem, host, snapshot, names } = await trimmed();
    const before = names();
    const healthy = fileSystem.renameSync.bind(fileSystem);
    fileSystem.renameSync = () => {
      throw errorOf('EIO');
    };
    await world.append(0, event('c', '1'));
    await expect(snapshot(host)).rejects.toThrow('EIO');
    expect(problemsOf(host)).toContainEqual(expect.stringMatching(/^snapshot-failing: view events, partition 0 .*EIO/));
    expect(names()[0]).toEqual(before[0]);
    fileSystem.renameSync = healthy;
    await snapshot(host);
    expect(problemsOf(host)).toEqual([]);
  });
});
