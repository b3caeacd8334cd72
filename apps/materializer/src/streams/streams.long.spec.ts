import { afterAll, describe, expect, jest, test } from '@jest/globals';
import { LEVEL_OF, NO_OFFSET, TidelineError, asOffset, pause } from '#kernel';
import {
  Apply,
  STREAM_SIZES,
  View,
  count,
  encodeReplay,
  events,
  expiring,
  max,
  sum,
  table,
  viewDefinitionOf,
} from '#views';
import type { Events, StreamOptions, Table, ViewDeclaration } from '#views';
import { batchIsControl, decodeFrom, encodeBatch, type RecordInput } from '#wire';
import { World, errorOf } from '../testing/projection-world.js';
import type { ViewHost } from '../view-host.js';

const TOPICS = [
  { name: 'events' },
  { name: 'latest', compact: true },
  { name: 'out', partitions: 3 },
  { name: 'more' },
  { name: 'rows', partitions: 2 },
];
const numbers = events<number>('events');
const toOut = <Value>(chain: Events<Value>, version = 1, options: Partial<StreamOptions> = {}) =>
  chain.to('out', { name: 'copy', version, ...options });
/** Each version sends an event to another partition, so no bookmark of one says anything about the other. */
const tagged = (version: number) =>
  toOut(
    numbers.keyBy((n) => n * version).map((n) => `${n} by ${version}`),
    version,
  );
const record = (value: unknown, key = 'k'): RecordInput => ({
  key: Buffer.from(key),
  value: Buffer.from(JSON.stringify(value)),
});

class Streams extends World {
  constructor() {
    super(TOPICS.map((topic) => ({ partitions: 1, ...topic })));
  }

  async write(...values: unknown[]): Promise<void> {
    await this.append(0, ...values.map((value) => record(value)));
    await this.time.advance(1000);
  }

  /** Returns the values in all partitions of the target, sorted. */
  async sent(topic = 'out'): Promise<unknown[]> {
    const values: unknown[] = [];
    for (let partition = 0; partition < (await this.log.topic(topic)).partitions; partition++) {
      const options = { maxBytes: 2 ** 28, maxWaitMs: 0 };
      const { batches } = await this.time.until(this.log.fetch({ topic, partition }, asOffset(1), options));
      for (const { value } of [...decodeFrom(batches, asOffset(1), {})].flat()) values.push(JSON.parse(String(value)));
    }
    return values.toSorted((a, b) => String(a).localeCompare(String(b)));
  }

  /** Lets appends to the target fail while `isRefused` says so. Returns the function that ends this. */
  refuse(isRefused: (partition: number, batch: Buffer) => boolean = () => true, topic = 'out'): () => void {
    const append = this.log.append.bind(this.log);
    const spy = jest.spyOn(this.log, 'append').mockImplementation(async (target, batch, options) => {
      if (target.topic === topic && isRefused(target.partition, batch))
        throw new TidelineError('storage-full', 'the disks are full');
      return append(target, batch, options);
    });
    return () => spy.mockRestore();
  }

  async stop(host: ViewHost): Promise<void> {
    await this.time.until(host.finish(5000));
    host.close();
  }

  async dead(host: ViewHost) {
    const request = { view: 'stream.copy', partition: 0, at: { offset: NO_OFFSET, time: null }, timeoutMs: 1000 };
    return (await this.time.until(host.reader.parked({ ...request, after: NO_OFFSET, limit: 100 }))).events;
  }

  async replay(): Promise<void> {
    await this.append(0, encodeReplay({ view: 'stream.copy', offset: null }));
    await this.time.advance(1000);
  }

  /** Reads a row of a derived view by default. */
  async row(host: ViewHost, view: string, key = 'all'): Promise<unknown> {
    const at = { offset: NO_OFFSET, time: null, maxLagMs: 0 };
    const { entry } = await this.time.until(
      host.reader.get({ view, partition: 0, key: Buffer.from(key), at, timeoutMs: 5000 }),
    );
    return entry && JSON.parse(entry.value.toString());
  }
}

afterAll(() => void jest.restoreAllMocks());

