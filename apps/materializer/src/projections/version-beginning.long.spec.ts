import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { LEVEL_OF, TidelineError, asOffset } from '#kernel';
import {
  Apply,
  PARKED_EVENTS_MAX,
  encodeDiscard,
  View,
  count,
  definitionOf,
  events,
  expiring,
  sum,
  table,
  viewDefinitionOf,
  withVersions,
  type ViewDeclaration,
  type ViewEvent,
  type ViewOptions,
  type ViewType,
} from '#views';
import { batchIsStart, decodeRecords, type RecordInput } from '#wire';
import { switchMap } from 'rxjs';
import { after } from '../partition/scheduled.js';
import {
  VIEW,
  diskOf,
  put,
  startHosts,
  type Host,
  type Name,
  type World as Hosts,
} from '../testing/hosts-with-archives.js';
import { Counts, CountsByTen, World, errorOf, event } from '../testing/projection-world.js';
import { ViewHost } from '../view-host.js';
import { canBeginElsewhere } from './other-partitions.js';
import { StartRecords } from '../partition/starting/start-records.js';

const cleanups: (() => Promise<void> | void)[] = [];
afterEach(async () => {
  for (const close of cleanups.splice(0).toReversed()) await close();
});

/** Returns a version of a view that adds up the values of each key, times `factor`. */
const totals = (version: number, options: Partial<ViewOptions<number, number>> = {}, factor = 1): ViewType => {
  @View<number, number>({ topic: VIEW, name: 'totals', version, ...options })
  class Totals {
    @Apply()
    add(total: number | null, { bytes, ttlMs }: ViewEvent) {
      const amount = Number(String(bytes));
      if (Number.isNaN(amount)) throw new RangeError('no amount');
      return expiring((total ?? 0) + amount * factor, ttlMs);
    }
  }
  return Totals;
};
const inCents = (state: (old: number, key: string) => number | null = (old) => old * 100): ViewType =>
  totals(2, { migrate: { from: totals(1), state } }, 100);

const NAMES: readonly Name[] = ['one', 'two', 'three'];

/** Three hosts of one partition, which have counted 1 and 2 under the key a. The log is trimmed, and then has a 4. */
const trimmedUnder = async (...projections: ViewDeclaration[]) => {
  const world = await startHosts(cleanups);
  const { time, log } = world;
  const hosts = {} as Record<Name, Host>;
  const restart = async (name: Name, ...views: ViewDeclaration[]): Promise<void> => {
    await hosts[name]?.crash();
    hosts[name] = await world.host(name, { projections: views, settleMs: 5000 });
  };
  const snapshotAll = async (): Promise<void> => {
    await time.advance(100);
    for (const { views } of Object.values(hosts))
      for (const view of views.hosted.keys()) await time.until(views.upkeep.createSnapshots({ view, partition: null }));
  };
  for (const name of NAMES) await restart(name, ...projections);
  await world.append(put('a', '1'));
  const end = await world.append(put('a', '2'));
  await snapshotAll();
  await world.trim(end + 1);
  await time.advance(1000);
  await world.append(put('a', '4'));
  const target = { topic: VIEW, partition: 0 };
  const read = async (name: Name, key = 'a', view = 'totals'): Promise<unknown> => {
    const at = await time.until(log.barrier(target));
    const request = { view, partition: 0, key: Buffer.from(key), at, timeoutMs: 5000 };
    const { entry } = await time.until(hosts[name].views.reader.get(request));
    return entry && JSON.parse(entry.value.toString());
  };
  return {
    ...world,
    hosts,
    restart,
    snapshotAll,
    read,
    readAll: async () => [await read('one'), await read('two'), await read('three')],
    described: async (name: Name, view = 'totals') =>
      (await hosts[name].views.reader.projections()).find((each) => each.view === view)!,
    digests: () => new Set(NAMES.map((name) => hosts[name].views.hosted.named('totals').partitions[0]!.view.digest)),
    records: (id: string) => new StartRecords({ log, bookmarks: log }, target, id),
    trimAll: () => world.trim(log.cluster.log(VIEW, 0).lastOffset + 1),
    heldOn: async (name: Name) => {
      const part = { topicId: log.topics[0].id, view: 'totals', partition: 0 };
      const held = await time.until(hosts[name].views.held.here(part));
      return held.filter(({ hasSnapshots }) => hasSnapshots).map(({ id }) => id);
    },
  };
};

