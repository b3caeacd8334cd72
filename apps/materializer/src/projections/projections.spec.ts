import { describe, expect, test } from '@jest/globals';
import { TidelineError, asOffset, confidential, type Clock, type Scheduler } from '#kernel';
import { Apply, ProjectionDefinition, View, encodeReplay, type WatchEvent } from '#views';
import { readAllFound } from '#wire';
import { Subject, map, switchMap } from 'rxjs';
import { LOG_CREDIT_BYTES } from '../partition/log-pipeline.js';

import {
  Counts,
  CountsByTen,
  LaterLeases,
  Leases,
  World,
  errorOf,
  event,
  type Count,
} from '../testing/projection-world.js';

describe('a projection on a host', () => {
  test('is read, scanned, looked up by index and described under its name', async () => {
    const world = new World();
    const host = world.host([Counts]);
    await world.append(0, event('a', 'x'), event('a', 'y'), event('b', 'y'));
    await world.append(1, event('c', 'y'));
    expect(await world.get(host, 'a')).toEqual({ count: 2, last: 'y' });
    const keys = ['b', 'none', 'a'].map((key) => Buffer.from(key));
    const getMany = async (bytesMax: number) => {
      const at = { offset: asOffset(3), time: null };
      const request = { view: 'counts', partition: 0, keys, bytesMax, at, timeoutMs: 1000 };
      const read = await world.time.until(host.reader.getMany(request));
      return readAllFound(read.found, keys.length).map(
        (entry) => entry && (JSON.parse(String(entry.value)) as unknown),
      );
    };
    expect(await getMany(1000)).toEqual([{ count: 1, last: 'y' }, null, { count: 2, last: 'y' }]);
    expect(await getMany(1)).toEqual([{ count: 1, last: 'y' }, undefined, undefined]);
    const lookup = (partition: number, index: string) =>
      host.reader.page({
        view: 'counts',
        partition,
        selection: { kind: 'lookup', index, value: 'y' },
        after: null,
        limit: 10,
        bytesMax: 1e6,
        values: true,
        at: { offset: asOffset(1), time: null },
        timeoutMs: 1000,
      });
    const found = await world.time.until(Promise.all([lookup(0, 'last'), lookup(1, 'last')]));
    expect(found.map(({ entries }) => entries.map(({ key }) => String(key)))).toEqual([['a', 'b'], ['c']]);
    expect(await errorOf(lookup(0, 'first'))).toMatchObject({ code: 'bad-request' });
    const stats = (await host.reader.stats()).find(({ view }) => view === 'counts')!;
    expect(stats).toMatchObject({ kind: 'projection', topic: 'events', entries: 3 });
    await world.time.advance(1000);
    expect(await world.described(host)).toMatchObject({
      view: 'counts',
      version: 1,
      state: 'live',
      building: null,
      indexes: ['last'],
      rejection: '',
    });
  });

  test('serves stale reads as soon as it has answered a linearizable read', async () => {
    const world = new World();
    const host = world.host([Counts]);
    await world.append(0, event('a', 'x'));
    expect(await world.get(host, 'a')).toEqual({ count: 1, last: 'x' });
    expect(await world.get(host, 'a', false)).toEqual({ count: 1, last: 'x' });
  });

  test('starts from its snapshot, with its indexes and dead letters', async () => {
    const world = new World();
    const first = world.host([Counts]);
    await world.append(0, event('a', 'x'), event('a', 'y', 'bad'), event('b', 'y'));
    await world.append(1, event('c', 'y'));
    expect(await world.get(first, 'b')).toEqual({ count: 1, last: 'y' });
    await world.time.until(first.finish(1000));
    first.close();
    const tailed: number[] = [];
    const { tail } = world.log;
    world.log.tail = (target, from, options) => {
      tailed.push(from);
      return tail.call(world.log, target, from, options);
    };
    const second = world.host([Counts]);
    await world.time.advance(1000);
    expect(Math.min(...tailed)).toBeGreaterThan(1);
    expect(await world.get(second, 'b')).toEqual({ count: 1, last: 'y' });
    const lookup = second.reader.page({
      view: 'counts',
      partition: 0,
      selection: { kind: 'lookup', index: 'last', value: 'y' },
      after: null,
      limit: 10,
      bytesMax: 1e6,
      values: false,
      at: { offset: asOffset(1), time: null },
      timeoutMs: 1000,
    });
    expect((await world.time.until(lookup)).entries.map(({ key }) => String(key))).toEqual(['b']);
    expect((await world.described(second)).deadLetters).toBe(1);
  });

  test('that is misconfigured is rejected with the reason, and the others keep running', async () => {
    @View({ topic: 'events', name: 'by-value', version: 1, key: ({ bytes }) => bytes })
    class Rekeyed {
      @Apply()
      any(): number {
        return 1;
      }
    }
    @View({ topic: 'events', name: 'events', version: 1 })
    class Clash extends Rekeyed {}
    @View({ topic: 'nowhere', name: 'lost', version: 1 })
    class Lost extends Rekeyed {}
    const world = new World();
    const host = world.host([Rekeyed, Clash, Lost, Counts]);
    await world.append(0, event('a', 'x'));
    expect(await world.get(host, 'a')).toEqual({ count: 1, last: 'x' });
    await world.time.advance(500);
    const rejections = (await host.reader.projections()).map(({ state, rejection }) => [state, rejection]);
    expect(rejections).toEqual([
      ['rejected', expect.stringMatching(/has 2 partitions.*Append the events under the keys of the states/)],
      ['rejected', 'topic events has a map view of that name'],
      ['rejected', 'there is no topic nowhere'],
      ['live', ''],
    ]);
    expect(await errorOf(world.get(host, 'x', true, 'by-value'))).toMatchObject({ code: 'not-ready' });
    const other = new World([{ name: 'events', partitions: 1 }]);
    const single = other.host([Rekeyed]);
    await other.append(0, event('a', 'x'));
    expect(await other.get(single, 'x', true, 'by-value')).toBe(1);
    expect(() => other.host([Counts, Counts])).toThrow('view counts has two classes of version 1');
  });

  test('parks failing events, lists them, and retries them on a replay record', async () => {
    const world = new World();
    let isFixed = false;
    @View({ topic: 'events', name: 'counts', version: 1 })
    class Fixable {
      @Apply()
      any(): number {
        if (!isFixed) throw new Error('not yet');
        return 1;
      }
    }
    const host = world.host([Fixable]);
    const parked = async (after: number): Promise<(readonly [number, string, number])[]> => {
      const at = await world.time.until(world.log.barrier({ topic: 'events', partition: 0 }));
      const request = { view: 'counts', partition: 0, after: asOffset(after), limit: 1, at, timeoutMs: 1000 };
      const { events } = await world.time.until(host.reader.parked(request));
      return events.map(({ offset, error, attempts }) => [offset, error, attempts]);
    };
    const { lastOffset } = await world.append(0, event('a', 'x'), event('b', 'x'));
    expect(await parked(0)).toEqual([[lastOffset - 1, 'Error: not yet', 1]]);
    expect(await parked(lastOffset - 1)).toEqual([[lastOffset, 'Error: not yet', 1]]);
    await world.append(0, encodeReplay({ view: 'counts', offset: asOffset(lastOffset) }));
    expect(await parked(lastOffset - 1)).toEqual([[lastOffset, 'Error: not yet', 2]]);
    isFixed = true;
    await world.append(0, encodeReplay({ view: 'counts', offset: null }));
    expect(await parked(0)).toEqual([]);
    expect(await world.get(host, 'a')).toBe(1);
  });

  test('that halts fails reads beyond its offset with view-halted, and still serves stale reads', async () => {
    @View<Count>({ topic: 'events', name: 'counts', version: 1, onError: 'halt' })
    class Halting extends Counts {}
    const world = new World();
    const host = world.host([Halting]);
    await world.append(0, event('a', 'x'));
    expect(await world.get(host, 'a')).toEqual({ count: 1, last: 'x' });
    const waiting = errorOf(
      host.reader.get({
        view: 'counts',
        partition: 0,
        key: Buffer.from('a'),
        at: { offset: asOffset(100), time: null },
        timeoutMs: 60_000,
      }),
    );
    const { lastOffset } = await world.append(0, event('a', 'y', 'bad'), event('a', 'z'));
    expect(await world.time.until(waiting)).toMatchObject({ code: 'view-halted', details: { offset: lastOffset - 1 } });
    expect(await errorOf(world.get(host, 'a'))).toMatchObject({ code: 'view-halted' });
    expect(await world.get(host, 'a', false)).toEqual({ count: 1, last: 'x' });
    expect(await world.described(host)).toMatchObject({
      state: 'halted',
      halted: [
        {
          partition: 0,
          offset: lastOffset - 1,
          reason: expect.stringContaining(
            `version 1: ${confidential(['events'], 'Error: not this one, for key "a"')}, at `,
          ),
        },
      ],
    });
  });
});