describe('a stream', () => {
  test('sends each record once, although its host crashes after a part of them', async () => {
    const world = new Streams();
    const first = world.host([tagged(1)]);
    const heal = world.refuse((partition) => partition === 1);
    await world.write(1, 2, 3, 4, 5, 6);
    expect((await world.sent()).length).toBeLessThan(6);
    first.close();
    heal();
    world.host([tagged(1)]);
    await world.write(7);
    expect(await world.sent()).toEqual([1, 2, 3, 4, 5, 6, 7].map((n) => `${n} by 1`));
  });

  test('pauses within its memory while the target takes no writes, says so, and then goes on', async () => {
    const world = new Streams();
    const totals = toOut(numbers.map(() => 'v'.repeat(100_000)))
      .aggregate({ n: count() })
      .view({ name: 'totals', version: 1 });
    const host = world.host([totals]);
    const heal = world.refuse();
    for (let i = 0; i < 30; i++) await world.write(...Array.from({ length: 10 }, () => 1));
    const hosted = host.hosted.partition('stream.copy', 0);
    expect(hosted.queuedBytes).toBeLessThan(1.1 * STREAM_SIZES.outboxBytesMax);
    const { stream } = await world.described(host);
    expect(stream).toMatchObject({ to: 'out', problem: 'partition 0: the disks are full' });
    expect(stream!.lag).toBeGreaterThanOrEqual(300);
    expect(host.hosted.problems).toMatchObject([
      { code: 'view-stalled', view: 'stream.copy', detail: expect.stringContaining('paused') },
    ]);
    expect((await errorOf(world.row(host, 'totals'))).message).toMatch(
      /view totals cannot have all writes.*the disks are full/,
    );
    expect(
      await world.time.until(host.upkeep.createSnapshots({ view: 'stream.copy', partition: 0 })).catch(() => []),
    ).toEqual([]);
    heal();
    await world.time.advance(3000);
    expect(await world.row(host, 'totals')).toEqual({ n: 300 });
    expect([(await world.described(host)).stream, host.hosted.problems]).toMatchObject([{ lag: 0, problem: '' }, []]);
  });

  test("pauses at --memory-max, although its target's log would take more, after the writes that were in flight", async () => {
    const world = new Streams();
    const totals = numbers
      .keyBy((n) => n)
      .map(() => 'v'.repeat(100_000))
      .to('more', { name: 'copy', version: 1 })
      .aggregate({ n: count() })
      .view({ name: 'totals', version: 1 });
    const host = world.host([totals]);
    world.memoryMax.bytes = 1;
    await world.write(0);
    expect(await world.row(host, 'totals')).toEqual({ n: 1 });
    await world.write(...Array.from({ length: 60 }, (_, i) => i + 1));
    expect((await world.sent('more')).length).toBeLessThan(25);
    expect((await world.described(host)).stream!.problem).toContain('--memory-max');
    world.memoryMax.bytes = Infinity;
    await world.time.advance(3000);
    expect(await world.row(host, 'totals')).toEqual({ n: 61 });
  });

  test('lists a record without a key whose target is compacted, and goes on', async () => {
    const world = new Streams();
    const host = world.host([numbers.to('latest', { name: 'copy', version: 1 })]);
    await world.append(0, record(1), { ...record(2), key: null }, record(3));
    await world.write(4);
    await world.replay();
    expect(await world.sent('latest')).toEqual([1, 3, 4]);
    expect(await world.dead(host)).toMatchObject([{ error: 'topic latest is compacted, so every record needs a key' }]);
  });

  test.each(['before it has begun', 'at its first record'])(
    'lets a default read pass as soon as the topic exists that it has missed %s',
    async (when) => {
      const world = new Streams();
      const totals = tagged(1).aggregate({ n: count() }).view({ name: 'totals', version: 1 });
      const host = world.host([totals]);
      if (when === 'at its first record') await world.time.advance(1000);
      const topic = world.log.topic.bind(world.log);
      const missing = jest.spyOn(world.log, 'topic').mockImplementation(async (name) => {
        if (name === 'out') throw new TidelineError('unknown-topic', 'there is no topic out');
        return topic(name);
      });
      await world.write(1);
      await world.time.advance(5000);
      const askedAtMs = world.time.monotonicMs();
      expect((await errorOf(world.row(host, 'totals'))).message).toMatch(/it is paused.*there is no topic out/);
      missing.mockRestore();
      expect(await world.row(host, 'totals')).toEqual({ n: 1 });
      expect(world.time.monotonicMs() - askedAtMs).toBeLessThan(300);
    },
  );

  test('waits until all nodes know streams', async () => {
    const world = new Streams();
    world.level = LEVEL_OF.streams - 1;
    world.host([tagged(1)]);
    await world.write(1);
    expect(await world.sent()).toEqual([]);
    world.level = LEVEL_OF.streams;
    await world.time.advance(3000);
    expect(await world.sent()).toEqual(['1 by 1']);
  });

  test('lets a default read have the last write, behind two streams and a publisher', async () => {
    const world = new Streams();
    const published = tagged(1)
      .to('more', { name: 'on', version: 1 })
      .aggregate({ n: count() })
      .view({ name: 'counted', version: 1, publishTo: 'rows' });
    const host = world.host([published, table('rows').view({ name: 'last', version: 1 })]);
    await world.time.advance(1000);
    for (let n = 1; n <= 5; n++) {
      await world.append(0, record(n));
      expect(await world.row(host, 'last')).toEqual({ n });
    }
  });

  test('that has not begun fails a default read behind a publisher', async () => {
    const world = new Streams();
    world.level = LEVEL_OF.streams - 1;
    const published = tagged(1).aggregate({ n: count() }).view({ name: 'counted', version: 1, publishTo: 'rows' });
    const host = world.host([published, table('rows').view({ name: 'last', version: 1 })]);
    host.derived.parts.hosts.follow({ ...world.log.describe(), level: world.level });
    await world.write(1);
    expect((await errorOf(world.row(host, 'last'))).message).toContain('cannot have all writes');
  });

  test.each(['out', 'rows'])(
    "leaves the event loop free while a reader waits and another host's batch to %s is not committed yet",
    async (topic) => {
      const world = new Streams();
      const published = tagged(1).aggregate({ n: count() }).view({ name: 'counted', version: 1, publishTo: 'rows' });
      const host = world.host([published, table('rows').view({ name: 'last', version: 1 })]);
      await world.time.advance(1000);
      // A leader in the same process refuses at once, and shows the bookmark only once that batch is committed.
      const append = world.log.append.bind(world.log);
      const untilMs = world.time.monotonicMs() + 200;
      let refusals = 0;
      jest.spyOn(world.log, 'append').mockImplementation(async (target, batch, options) => {
        if (target.topic === topic && world.time.monotonicMs() < untilMs && ++refusals < 1000)
          throw new TidelineError('condition-failed', 'the bookmark has moved');
        return append(target, batch, options);
      });
      await world.append(0, record(1));
      expect(await world.row(host, 'last')).toEqual({ n: 1 });
      expect(refusals).toBeLessThan(100);
    },
  );
});