describe('a new view on a trimmed topic', () => {
  test('is built from the retained log, says from when, and shows no reader its start record', async () => {
    const world = await trimmedUnder();
    const { batches } = world.log.cluster.log(VIEW, 0);
    const [{ logTime }] = decodeRecords(batches[0]);
    await world.restart('one', totals(1));
    expect(await world.read('one')).toBe(4);
    expect(await world.described('one')).toMatchObject({ state: 'live', eventsSince: logTime });
    expect(batches.filter((batch) => batchIsStart(batch)).map((batch) => decodeRecords(batch))).toEqual([[]]);
  });

  test('is the same on a host that begins when more is trimmed, or that has lost its data', async () => {
    const world = await trimmedUnder();
    await world.restart('one', totals(1));
    await world.append(put('a', '8'));
    await world.restart('two', totals(1));
    await world.snapshotAll();
    await world.trimAll();
    await world.restart('three', totals(1));
    await world.snapshotAll();
    world.disks.one = diskOf(world.time);
    await world.restart('one', totals(1));
    expect([await world.readAll(), world.digests().size]).toEqual([[12, 12, 12], 1]);
    expect((await world.described('one')).eventsSince).toBe((await world.described('two')).eventsSince);
  });

  test('begins again if the log was trimmed beyond its start before any host had read it', async () => {
    const world = await trimmedUnder();
    const record = { stage: 'named', firstOffset: asOffset(2), partitions: 1, migrates: false } as const;
    await world.time.until(world.records('totals@1').append(null, record));
    await world.restart('one', totals(1));
    expect(await world.read('one')).toBe(4);
  });

  test('is built anew by a host that has begun elsewhere than the start record says', async () => {
    const world = await trimmedUnder(totals(1));
    const firstOffset = asOffset((await world.append(put('a', '8'))) + 1);
    const records = world.records('totals@1');
    const last = await world.time.until(records.last());
    await world.time.until(records.append(last, { stage: 'named', firstOffset, partitions: 1, migrates: false }));
    await world.append(put('a', '16'));
    await world.time.advance(5000);
    expect([await world.readAll(), world.digests().size]).toEqual([[16, 16, 16], 1]);
  });

  test('waits while most hosts cannot say whether they have its earlier events', async () => {
    const world = await trimmedUnder(totals(1));
    await world.hosts.two.crash();
    await world.hosts.three.crash();
    world.disks.one = diskOf(world.time);
    await world.restart('one', totals(1));
    expect((await errorOf(world.read('one'))).message).toContain('1 of 3 answer');
    await world.restart('two', totals(1));
    expect(await world.read('one')).toBe(7);
  });

  test('does not begin again in silence when all its snapshots are lost', async () => {
    const world = await trimmedUnder(totals(1));
    await world.time.advance(31_000);
    for (const name of NAMES) await world.hosts[name].crash();
    for (const name of NAMES) world.disks[name] = diskOf(world.time);
    for (const name of NAMES) await world.restart(name, totals(1));
    expect((await errorOf(world.read('one'))).message).toMatch(
      /cannot be built.*a higher version with from: 'retained'/,
    );
  });

  test("has only later events with from: 'latest', also on a host that begins later", async () => {
    const world = await trimmedUnder();
    await world.restart('one', totals(1, { from: 'latest' }));
    await world.append(put('a', '8'));
    for (const name of ['two', 'three'] as const) await world.restart(name, totals(1, { from: 'latest' }));
    expect([await world.readAll(), world.digests().size]).toEqual([[8, 8, 8], 1]);
  });

  test('waits for the level of start records, and a whole log needs none', async () => {
    const world = new World([{ name: 'events' }]);
    const { batches } = world.log.cluster.log('events', 0);
    const { lastOffset } = await world.append(0, event('a', 'x'));
    const whole = world.host([Counts]);
    await world.time.advance(40_000);
    expect([await world.get(whole, 'a'), batches.some((batch) => batchIsStart(batch))]).toMatchObject([
      { count: 1 },
      false,
    ]);
    const { offset } = (await world.time.until(whole.upkeep.createSnapshots({ view: 'events', partition: 0 })))[0];
    whole.close();
    world.log.cluster.log('events', 0).trimBefore(asOffset(Math.max(offset, lastOffset) + 1));
    await world.append(0, event('a', 'y'));
    world.level = LEVEL_OF.startRecords - 1;
    const host = world.host([CountsByTen]);
    await world.time.advance(5000);
    expect(batches.some((batch) => batchIsStart(batch))).toBe(false);
    expect((await errorOf(world.get(host, 'a'))).message).toContain('not all nodes of the cluster know');
  });
});