describe('a new version of a projection', () => {
  /** Returns a world with some events in the log and a snapshot of version 1. */
  const withSnapshot = async (): Promise<World> => {
    const world = new World();
    const host = world.host([Counts]);
    for (let n = 0; n < 20; n++) await world.append(0, event('a', `${n}`));
    expect(await world.get(host, 'a')).toEqual({ count: 20, last: '19' });
    await world.append(1, event('c', 'y'));
    await world.time.advance(100);
    await world.time.until(host.finish(1000));
    host.close();
    return world;
  };
  /** Holds back tails from the start of the log until the returned function is called. */
  const holdTails = (world: World): (() => void) => {
    const held: (() => void)[] = [];
    let open = false;
    const { tail } = world.log;
    world.log.tail = (target, from, options) => {
      const source = tail.call(world.log, target, from, options);
      if (from > 1 || open) return source;
      const opened = new Subject<void>();
      held.push(() => opened.next());
      return opened.pipe(switchMap(() => source));
    };
    return () => {
      open = true;
      for (const start of held.splice(0)) start();
    };
  };

  test('is built while the old one serves, and replaces it when it has caught up', async () => {
    const world = await withSnapshot();
    const release = holdTails(world);
    const host = world.host([Counts, CountsByTen]);
    const swaps: [string, number][] = [];
    host.events.subscribe((event) => event.type === 'version-served' && swaps.push([event.view, event.version]));
    await world.time.advance(3000);
    await world.append(0, event('a', 'new'));
    expect(await world.get(host, 'a')).toEqual({ count: 21, last: 'new' });
    expect(await world.described(host)).toMatchObject({
      version: 1,
      state: 'live',
      building: { version: 2, percent: 0 },
    });
    expect((await world.described(host)).building!.target).toBeGreaterThan(20);
    const ends: TidelineError[] = [];
    host.reader
      .watch({ view: 'counts', partition: 0, prefix: Buffer.alloc(0) })
      .subscribe({ error: (error: TidelineError) => ends.push(error) });
    // A read that waits on the old version gets its answer from the new one.
    const waiting = host.reader.get({
      view: 'counts',
      partition: 0,
      key: Buffer.from('a'),
      at: { offset: asOffset(26), time: null },
      timeoutMs: 60_000,
    });
    release();
    await world.time.advance(1000);
    expect(swaps).toEqual([['counts', 2]]);
    expect(ends).toMatchObject([{ code: 'not-ready' }]);
    expect(await world.described(host)).toMatchObject({ version: 2, state: 'live', building: null });
    expect(await world.get(host, 'a')).toEqual({ count: 210, last: 'new' });
    await world.append(0, ...Array.from({ length: 9 }, () => event('b', 'x')));
    expect(JSON.parse((await world.time.until(waiting)).entry!.value.toString())).toEqual({ count: 210, last: 'new' });
    await expect(world.get(host, 'a', true, 'counts@1')).rejects.toMatchObject({ code: 'unknown-view' });
  });

  /** Views of which there are snapshots. */
  const snapshotsOf = async (world: World): Promise<string[]> => {
    const [cluster] = world.fileSystem.readdirSync('/snapshots');
    const folders = world.fileSystem.readdirSync(`/snapshots/${cluster}`);
    const filed = folders.flatMap((folder) =>
      world.fileSystem.readdirSync(`/snapshots/${cluster}/${folder}`).map(() => `${folder.replace(/-\d+$/, '')} file`),
    );
    return [...new Set(filed)].toSorted();
  };

  test.each([
    ['was served until then', [Counts, CountsByTen]],
    ['had no code any more', [CountsByTen]],
  ])('leaves no snapshots of an old version that %s, once it serves and has one itself', async (_which, views) => {
    const world = await withSnapshot();
    const release = holdTails(world);
    const host = world.host(views);
    await world.time.advance(3000);
    const before = await snapshotsOf(world);
    expect(before).toEqual(expect.arrayContaining(['counts@1 file']));
    expect(before.join()).not.toContain('counts@2');
    release();
    await world.time.advance(1000);
    expect(await world.described(host)).toMatchObject({ version: 2, state: 'live' });
    const after = await snapshotsOf(world);
    expect(after).toEqual(expect.arrayContaining(['counts@2 file']));
    expect(after.join()).not.toContain('counts@1');
    expect(world.reports).toEqual([]);
  });

  test('is live as soon as it has answered a linearizable read, and then serves while its successor is built', async () => {
    const world = new World([{ name: 'events', partitions: 1 }]);
    const host = world.host([Counts]);
    await world.append(0, event('a', 'x'));
    expect(await world.get(host, 'a')).toEqual({ count: 1, last: 'x' });
    expect(await world.described(host)).toMatchObject({ state: 'live', building: null });
    holdTails(world);
    host.changeProjections([new ProjectionDefinition(CountsByTen)]);
    expect(await world.get(host, 'a')).toEqual({ count: 1, last: 'x' });
  });

  test('replaces a class under the version that is assigned to it, and can go back to the one that serves', async () => {
    const world = new World();
    const definitionOf = (type: new () => object, version: number) =>
      new ProjectionDefinition(type, { declared: 1, version, before: 0, start: 'log', migratedAt: 0 });
    const host = world.host([]);
    host.changeProjections([definitionOf(Counts, 1)]);
    await world.append(0, event('a', 'x'));
    expect(await world.get(host, 'a')).toEqual({ count: 1, last: 'x' });
    await world.time.advance(1000);
    const release = holdTails(world);
    host.changeProjections([definitionOf(Counts, 2), definitionOf(Leases, 2)]);
    await world.time.advance(1000);
    expect(await world.get(host, 'a')).toEqual({ count: 1, last: 'x' });
    expect(await world.described(host)).toMatchObject({ version: 1, state: 'live', building: { version: 2 } });
    // The change is taken back, and another one follows.
    host.changeProjections([definitionOf(Counts, 1)]);
    expect(await world.described(host)).toMatchObject({ state: 'live', building: null });
    host.changeProjections([definitionOf(CountsByTen, 3)]);
    release();
    await world.time.advance(1000);
    expect(await world.get(host, 'a')).toEqual({ count: 10, last: 'x' });
    expect(await snapshotsOf(world)).toEqual(['counts@3 file']);
    expect(() => host.changeProjections([definitionOf(Counts, 4), definitionOf(Counts, 4)])).toThrow('two classes');
    expect(await world.get(host, 'a')).toEqual({ count: 10, last: 'x' });
    host.changeProjections([]);
    expect(await errorOf(world.get(host, 'a'))).toMatchObject({ code: 'unknown-view' });
  });

  test('without the old class rejects stale reads until it has caught up, then serves all reads', async () => {
    const world = await withSnapshot();
    const release = holdTails(world);
    const host = world.host([CountsByTen]);
    await world.time.advance(3000);
    await world.append(0, event('a', 'new'));
    expect(await errorOf(world.get(host, 'a', false))).toMatchObject({ code: 'not-ready' });
    expect(await world.described(host)).toMatchObject({ version: 2, state: 'building', building: { version: 2 } });
    release();
    expect(await world.get(host, 'a')).toEqual({ count: 210, last: 'new' });
    await world.time.advance(1000);
    expect(await world.get(host, 'a', false)).toEqual({ count: 210, last: 'new' });
    expect(await world.described(host)).toMatchObject({ version: 2, state: 'live' });
  });

  test('finds expired states that are not archived yet', async () => {
    const world = new World();
    const write = world.archive.write.bind(world.archive);
    world.archive.write = () => Promise.reject(new TidelineError('not-ready', 'the archive is down'));
    const first = world.host([Leases]);
    await world.append(0, event('a', 'x'));
    expect(await world.getOrRemoved(first, 'a')).toEqual({ state: { count: 1, last: 'x' }, archived: null });
    await world.time.advance(2000);
    expect(await world.getOrRemoved(first, 'a')).toEqual({ state: { count: 1, last: 'x' }, archived: false });
    await world.time.until(first.finish(1000));
    first.close();
    const release = holdTails(world);
    const second = world.host([LaterLeases]);
    await world.time.advance(3000);
    release();
    await world.time.advance(1000);
    expect(await world.getOrRemoved(second, 'a')).toEqual({ state: { count: 1, last: 'x' }, archived: false });
    world.archive.write = write;
    await world.time.advance(31_000);
    expect(await world.getOrRemoved(second, 'a')).toEqual({ state: { count: 1, last: 'x' }, archived: true });
  });

  test('with no old snapshot answers a linearizable read from the replayed log', async () => {
    const world = new World();
    await world.append(0, event('a', '1'));
    const release = holdTails(world);
    const host = world.host([CountsByTen]);
    await world.time.advance(500);
    const read = world.get(host, 'a');
    release();
    expect(await read).toEqual({ count: 10, last: '1' });
  });
});