describe('a new version', () => {
  const BY_BOTH = ['1 by 1', '2 by 1', '3 by 2', '4 by 2'];

  test('goes on after an orderly stop without the old code, also with what was written meanwhile', async () => {
    const world = new Streams();
    const first = world.host([tagged(1)]);
    await world.write(1, 2);
    await world.stop(first);
    await world.write(3);
    const second = world.host([tagged(2)]);
    await world.write(4);
    expect(await world.sent()).toEqual(BY_BOTH);
    await world.stop(second);
    const back = world.host([tagged(1)]);
    await world.write(5);
    expect([await world.sent(), (await world.described(back)).rejection]).toEqual([
      BY_BOTH,
      expect.stringContaining('replaced by version 2'),
    ]);
  });

  test('takes over while the old one runs, once that has sent everything', async () => {
    const world = new Streams();
    const host = world.host([tagged(1)]);
    const heal = world.refuse((partition) => partition === 1);
    await world.write(1, 2, 3, 4, 5, 6);
    host.changeProjections([tagged(1), tagged(2)].map((stream) => viewDefinitionOf(stream)));
    await world.time.advance(1000);
    await world.write(7, 8, 9);
    expect((await world.sent()).filter((value) => String(value).endsWith('2'))).toEqual([]);
    heal();
    await world.time.advance(6000);
    expect(await world.sent()).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9].map((n) => `${n} by ${n < 7 ? 1 : 2}`));
    expect([await world.described(host), host.hosted.problems]).toMatchObject([{ version: 2, state: 'live' }, []]);
  });

  test('on the same host answers the reads that the old one gets after it has given way', async () => {
    const world = new Streams();
    const host = world.host([summing(1)]);
    await world.write(1);
    const { store } = host.upkeep.options.snapshots!;
    const write = store.write.bind(store);
    jest.spyOn(store, 'write').mockImplementation((...args) => pause(world.time, 1000).then(() => write(...args)));
    host.changeProjections([summing(1), summing(2)].map((stream) => viewDefinitionOf(stream)));
    await world.time.advance(500);
    await world.append(0, record(2));
    expect([await world.described(host), host.hosted.problems]).toMatchObject([
      { state: 'live', halted: [], stream: { handover: { from: 1, to: 2 } } },
      [],
    ]);
    expect(await world.get(host, 'k', true, 'stream.copy')).toBe(3);
  });

  test('does not wait for the snapshots that other views of a starting host have queued', async () => {
    const world = new Streams();
    const first = world.host([tagged(1)]);
    await world.write(1);
    await world.stop(first);
    await world.write(2);
    const others = Array.from({ length: 20 }, (_, i) => numbers.to('more', { name: `other-${i}`, version: 1 }));
    const host = world.host(others);
    await world.time.advance(1000);
    await world.write(3);
    const { store } = host.upkeep.options.snapshots!;
    const write = store.write.bind(store);
    jest.spyOn(store, 'write').mockImplementation((...args) => pause(world.time, 1000).then(() => write(...args)));
    for (const { name } of others) host['rounds']!.request(host.hosted.partition(`stream.${name}`, 0));
    host.changeProjections([...others, tagged(2)].map((stream) => viewDefinitionOf(stream)));
    await world.time.advance(5000);
    expect(await world.sent()).toEqual(['1 by 1', '2 by 2', '3 by 2']);
  });

  test.each([
    { buildMs: 10_000, untilMs: 10_000 },
    { buildMs: 100_000, untilMs: 30_000 },
  ])('lets the old one go on for $untilMs ms while another view takes $buildMs ms', async ({ buildMs, untilMs }) => {
    const world = new Streams();
    const host = world.host([tagged(1)]);
    await world.write(1);
    const slow = events('rows').aggregate({ n: count() }).view({ name: 'slow', version: 1 });
    const { store } = host.upkeep.options.snapshots!;
    const list = store.list.bind(store);
    jest
      .spyOn(store, 'list')
      .mockImplementation((source) =>
        pause(world.time, source.view.includes('slow') ? buildMs : 0).then(() => list(source)),
      );
    host.changeProjections([tagged(1), tagged(2), slow].map((view) => viewDefinitionOf(view)));
    await world.time.advance(untilMs - 2000);
    await world.write(2);
    await world.time.advance(4000);
    await world.write(3, 4);
    expect(await world.sent()).toEqual(BY_BOTH);
  });

  test('is rejected after a crash of the old one, until both are registered', async () => {
    const world = new Streams();
    const first = world.host([tagged(1)]);
    // A version takes a snapshot when it begins to serve.
    await world.time.advance(1000);
    await world.write(1, 2);
    first.close();
    const alone = world.host([tagged(2)]);
    await world.time.advance(1000);
    await world.write(3);
    expect((await world.described(alone)).rejection).toContain('Register version 1 beside it');
    alone.close();
    world.host([tagged(1), tagged(2)]);
    await world.write(4);
    expect(await world.sent()).toEqual(BY_BOTH);
  });

  test('that has begun as the first one takes over if the old one gets the first turn', async () => {
    const world = new Streams();
    const heal = world.refuse(() => true, 'events');
    world.host([tagged(2)]);
    await world.time.advance(4500);
    heal();
    // The new version still pauses after its last failure.
    world.host([tagged(1)]);
    await world.time.advance(5000);
    await world.write(3, 4);
    expect(await world.sent()).toEqual(['3 by 2', '4 by 2']);
  });

  test('that is rejected in one partition may still begin in another', async () => {
    const world = new Streams();
    const copy = (version: number) => toOut(events<number>('rows'), version);
    const first = world.host([copy(1)]);
    await world.time.advance(1000);
    await world.time.until(
      world.log.append({ topic: 'rows', partition: 0 }, encodeBatch([record(1)], { createTime: 1 })),
    );
    await world.time.advance(1000);
    first.close();
    const barrier = world.log.barrier.bind(world.log);
    jest.spyOn(world.log, 'barrier').mockImplementation(async (target, options) => {
      if (target.topic === 'rows' && target.partition === 1) await pause(world.time, 500);
      return barrier(target, options);
    });
    const alone = world.host([copy(2)]);
    await world.time.advance(5000);
    expect(alone.hosted.get('stream.copy@2')!.partitions.map((hosted) => hosted !== null)).toEqual([false, true]);
  });

  test('takes over beside the old one, although that is not needed in one partition any more', async () => {
    const world = new Streams();
    const copy = (version: number) => toOut(events<number>('rows'), version);
    const write = async (partition: number, value: number) => {
      await world.time.until(
        world.log.append({ topic: 'rows', partition }, encodeBatch([record(value)], { createTime: 1 })),
      );
      await world.time.advance(5000);
    };
    const first = world.host([copy(1)]);
    await world.time.advance(1000);
    await write(0, 1);
    first.close();
    const alone = world.host([copy(2)]);
    await write(1, 2);
    const { store } = alone.upkeep.options.snapshots!;
    await world.stop(alone);
    const old = store.sources().find(({ view, partition }) => view === 'stream.copy@1' && partition === 1)!;
    await world.time.until(store.discardAll(old));
    const both = world.host([copy(1), copy(2)]);
    await write(0, 3);
    expect(await world.sent()).toEqual([1, 2, 3]);
    expect([await world.described(both), both.hosted.problems]).toMatchObject([{ version: 2, state: 'live' }, []]);
  });

  const TIMES_TEN = { from: 1, state: (total: number) => 10 * total };
  const summing = (version: number, options: Partial<StreamOptions> = {}) =>
    toOut(
      numbers.fold<number, string>({
        initial: 0,
        on: (total, n) => expiring(total + (n < 0 && version === 1 ? (null as any).n : n), 10_000),
        expired: (total, { emit }) => emit(`${total} by ${version}`),
      }),
      version,
      options,
    );

  test('has the states, timers and dead letters of the old one', async () => {
    const world = new Streams();
    const first = world.host([summing(1)]);
    await world.write(5, -1);
    await world.stop(first);
    const second = world.host([summing(2, { migrate: TIMES_TEN })]);
    await world.time.advance(1000);
    expect(await world.dead(second)).toHaveLength(1);
    await world.replay();
    await world.time.advance(12_000);
    expect([await world.sent(), await world.dead(second)]).toEqual([['49 by 2'], []]);
  });

  test('is rejected if it still has the migrate of the version before', async () => {
    const world = new Streams();
    for (const stream of [summing(1), summing(2, { migrate: TIMES_TEN })]) {
      const host = world.host([stream]);
      await world.write(1);
      await world.stop(host);
    }
    const third = world.host([summing(3, { migrate: TIMES_TEN })]);
    await world.time.advance(1000);
    expect(await world.described(third)).toMatchObject({
      rejection: expect.stringContaining('the states are those of version 2: remove migrate'),
      stream: { lag: null },
    });
    third.close();
    world.host([summing(3)]);
    await world.time.advance(12_000);
    expect(await world.sent()).toEqual(['11 by 3']);
  });

  test('is rejected if it cannot read the old states, and drops them on request', async () => {
    const world = new Streams();
    const first = world.host([summing(1)]);
    await world.write(5);
    await world.stop(first);
    const second = world.host([tagged(2)]);
    await world.write(6);
    expect((await world.described(second)).rejection).toContain('cannot read the states of version 1');
    second.close();
    world.host([toOut(numbers, 3, { migrate: { from: 1, state: () => null } })]);
    await world.time.advance(12_000);
    expect(await world.sent()).toEqual([6]);
  });

  test('does not skip events that were trimmed while no version ran', async () => {
    const world = new Streams();
    const first = world.host([tagged(1)]);
    await world.write(1);
    await world.stop(first);
    const { lastOffset } = await world.append(0, record(2));
    world.log.cluster.log('events').trimBefore(asOffset(lastOffset + 1));
    const second = world.host([tagged(1)]);
    await world.write(3);
    await world.time.advance(60_000);
    expect(await world.sent()).toEqual(['1 by 1']);
    expect(second.hosted.problems.map(({ detail }) => detail).join()).toContain('a stream with another name');
  });

  test('sends nothing again if all snapshots are lost', async () => {
    const world = new Streams();
    const first = world.host([tagged(1)]);
    await world.write(1, 2);
    await world.stop(first);
    const second = world.host([tagged(2)]);
    await world.write(3);
    await world.stop(second);
    const { store } = second.upkeep.options.snapshots!;
    for (const source of store.sources()) await world.time.until(store.discardAll(source));
    world.host([tagged(2)]);
    await world.write(4);
    expect(await world.sent()).toEqual(BY_BOTH);
  });
});