describe('a new version on a trimmed topic', () => {
  const WAYS_ON = /version 2 would forget what version 1 has counted.*retention.*migrate.*from: 'retained'/;

  test('is rejected while its predecessor serves, and does not hold the log', async () => {
    const world = await trimmedUnder(totals(1));
    await world.restart('one', totals(1), totals(2, {}, 100));
    const { views } = world.hosts.one;
    expect(await world.read('one')).toBe(7);
    expect(await world.described('one')).toMatchObject({ state: 'rejected', version: 1, building: null });
    expect(views.hosted.problems).toEqual([
      { code: 'view-rejected', view: 'totals', detail: expect.stringMatching(WAYS_ON) },
    ]);
    expect(views.viewCopies().map(({ name }) => name)).toEqual([VIEW, 'totals@1']);
    expect(views.hosted.lagRecords).toBe(0);
  });

  test('refuses reads at once if its predecessor is not registered, and keeps the way back', async () => {
    const world = await trimmedUnder(totals(1));
    for (const name of NAMES) await world.restart(name, totals(2, {}, 100));
    const { views } = world.hosts.one;
    expect(await errorOf(world.read('one'))).toMatchObject({
      message: expect.stringMatching(WAYS_ON),
      details: { lasting: true },
    });
    expect(views.hosted.problems.map(({ code }) => code)).toEqual(['view-rejected']);
    // The node reports its copies every second, which must not depend on the disk.
    const listing = jest.spyOn(world.disks.one.fileSystem, 'readdirSync').mockImplementation(() => {
      throw Object.assign(new Error('EIO'), { code: 'EIO' });
    });
    expect(views.viewCopies().slice(1)).toMatchObject([
      { name: 'totals@2', copies: [{ state: 'building', offset: 0 }] },
      { name: 'totals@1', copies: [{ state: 'halted' }] },
    ]);
    listing.mockRestore();
    expect(views.hosted.lagRecords).toBe(0);
    await world.restart('one', totals(1));
    expect(await world.read('one')).toBe(7);
  });

  test('is rejected also by a host that never had its predecessor', async () => {
    const world = await trimmedUnder(totals(1));
    world.disks.one = diskOf(world.time);
    await world.restart('one', totals(2));
    expect((await world.described('one')).rejection).toMatch(WAYS_ON);
  });

  test("counts the retained events with from: 'retained', and its predecessor's snapshots go", async () => {
    const world = await trimmedUnder(totals(1));
    for (const name of NAMES) await world.restart(name, totals(1), totals(2, { from: 'retained' }, 100));
    expect([await world.readAll(), await world.heldOn('one')]).toEqual([[400, 400, 400], ['totals@2']]);
    await world.restart('one', totals(1), totals(2, { from: 'retained' }, 100));
    expect([await world.read('one'), world.hosts.one.views.hosted.problems]).toEqual([400, []]);
  });

  test('needs no option if the log has all that its predecessor has counted', async () => {
    const world = await trimmedUnder();
    await world.restart('one', totals(1));
    await world.restart('one', totals(1), totals(2, {}, 100));
    expect(await world.read('one')).toBe(400);
  });

  test('of an aggregate of events is rejected, and the earlier rows are served', async () => {
    const amounts = events<Buffer>(VIEW).map((bytes) => Number(String(bytes)));
    const first = amounts.aggregate({ total: sum((n) => n) }).view({ name: 'all', version: 1 });
    const second = (from?: 'retained') =>
      amounts
        .aggregate({ total: sum((n) => n), calls: count() })
        .view({ name: 'all', version: 2, ...(from && { from }) });
    const world = await trimmedUnder(first);
    await world.restart('one', first, second());
    expect(await world.read('one', 'all', 'all')).toEqual({ total: 7 });
    expect(await world.described('one', 'all')).toMatchObject({
      state: 'rejected',
      version: 1,
      rejection: expect.stringMatching(WAYS_ON),
    });
    await world.restart('one', second());
    expect((await errorOf(world.read('one', 'all', 'all'))).message).toMatch(WAYS_ON);
    await world.restart('one', first, second('retained'));
    expect(await world.read('one', 'all', 'all')).toEqual({ total: 4, calls: 1 });
  });

  test('of --watch is built from the retained log at each edit', async () => {
    const world = await trimmedUnder(totals(1));
    for (const [version, factor] of [
      [2, 10],
      [3, 100],
      [4, 10],
    ]) {
      const assigned = { declared: 1, version, before: version - 1, start: 'retained', migratedAt: 0 } as const;
      world.hosts.one.views.changeProjections(
        withVersions([viewDefinitionOf(totals(1, {}, factor))], { totals: assigned }),
      );
      await world.time.advance(40_000);
      expect(await world.read('one')).toBe(4 * factor);
    }
    expect((await world.described('one')).eventsSince).toBeDefined();
  });
});