test('a slow projection delays no other view, and buffers a bounded amount of the log', async () => {
  const world = new World([{ name: 'events' }, { name: 'others' }]);
  let spentMs = 0;
  @View({ topic: 'events', name: 'slow', version: 1 })
  class Slow {
    @Apply()
    any(): number {
      spentMs += 20; // longer than a turn may take
      return 1;
    }
  }
  @View({ topic: 'events', name: 'quick', version: 1 })
  class Quick {
    @Apply()
    any(state: number | null): number {
      return (state ?? 0) + 1;
    }
  }
  let unreleased = 0;
  let unreleasedMax = 0;
  let tails = 0;
  const { tail } = world.log;
  world.log.tail = (target, from, options) => {
    const source = tail.call(world.log, target, from, options);
    // The tails of topic events: of its map view, then of the projections in their order.
    if (target.topic !== 'events' || ++tails !== 2) return source;
    return source.pipe(
      map((chunk) => {
        unreleased += chunk.batches.length;
        unreleasedMax = Math.max(unreleasedMax, unreleased);
        const release = (): void => {
          unreleased -= chunk.batches.length;
          chunk.release();
        };
        return { ...chunk, release };
      }),
    );
  };
  const clock: Clock = { wallMs: () => world.time.wallMs(), monotonicMs: () => world.time.monotonicMs() + spentMs };
  const records = Array.from({ length: 64 }, (_, n) => event(`k${n}`, 'v'.repeat(16 * 1024)));
  for (let n = 0; n < 24; n++) await world.append(0, ...records);
  /** Deferred tasks run one turn at a time, as in an event loop. */
  let deferred: (() => void)[] = [];
  const scheduler: Scheduler = {
    defer: (task) => void deferred.push(task),
    after: (delayMs, task) => world.time.after(delayMs, task),
  };
  const host = world.host([Slow, Quick], clock, scheduler);
  const offsetOf = (view: string): number =>
    host.hosted.partitionStats().find((stats) => stats.view === view)?.offset ?? 0;
  const { offset: end } = await world.time.until(world.log.barrier({ topic: 'events', partition: 0 }));
  for (let turn = 0; turn < 400 && (offsetOf('quick@1') < end || offsetOf('events') < end); turn++) {
    const turnTasks = deferred;
    deferred = [];
    for (const task of turnTasks) task();
    // Released chunks are replaced.
    await world.time.advance(0);
  }
  expect([offsetOf('quick@1') >= end, offsetOf('events') >= end]).toEqual([true, true]);
  expect(offsetOf('slow@1')).toBeLessThan(end);
  expect(unreleased).toBeGreaterThan(0);
  expect(unreleasedMax).toBeLessThanOrEqual(2 * LOG_CREDIT_BYTES + 2 * 1024 * 1024);
});