describe('the columns of a new version', () => {
  const [cents, items] = [sum((n: number) => 100 * n), sum((n: number) => n)];
  const largest = max((n: number) => n);
  const FOLDS: Record<'sessions' | 'finalWindows', (columns: Columns) => Events<{ key: string }>> = {
    sessions: (columns) => numbers.sessions(60_000, columns, { at: () => 0 }),
    finalWindows: (columns) => numbers.finalWindows({ sizeMs: 60_000, at: () => 0 }, columns),
  };
  type Columns = Parameters<typeof numbers.sessions>[1];
  const restarted = async (fold: keyof typeof FOLDS, columns: Columns, version = 2) => {
    const world = new Streams();
    const first = world.host([toOut(FOLDS[fold]({ cents, items, largest }))]);
    await world.write(2);
    await world.stop(first);
    const host = world.host([toOut(FOLDS[fold](columns), version)]);
    await world.write(3);
    return { world, host };
  };

  describe.each(['sessions', 'finalWindows'] as const)('of %s', (fold) => {
    test.each<[string, Columns, object]>([
      ['reordered', { items, cents, largest }, { items: 5, cents: 500, largest: 3 }],
      ['removed', { largest, items }, { largest: 3, items: 5 }],
      ['renamed', { cents, pieces: items, largest }, { cents: 500, pieces: 5, largest: 3 }],
    ])('may be %s', async (_, columns, expected) => {
      const { world } = await restarted(fold, columns);
      await world.time.advance(70_000);
      const [result, ...others] = (await world.sent()) as object[];
      expect([Object.entries(result).slice(-Object.keys(columns).length), others]).toEqual([
        Object.entries(expected),
        [],
      ]);
    });
  });

  test.each<[Columns, string]>([
    [{ cents, items, largest, orders: count() }, 'its column orders is new'],
    [{ cents, euros: sum((n: number) => n / 100), largest }, 'its column euros is new'],
    [{ pieces: items, cents, largest }, 'its column pieces is new'],
    [{ cents, largest: items, items: largest }, 'its column largest has another aggregate'],
  ])('are rejected if one has no earlier value (%#)', async (columns, reason) => {
    const { world, host } = await restarted('sessions', columns);
    expect((await world.described(host)).rejection).toContain(`states of version 1, since ${reason}: give it migrate`);
  });

  test.each<[string, (old: any) => unknown, unknown]>([
    ['begin empty with a migrate that keeps the state', (old) => old, [{ cents: 500, euros: 3, items: 5, n: 2 }]],
    [
      'stay as a migrate has rewritten them',
      (old) => ({ ...old, open: old.open.map((span: any) => ({ ...span, inputs: [[7], [7], [7], []] })) }),
      [{ cents: 307, euros: 10, items: 10, n: 2 }],
    ],
    ['are rejected if a migrate leaves one out', (old) => ({ ...old, open: [{ ...old.open[0], inputs: [[7]] }] }), []],
  ])('that are added %s', async (_, state, expected) => {
    const world = new Streams();
    const first = world.host([toOut(FOLDS.sessions({ cents, items }))]);
    await world.write(2);
    await world.stop(first);
    const columns = { cents, euros: sum((n: number) => n), items, n: count() };
    const host = world.host([toOut(FOLDS.sessions(columns), 2, { migrate: { from: 1, state: state as never } })]);
    await world.write(3);
    await world.time.advance(70_000);
    expect(await world.sent()).toMatchObject(expected as object[]);
    expect((await world.described(host)).rejection.includes('4 columns')).toBe((expected as []).length === 0);
  });

  test('halt the stream if they were reordered under the same version, until that is raised', async () => {
    const { world, host } = await restarted('sessions', { items, cents, largest }, 1);
    expect(host.hosted.partition('stream.copy', 0).haltedError?.message).toContain('raise the version');
    host.close();
    world.host([toOut(FOLDS.sessions({ items, cents, largest }), 2)]);
    await world.time.advance(70_000);
    expect(await world.sent()).toMatchObject([{ cents: 500, items: 5 }]);
  });

  test("are also moved in a failed timer's state, beside a session that was sent", async () => {
    const world = new Streams();
    const failing = FOLDS.sessions({ cents, items }).map((each) => (each.key === 'k' ? (null as any).n : each));
    const first = world.host([toOut(failing)]);
    await world.append(0, record(2), record(1, 'other'));
    await world.time.advance(70_000);
    await world.stop(first);
    const second = world.host([toOut(FOLDS.sessions({ items, cents }), 2)]);
    await world.time.advance(1000);
    expect(await world.dead(second)).toMatchObject([{ attempts: 1, error: expect.stringContaining('null') }]);
    await world.replay();
    expect(await world.sent()).toMatchObject([
      { key: 'other', cents: 100, items: 1 },
      { key: 'k', cents: 200, items: 2 },
    ]);
  });
});