describe('migrate', () => {
  test('carries states, expiries and dead letters over, while the hosts change one by one', async () => {
    const world = await trimmedUnder(totals(1));
    await world.append(put('short', '5', 60_000), put('gone', '6', 1), put('dropped', '7'), put('a', 'many'));
    const second = inCents((old, key) => (key === 'dropped' ? null : old * 100));
    const expiryOfShort = () => {
      const { projection } = world.hosts.one.views.hosted.named('totals').partitions[0]!;
      return projection!.table.get(Buffer.from('short'), projection!.logTime)!.expiresAt;
    };
    await world.time.advance(100);
    const expiresAt = expiryOfShort();
    for (const name of NAMES) {
      await world.restart(name, second);
      // The hosts of the old code pass the start record, and keep no snapshot from before it.
      for (const _ of [1, 2]) {
        await world.append(put('a', '1'));
        await world.snapshotAll();
      }
    }
    expect([await world.readAll(), world.digests().size]).toEqual([[1300, 1300, 1300], 1]);
    expect([
      await world.read('two', 'short'),
      await world.read('two', 'gone'),
      await world.read('two', 'dropped'),
    ]).toEqual([500, null, null]);
    expect(expiryOfShort()).toBe(expiresAt);
    const described = await world.described('three');
    expect([described.version, described.deadLetters, described.eventsSince]).toEqual([2, 1, undefined]);
    await world.trimAll();
    await world.restart('one', totals(2, {}, 100));
    await world.restart('two', second);
    expect([await world.readAll(), await world.heldOn('two')]).toEqual([[1300, 1300, 1300], ['totals@2']]);
  });

  test.each([0, 1, 2, 3, 5, 8, 13, 25, 50, 110, 220])(
    'goes on after a crash %i ms after the start',
    async (settleMs) => {
      const world = await trimmedUnder(totals(1));
      await world.hosts.one.crash();
      await (await world.host('one', { projections: [inCents()], settleMs })).crash();
      for (const name of NAMES) {
        await world.append(put('a', '1'));
        await world.snapshotAll().catch(() => undefined);
        await world.restart(name, inCents());
      }
      expect([await world.readAll(), world.digests().size]).toEqual([[1000, 1000, 1000], 1]);
    },
  );

  test('begins again if the only host that has migrated is away, and that host follows when it returns', async () => {
    const world = await trimmedUnder(totals(1));
    await world.restart('one', inCents());
    await world.hosts.one.crash();
    for (const _ of [1, 2]) {
      await world.append(put('a', '1'));
      await world.snapshotAll();
    }
    await world.time.advance(100);
    for (const name of ['two', 'three', 'one'] as const) await world.restart(name, inCents());
    expect([await world.readAll(), world.digests().size]).toEqual([[900, 900, 900], 1]);
  });

  test('may be removed from the code: without snapshots, as after a restore, a whole log is then read again', async () => {
    const world = await startHosts(cleanups);
    await world.append(put('a', '1'));
    const first: Host[] = [];
    for (const name of NAMES) first.push(await world.host(name, { projections: [inCents()] }));
    await world.time.advance(5000);
    expect((await first[0].views.reader.projections())[0].version).toBe(2);
    for (const host of first) await host.crash();
    const hosts: Host[] = [];
    for (const name of NAMES) {
      world.disks[name] = diskOf(world.time);
      hosts.push(await world.host(name, { projections: [totals(2, {}, 100)], settleMs: 5000 }));
    }
    const totalOf = ({ views }: Host): string => {
      const { projection } = views.hosted.named('totals').partitions[0]!;
      return String(projection!.table.get(Buffer.from('a'), projection!.logTime)?.value);
    };
    expect(hosts.map(totalOf)).toEqual(['100', '100', '100']);
  });

  test('is rejected if a state throws, and corrected code then migrates', async () => {
    const world = await trimmedUnder(totals(1));
    await world.restart(
      'one',
      inCents(() => {
        throw new TypeError('no cents');
      }),
    );
    expect(await world.read('one')).toBe(7);
    expect(await world.described('one')).toMatchObject({
      state: 'rejected',
      version: 1,
      rejection: expect.stringContaining('key "a": TypeError: no cents'),
    });
    for (const _ of [1, 2]) {
      await world.append(put('a', '1'));
      await world.snapshotAll();
    }
    await world.trimAll();
    await world.restart('one', inCents());
    expect([await world.read('one'), (await world.described('one')).state]).toEqual([900, 'live']);
  });

  test('waits with the reason while full disks refuse its start record, and the earlier version serves', async () => {
    const world = await trimmedUnder(totals(1));
    const { log, time } = world;
    const append = log.append.bind(log);
    log.append = () => Promise.reject(new TidelineError('storage-full', 'the disks are full'));
    await world.restart('one', inCents());
    expect([await world.read('one'), world.hosts.one.views.hosted.problems]).toEqual([
      7,
      [{ code: 'view-unbuildable', view: 'totals', detail: expect.stringMatching(/totals@2.*the disks are full/) }],
    ]);
    log.append = append;
    await time.advance(5000);
    expect([await world.read('one'), world.hosts.one.views.hosted.problems]).toEqual([700, []]);
  });

  test('that has failed leaves a rejection when it is removed from the code', async () => {
    const world = await trimmedUnder(totals(1));
    await world.restart(
      'one',
      inCents(() => {
        throw new TypeError('no cents');
      }),
    );
    await world.restart('one', totals(1), totals(2, {}, 100));
    expect([await world.read('one'), await world.described('one')]).toMatchObject([
      7,
      { state: 'rejected', building: null, rejection: expect.stringContaining('version 2 would forget') },
    ]);
  });

  test.each([5000, 40_000])('has the earlier code refused %i ms later, with the way back to service', async (ms) => {
    const world = await trimmedUnder(totals(1));
    await world.time.advance(ms);
    for (const name of NAMES) await world.restart(name, inCents());
    await world.restart('one', totals(1));
    const { message } = await errorOf(world.read('one'));
    expect(message).toContain('Deploying version 2 again restores service');
    expect(message).not.toContain('retained');
    await world.restart('one', inCents());
    expect(await world.read('one')).toBe(700);
  });

  const discardOf = (version: number) => encodeDiscard({ topic: VIEW, view: 'totals', version, offset: null });

  test("obeys the earlier version's discards for the dead letters that it has carried over, and only for those", async () => {
    const world = await trimmedUnder(totals(1));
    await world.append(put('a', 'before'));
    await world.restart('one', inCents());
    const deadLetters = async (...records: RecordInput[]): Promise<number[]> => {
      await world.append(...records);
      await world.time.advance(1000);
      return [(await world.described('one')).deadLetters, (await world.described('two')).deadLetters];
    };
    expect(await deadLetters(put('a', 'after'))).toEqual([2, 2]);
    expect(await deadLetters(discardOf(1))).toEqual([1, 0]);
    expect(await deadLetters(discardOf(2))).toEqual([0, 0]);
  });

  test('is rejected while the earlier version has halted with a full list, and passes that halt after a discard', async () => {
    const world = await trimmedUnder(totals(1));
    await world.append(...Array.from({ length: PARKED_EVENTS_MAX + 1 }, () => put('a', 'many')), put('a', '8'));
    await world.restart('one', inCents());
    expect((await world.described('one')).rejection).toMatch(/cannot migrate, because .* view discard totals --all/);
    await world.hosts.one.crash();
    await world.append(discardOf(1));
    // The replay meets the halt long before its own search finds the discard.
    const { log, time } = world;
    const tail = log.tail.bind(log);
    log.tail = (...request) => after(time, 200).pipe(switchMap(() => tail(...request)));
    await world.restart('one', inCents());
    expect([await world.read('one'), await world.described('one')]).toMatchObject([1500, { deadLetters: 0 }]);
  });

  test.each([
    [{ migrate: { from: Counts, state: () => 0 } }, 'a lower version of the same view'],
    [{ migrate: { from: totals(2), state: () => 0 } }, 'a lower version of the same view'],
    [{ migrate: { from: totals(1) } }, 'migrate is { from'],
    [{ migrate: { from: totals(1), state: () => 0 }, from: 'retained' }, 'either from or migrate'],
    [{ from: 'earliest' }, "from is 'retained' or 'latest'"],
  ])('refuses wrong options (%#)', (options, message) => {
    expect(() => viewDefinitionOf(totals(2, options as never))).toThrow(message);
  });

  test('is refused for an aggregate of events', () => {
    const options = { name: 'all', version: 2, migrate: {} };
    expect(() => events(VIEW).aggregate({ calls: count() }).view(options)).toThrow('migrate is for projections');
  });
});