test("a watch reads entries only as its reader consumes them, and shows each key's latest state", async () => {
  const world = new World();
  const host = world.host([Counts]);
  const keys = Array.from({ length: 3000 }, (_, n) => `k${String(n).padStart(4, '0')}`);
  await world.append(0, ...keys.map((key) => event(key, 'x')));
  await world.get(host, 'k0000');
  const seen = new Map<string, number>();
  const types: string[] = [];
  const regressedKeys: string[] = [];
  const waiting: (() => void)[] = [];
  const take = ({ events, release }: { events: readonly WatchEvent[]; release(): void }): void => {
    for (const one of events) {
      types.push(one.type);
      if (one.type === 'live') continue;
      const key = String(one.type === 'put' ? one.entry.key : one.key);
      if (one.type === 'put') {
        const { count } = JSON.parse(one.entry.value.toString()) as Count;
        if (count <= (seen.get(key) ?? 0)) regressedKeys.push(key);
        seen.set(key, count);
      } else seen.delete(key);
    }
    waiting.push(release);
  };
  const watching = host.reader.watch({ view: 'counts', partition: 0, prefix: Buffer.from('k') }).subscribe(take);
  await world.time.advance(10);
  const deliveredCount = types.length;
  expect(deliveredCount).toBeLessThan(1500);
  // Some of these keys were sent already, and some are still to come.
  await world.append(0, event('k0000', 'y'), event('k2999', 'y'), event('k2999', 'z'), event('a', 'x'));
  await world.time.advance(10);
  expect(types.length).toBe(deliveredCount);
  while (waiting.length > 0) {
    for (const release of waiting.splice(0)) release();
    await world.time.advance(10);
  }
  expect(types.filter((type) => type === 'live')).toHaveLength(1);
  expect(seen.size).toBe(3000);
  expect(regressedKeys).toEqual([]);
  expect([seen.get('k0000'), seen.get('k2999')]).toEqual([2, 3]);
  expect(types.length).toBe(3000 + 1 + 1);
  watching.unsubscribe();
});

test('a migrated version takes over only when it has its indexes', async () => {
  const world = new World([{ name: 'events' }]);
  const { time } = world;
  await world.append(0, ...Array.from({ length: 1000 }, (_, n) => event(`k${n}`, 'x')));
  const migrate = { from: Counts, state: (state: Count) => state };
  @View<Count, Count>({ topic: 'events', name: 'counts', version: 2, by: [['last']], migrate })
  class Indexed {
    @Apply()
    any(state: Count): Count {
      return state;
    }
  }
  // Each look at the clock takes time, and each turn comes late, so the indexes take seconds.
  let workMs = 0;
  const clock = { wallMs: () => time.wallMs(), monotonicMs: () => time.monotonicMs() + (workMs += 0.1) };
  const scheduler = { after: time.after.bind(time), defer: (task: () => void) => void time.after(50, task) };
  const host = world.host([Indexed], clock, scheduler);
  const isIndexed = new Promise((resolve) => {
    host.events.subscribe(({ type }) => type === 'version-served' && resolve(host.hosted.indexing.length === 0));
  });
  expect(await time.until(isIndexed)).toBe(true);
});