describe('a lookup', () => {
  const enriched = (options: Partial<StreamOptions> = {}) =>
    toOut(
      numbers
        .lookup(
          table<string>('more'),
          (n) => n,
          (n, row) => `${n} ${row!.trim()}`,
        )
        .filter((text) => !text.endsWith('skip')),
      1,
      options,
    );
  const put = (world: World, key: number, value: string) =>
    world.time.until(
      world.log.append({ topic: 'more', partition: 0 }, encodeBatch([record(value, String(key))], { createTime: 1 })),
    );

  test('that throws is listed once, also if its host crashes in between, and can be replayed', async () => {
    const world = new Streams();
    const first = world.host([enriched()]);
    await put(world, 1, 'one');
    await put(world, 3, 'skip');
    let skips = 0;
    const heal = world.refuse((_, batch) => batchIsControl(batch) && ++skips > 1);
    await world.write(1, 2, 3);
    first.close();
    heal();
    await put(world, 2, 'two');
    const second = world.host([enriched()]);
    await world.time.advance(1000);
    expect(await world.sent()).toEqual(['1 one']);
    expect((await world.dead(second)).map(({ value, error }) => [String(value), error])).toEqual([
      ['2', expect.stringContaining('trim')],
    ]);
    await put(world, 3, 'three');
    await world.replay();
    expect([await world.sent(), await world.dead(second)]).toEqual([['1 one', '2 two'], []]);
  });

  test("with onError 'halt' waits until the row is corrected", async () => {
    const world = new Streams();
    const host = world.host([enriched({ onError: 'halt' })]);
    await put(world, 2, 'two');
    await world.write(1, 2);
    expect([await world.sent(), (await world.described(host)).stream!.problem]).toEqual([
      [],
      expect.stringContaining('trim'),
    ]);
    await put(world, 1, 'one');
    await world.time.advance(3000);
    expect(await world.sent()).toEqual(['1 one', '2 two']);
  });
});