test('changed code that is registered without a key is a problem until the next start, and is logged at each', async () => {
  const world = await trimmedUnder(totals(1));
  const changed = totals(1, { ttlMs: 1_000_000 });
  const codes = () => world.hosts.one.views.hosted.problems.map(({ code }) => code);
  await world.restart('one', totals(1));
  expect(codes()).toEqual([]);
  await world.restart('one', changed);
  expect([codes(), await world.read('one')]).toEqual([['view-code-changed'], 7]);
  await world.snapshotAll();
  await world.restart('one', changed);
  expect([codes(), world.hosts.one.views.hosted.named('totals').partitions[0]!.codeChange]).toMatchObject([
    [],
    { isReported: false },
  ]);
});

test.each<[string, ViewType, ViewType]>([
  ['migrate', totals(2, { from: 'retained' }, 100), inCents()],
  ["from: 'latest'", totals(2, { from: 'retained' }, 100), totals(2, { from: 'latest' }, 100)],
  ["from: 'retained'", inCents(), totals(2, { from: 'retained' }, 100)],
])('%s is reported if it is added to a version that has begun, and its removal is not', async (option, first, late) => {
  const world = await trimmedUnder(totals(1));
  const problemsWith = async (type: ViewType): Promise<unknown> => {
    await world.restart('one', type);
    await world.append(put('a', '1'));
    await world.snapshotAll();
    return world.hosts.one.views.hosted.problems;
  };
  expect(await problemsWith(first)).toEqual([]);
  expect(await problemsWith(late)).toMatchObject([
    { code: 'view-code-changed', detail: expect.stringContaining(`got ${option} after version 2 had begun`) },
  ]);
  expect(await problemsWith(late)).toEqual([]);
  expect(await problemsWith(totals(2, {}, 100))).toEqual([]);
});

test('a host gives up the earlier version only when the partitions of other hosts can begin the new one', async () => {
  const { log, time } = new World();
  const { id: topicId } = await time.until(log.topic('events'));
  const host = { log, bookmarks: log };
  const target = { topic: 'events', partition: 1 };
  const canBegin = (type: ViewType): Promise<boolean> => {
    const view = { definition: definitionOf(type), topic: 'events', topicId, external: null, partitions: [null, null] };
    return time.until(canBeginElsewhere({ ...view, starts: new Map([[0, null]]) } as never, host));
  };
  expect([await canBegin(totals(2)), await canBegin(inCents())]).toEqual([true, false]);
  log.cluster.log('events', 1).trimBefore(asOffset(2));
  expect([await canBegin(totals(2)), await canBegin(totals(2, { from: 'retained' }))]).toEqual([false, true]);
  const records = new StartRecords(host, target, 'totals@2');
  const record = { firstOffset: asOffset(2), partitions: 2, migrates: true };
  await time.until(records.append(null, { ...record, stage: 'here' }));
  expect(await canBegin(inCents())).toBe(false);
  await time.until(records.append(await time.until(records.last()), { ...record, stage: 'built' }));
  expect(await canBegin(inCents())).toBe(true);
});

test('migrate is rejected over a log that takes no start records, and the earlier version serves', async () => {
  const { log, time } = new World([{ name: VIEW }]);
  const host = new ViewHost({ log, clock: time, scheduler: time, projections: [inCents()] });
  cleanups.push(() => host.close());
  await time.advance(2000);
  expect(await host.reader.projections()).toMatchObject([
    { state: 'rejected', version: 1, rejection: expect.stringContaining('is of another Kafka') },
  ]);
});