describe('a lookup behind other writers', () => {
  const signups = events<string>('latest');
  const rekeyed = signups.keyBy((name) => name.length).to('rows', { name: 'rekeyed', version: 1 });
  const published = table<string>('latest')
    .groupBy((name) => ({ length: name.length }))
    .aggregate({ n: count() })
    .view({ name: 'published', version: 1, publishTo: 'rows' });
  @View({ topic: 'rows', name: 'seen', version: 1 })
  class Seen {
    @Apply() any(): object {
      return {};
    }
  }
  const counted = rekeyed.fold({ initial: 0, on: (n) => n + 1 }).to('more', { name: 'counted', version: 1 });
  const viewOf = (rows: Table<unknown>) => rows.view({ name: 'viewed', version: 1 });
  const finding = (rows: Table<unknown>, source = numbers) =>
    source.lookup(
      rows,
      (n) => n,
      (n, row) => `${n} ${row === null ? 'missed' : 'found'}`,
    );
  const put = (world: World, topic: string, ...records: RecordInput[]) =>
    world.time.until(world.log.append({ topic, partition: 0 }, encodeBatch(records, { createTime: 1 })));
  /** Lets the appends to the table's topic fail, until the returned function is called. */
  const holdRows = (world: Streams) => world.refuse(() => true, 'rows');

  test.each<[string, Table<unknown>, ViewDeclaration[]]>([
    ["a topic's view", table('rows'), [rekeyed]],
    ['a projection', table('seen'), [rekeyed, Seen]],
    ['a derived view', viewOf(table('rows')), [rekeyed]],
    ["a stream's states", table('stream.counted'), [counted]],
    ["a derived view of a stream's states", viewOf(table('stream.counted')), [counted]],
    ['the topic of publishTo', table('rows'), [published]],
  ])('has the rows of earlier writes in %s, from an old log and live', async (_, rows, writers) => {
    const world = new Streams();
    await put(world, 'latest', record('a', 'a'));
    await put(world, 'events', record(1));
    world.host([toOut(finding(rows)), ...writers]);
    await world.time.advance(3000);
    const heal = holdRows(world);
    await put(world, 'latest', record('bb', 'b'));
    await world.write(2, 3);
    heal();
    await world.time.advance(6000);
    expect(await world.sent()).toEqual(['1 found', '2 found', '3 missed']);
  });

  test('says for which writer it waits, and drains once for many batches', async () => {
    const world = new Streams();
    const host = world.host([toOut(finding(table('rows'))), rekeyed]);
    const heal = holdRows(world);
    await put(world, 'latest', record('a', 'a'));
    await world.write(...Array.from({ length: 4 * STREAM_SIZES.lookupRecords }, () => 1));
    await world.time.advance(6000);
    const { problem } = (await world.time.until(host.reader.projections())).find(
      ({ view }) => view === 'stream.copy',
    )!.stream!;
    expect(problem).toMatch(/waits for the writers of rows: view stream.rekeyed.*the disks are full/);
    heal();
    await world.time.advance(6000);
    const drain = jest.spyOn(host.streams.upstream, 'drain');
    await world.write(...Array.from({ length: 4 * STREAM_SIZES.lookupRecords }, () => 1));
    expect([new Set(await world.sent()), drain.mock.calls.length]).toEqual([new Set(['1 found']), 1]);
  });

  const named = (name: string) => ({ name, version: 1 });
  test.each<[string, ViewDeclaration[]]>([
    ['itself', [toOut(finding(table('out')))]],
    ['through another stream', [toOut(finding(table('rows'))).to('rows', named('back'))]],
    ['through publishTo', [toOut(finding(table('rows'))), table('out').view({ ...named('back'), publishTo: 'rows' })]],
    ["through another's lookup", [toOut(finding(table('rows'))), finding(table('out')).to('rows', named('back'))]],
    [
      "through another's lookup in a derived view",
      [toOut(finding(table('rows'))), finding(viewOf(table('out'))).to('rows', named('back'))],
    ],
  ])('does not wait for a table that it writes %s', async (_, views) => {
    const world = new Streams();
    world.host(views);
    await world.write(1);
    await world.write(2);
    expect(await world.sent()).toEqual(['1 missed', '2 missed']);
  });
});