describe('a version that was replaced', () => {
  /** Returns all that a new host answers in its first seconds, to reads that wait for nothing. */
  const answersIn = async (world: Hosts, ...projections: ViewDeclaration[]): Promise<unknown[]> => {
    const { views } = await world.host('three', { projections, settleMs: 0 });
    const request = { view: 'totals', partition: 0, key: Buffer.from('a'), timeoutMs: 1 };
    const answers = new Set<string>();
    for (let ms = 0; ms < 3000; ms += 5) {
      const read = views.reader.get({ ...request, at: { offset: asOffset(0), time: null } });
      read.then(
        ({ entry }) => entry && answers.add(entry.value.toString()),
        () => undefined,
      );
      await world.time.advance(5);
    }
    return [...answers].map((each) => JSON.parse(each));
  };

  /** Version 2 has served on two hosts. Nothing is trimmed, so version 1 can always be built again. */
  const replaced = async (first: ViewDeclaration, ...second: ViewDeclaration[]) => {
    const world = await startHosts(cleanups);
    await world.append(put('a', '5'));
    for (const projections of [[first], second]) {
      const hosts = [
        await world.host('one', { projections }),
        await world.host('two', { projections, settleMs: 5000 }),
      ];
      for (const host of hosts) await host.crash();
    }
    return (...projections: ViewDeclaration[]) => answersIn(world, ...projections);
  };

  test('does not serve on a new host while its successor migrates there', async () => {
    expect(await (await replaced(totals(1), inCents()))(inCents())).toEqual([500]);
  });

  test('does not serve while it is still exported', async () => {
    const both = [totals(1), totals(2, {}, 100)];
    expect(await (await replaced(totals(1), ...both))(...both)).toEqual([500]);
  });

  test('does not serve in place of a successor that is rejected now', async () => {
    const failing = inCents(() => {
      throw new RangeError('no');
    });
    expect(await (await replaced(totals(1), inCents()))(failing)).toEqual([]);
  });

  test('does not serve in place of a derived view that waits for its source', async () => {
    const listed = (version: number, source: string): ViewDeclaration =>
      table(source)
        .map(() => version)
        .view({ name: 'totals', version });
    const answersOf = await replaced(listed(1, VIEW), listed(1, VIEW), listed(2, VIEW));
    const waiting = table(totals(2, { name: 'other' })).view({ name: 'totals', version: 2 });
    expect(await answersOf(listed(1, VIEW), waiting, totals(1, { name: 'other' }))).toEqual([]);
  });

  describe('by release 0.4.0, which did not note that in the log', () => {
    /** Returns what a host without snapshots answers, while version 2 begins at a start record that says it was built. */
    const answersAfterRestore = async (projection: ViewDeclaration): Promise<unknown[]> => {
      const world = await startHosts(cleanups);
      const { log, time } = world;
      const firstOffset = asOffset((await world.append(put('a', '5'))) + 1);
      const records = new StartRecords({ log, bookmarks: log }, { topic: VIEW, partition: 0 }, 'totals@2');
      await time.until(records.append(null, { stage: 'built', firstOffset, partitions: 1, migrates: true }));
      await world.append(put('late', '1'));
      await world.host('one');
      await world.host('two');
      return answersIn(world, projection);
    };

    test('does not serve while its successor migrates again', async () => {
      expect(await answersAfterRestore(inCents())).toEqual([500]);
    });

    test('serves if its successor is rejected, since that may never have served', async () => {
      const failing = inCents(() => {
        throw new RangeError('no');
      });
      expect(await answersAfterRestore(failing)).toEqual([5]);
    });

    test('serves if its successor halts, since that may never have served', async () => {
      @View<number, number>({ topic: VIEW, name: 'totals', version: 2, migrate: { from: totals(1), state: (n) => n } })
      class Halting {
        @Apply()
        add(): number {
          throw new RangeError('no');
        }
      }
      expect(await answersAfterRestore(Halting)).toEqual([5]);
    });
  });

  test('serves if it is deployed alone again', async () => {
    expect(await (await replaced(totals(1), inCents()))(totals(1))).toEqual([5]);
  });
});
