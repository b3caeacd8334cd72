import { afterEach, describe, expect, test } from '@jest/globals';
import type { ClusterDescription } from '#command-log';
import { asNodeId, asOffset, type TidelineError } from '#kernel';
import type { WatchEvent } from '#views';
import { encodeBatch, encodeConditionalOp, PUT_IF, readAllFound, type RecordInput } from '#wire';
import { BehaviorSubject, lastValueFrom } from 'rxjs';
import { InMemoryArchive } from '../../../libs/catalog/src/testing/index.js';
import { MemoryCommandLog, VirtualTime } from '../../../libs/command-log/src/testing/index.js';
import { MemoryFileSystem } from '../../../libs/storage/src/testing/index.js';
import { SnapshotStore } from './snapshots/snapshot-store.js';
import { ViewHost } from './view-host.js';

const TOPIC = 'default';
const TARGET = { topic: TOPIC, partition: 0 };
const TIMEOUT_MS = 1000;

interface World {
  readonly time: VirtualTime;
  readonly log: MemoryCommandLog;
  readonly host: ViewHost;
  append(...records: RecordInput[]): Promise<{ firstOffset: number; lastOffset: number }>;
}

const worlds: World[] = [];

const start = async (options: { resultsMax?: number } = {}): Promise<World> => {
  const time = new VirtualTime();
  const log = new MemoryCommandLog({ topics: [{ name: TOPIC }], clock: time, scheduler: time });
  const host = new ViewHost({ log, clock: time, scheduler: time, ...options });
  const world: World = {
    time,
    log,
    host,
    append: (...records) => time.until(log.append(TARGET, encodeBatch(records, { createTime: 1 }))),
  };
  worlds.push(world);
  await time.until(log.topic(TOPIC));
  return world;
};

afterEach(async () => {
  for (const { host, log } of worlds.splice(0)) {
    host.close();
    await log.close();
  }
});

const key = (text: string): Buffer => Buffer.from(text);
const put = (name: string, value: string, overrides: Partial<RecordInput> = {}): RecordInput => ({
  key: key(name),
  value: Buffer.from(value),
  ...overrides,
});

const get = async (world: World, name: string, offset = 0): Promise<string | null> => {
  const { entry } = await world.time.until(
    world.host.reader.get({
      view: TOPIC,
      partition: 0,
      key: key(name),
      at: { offset: asOffset(offset), time: null },
      timeoutMs: TIMEOUT_MS,
    }),
  );
  return entry === null ? null : entry.value.toString();
};

const errorOf = (promise: Promise<unknown>): Promise<TidelineError> =>
  promise.then(
    () => {
      throw new Error('expected an error');
    },
    (error: unknown) => error as TidelineError,
  );

describe('reading', () => {
  test('a read at an offset sees the writes up to it', async () => {
    const world = await start();
    const { lastOffset } = await world.append(put('a', '1'), put('b', '2'));
    expect(await get(world, 'a', lastOffset)).toBe('1');
    expect(await get(world, 'b', lastOffset)).toBe('2');
    expect(await get(world, 'c', lastOffset)).toBeNull();
  });

  test('a read of many keys returns and times out like single reads', async () => {
    const world = await start();
    const keys = ['a', 'c', 'b', 'a'].map(key);
    const getMany = (offset: number) =>
      world.host.reader.getMany({
        view: TOPIC,
        partition: 0,
        keys,
        bytesMax: 1000,
        at: { offset: asOffset(offset), time: null },
        timeoutMs: TIMEOUT_MS,
      });
    const { lastOffset } = await world.append(put('a', '1'), put('b', '2'));
    const { found, position } = await world.time.until(getMany(lastOffset));
    const values = readAllFound(found, keys.length).map((entry) => entry && String(entry.value));
    expect(values).toEqual(['1', null, '2', '1']);
    expect(position.offset).toBe(lastOffset);
    const late = errorOf(getMany(1000));
    await world.time.advance(TIMEOUT_MS + 200);
    expect(await late).toMatchObject({ code: 'timeout' });
  });

  test('a read at an offset that is never reached times out with an unknown outcome', async () => {
    const world = await start();
    const read = errorOf(
      world.host.reader.get({
        view: TOPIC,
        partition: 0,
        key: key('a'),
        at: { offset: asOffset(1000), time: null },
        timeoutMs: TIMEOUT_MS,
      }),
    );
    await world.time.advance(TIMEOUT_MS + 200);
    expect(await read).toMatchObject({ code: 'timeout', outcome: 'unknown' });
  });

  test('an unknown view and an unknown partition have their own error codes', async () => {
    const { host, time } = await start();
    const at = { offset: asOffset(0), time: null };
    const view = errorOf(host.reader.get({ view: 'nowhere', partition: 0, key: key('a'), at, timeoutMs: 1 }));
    const partition = errorOf(host.reader.get({ view: TOPIC, partition: 5, key: key('a'), at, timeoutMs: 1 }));
    await time.settle();
    expect(await view).toMatchObject({ code: 'unknown-view' });
    expect(await partition).toMatchObject({ code: 'unknown-partition' });
  });

  test('a scan returns a page in key order, and says whether there is more', async () => {
    const world = await start();
    const { lastOffset } = await world.append(put('b', '2'), put('a', '1'), put('c', '3'), put('x', '4'));
    const scan = (after: Buffer | null): ReturnType<ViewHost['reader']['page']> =>
      world.host.reader.page({
        view: TOPIC,
        partition: 0,
        selection: { kind: 'scan', prefix: key('') },
        after,
        limit: 2,
        bytesMax: 1e6,
        values: true,
        at: { offset: asOffset(lastOffset), time: null },
        timeoutMs: TIMEOUT_MS,
      });
    const first = await world.time.until(scan(null));
    expect(first.entries.map((entry) => String(entry.key))).toEqual(['a', 'b']);
    expect(first.more).toBe(true);
    const second = await world.time.until(scan(first.entries[1].key));
    expect(second.entries.map((entry) => String(entry.key))).toEqual(['c', 'x']);
  });
});

describe('results', () => {
  test('a failed conditional write reports condition-failed and changes nothing', async () => {
    const world = await start();
    const { lastOffset: first } = await world.append(put('a', '1'));
    const op = encodeConditionalOp(PUT_IF, { kind: 'absent' });
    const { firstOffset, lastOffset } = await world.append(put('a', '2', { op }), put('b', '3', { op }));
    const { results } = await world.time.until(
      world.host.reader.results({
        view: TOPIC,
        partition: 0,
        firstOffset: asOffset(firstOffset),
        lastOffset: asOffset(lastOffset),
        timeoutMs: TIMEOUT_MS,
      }),
    );
    expect(results.map(({ ok, code }) => [ok, code])).toEqual([
      [false, 'condition-failed'],
      [true, ''],
    ]);
    expect(results[0].entryOffset).toBe(first);
    expect(await get(world, 'a')).toBe('1');
  });
});

describe('expiry', () => {
  test('an entry expires even if nothing is written', async () => {
    const world = await start();
    const events: WatchEvent[] = [];
    const { lastOffset } = await world.append(put('a', '1', { ttlMs: 5000 }), put('b', '2'));
    expect(await get(world, 'a', lastOffset)).toBe('1');
    const subscription = world.host.reader
      .watch({ view: TOPIC, partition: 0, prefix: key('') })
      .subscribe(({ events: chunkEvents, release }) => {
        events.push(...chunkEvents);
        release();
      });
    await world.time.advance(8000);
    subscription.unsubscribe();
    expect(await get(world, 'a')).toBeNull();
    expect(await get(world, 'b')).toBe('2');
    expect(events.map((event) => event.type)).toEqual(['put', 'put', 'live', 'expire']);
    const [stats] = await world.host.reader.stats();
    expect(stats.entries).toBe(1);
  });
});

describe('watching', () => {
  test('current entries come first, then live, then each change once', async () => {
    const world = await start();
    const { lastOffset } = await world.append(put('a/1', '1'), put('b/1', 'x'));
    await get(world, 'a/1', lastOffset);
    const events: WatchEvent[] = [];
    const subscription = world.host.reader
      .watch({ view: TOPIC, partition: 0, prefix: key('a/') })
      .subscribe(({ events: chunkEvents, release }) => {
        events.push(...chunkEvents);
        release();
      });
    // The watch first sorts the keys, a few per turn.
    await world.time.advance(10);
    const { lastOffset: last } = await world.append(put('a/2', '2'), put('b/2', 'x'), { key: key('a/1'), value: null });
    await get(world, 'a/2', last);
    subscription.unsubscribe();
    await world.append(put('a/3', '3'));
    await world.time.advance(100);
    expect(
      events.map((event) =>
        event.type === 'live' ? 'live' : `${event.type} ${String(event.type === 'put' ? event.entry.key : event.key)}`,
      ),
    ).toEqual(['put a/1', 'live', 'put a/2', 'delete a/1']);
  });
});

describe('following the cluster', () => {
  test('a topic that is created later gets its view', async () => {
    const world = await start();
    world.log.cluster.createTopic({ name: 'later' });
    await world.time.until(world.log.topic('later'));
    await world.time.until(
      world.log.append({ topic: 'later', partition: 0 }, encodeBatch([put('k', 'v')], { createTime: 1 })),
    );
    await world.time.advance(2000);
    const { entry } = await world.time.until(
      world.host.reader.get({
        view: 'later',
        partition: 0,
        key: key('k'),
        at: { offset: asOffset(1), time: null },
        timeoutMs: TIMEOUT_MS,
      }),
    );
    expect(entry?.value.toString()).toBe('v');
  });

  test('waiting reads fail with not-ready when the host closes', async () => {
    const { host } = await start();
    const read = errorOf(
      host.reader.get({
        view: TOPIC,
        partition: 0,
        key: key('a'),
        at: { offset: asOffset(1000), time: null },
        timeoutMs: TIMEOUT_MS,
      }),
    );
    host.close();
    expect(await read).toMatchObject({ code: 'not-ready' });
  });
});

test('deleting a topic ends its watches, and a new topic of the same name starts empty', async () => {
  const world = await start();
  const { lastOffset } = await world.append(put('a', 'old'));
  expect(await get(world, 'a', lastOffset)).toBe('old');
  const ended = errorOf(
    new Promise((resolve, reject) => {
      world.host.reader
        .watch({ view: TOPIC, partition: 0, prefix: key('') })
        .subscribe({ error: reject, complete: () => resolve(undefined) });
    }),
  );
  await world.time.advance(10);
  world.log.cluster.topics = [];
  world.log.cluster.createTopic({ name: TOPIC });
  expect(await world.time.until(ended)).toMatchObject({ code: 'unknown-topic' });
  expect(await get(world, 'a')).toBeNull();
});

test("a deleted topic's archive is removed, and is not visible through a new topic of the same name", async () => {
  const time = new VirtualTime();
  const topic = { name: TOPIC, view: { archive: true } };
  const log = new MemoryCommandLog({ topics: [topic], clock: time, scheduler: time });
  const archive = new InMemoryArchive(time);
  const host = new ViewHost({ log, clock: time, scheduler: time, archive });
  const world = { time, log, host, append: () => Promise.reject(new Error('not used')) };
  worlds.push(world);
  const { id } = await time.until(log.topic(TOPIC));
  await time.until(log.append(TARGET, encodeBatch([put('a', 'old', { ttlMs: 10 })], { createTime: 1 })));
  await time.advance(5000);
  const all = { key: null, from: null, to: null, limit: 10, cursor: null };
  expect((await time.until(host.reader.archive({ view: TOPIC, ...all }))).entries).toHaveLength(1);
  log.cluster.topics = [];
  log.cluster.createTopic(topic);
  await time.until(log.refresh());
  await time.advance(100);
  expect((await time.until(host.reader.archive({ view: TOPIC, ...all }))).entries).toEqual([]);
  expect((await archive.query({ view: `${id}/${TOPIC}`, limit: 10 })).entries).toEqual([]);
});

test('a host serves the partitions assigned to it, and drops one that moves to another host', async () => {
  const time = new VirtualTime();
  const log = new MemoryCommandLog({ topics: [{ name: TOPIC, partitions: 2 }], clock: time, scheduler: time });
  await time.until(log.topic(TOPIC));
  const placed = (...hosts: number[][]): ClusterDescription => {
    const { topics, ...cluster } = log.describe();
    const partitions = topics[0].partitions.map((each, i) => ({ ...each, hosts: hosts[i].map(asNodeId) }));
    return { ...cluster, topics: [{ ...topics[0], partitions }] };
  };
  const changes = new BehaviorSubject(placed([1], [2]));
  const fileSystem = new MemoryFileSystem(time);
  const store = new SnapshotStore({
    fileSystem,
    directory: '/snapshots',
    host: 'one',
    kept: 2,
    clock: time,
    scheduler: time,
    report: (message) => {
      throw new Error(message);
    },
  });
  const host = new ViewHost({
    log,
    cluster: { changes, describe: () => changes.value },
    node: asNodeId(1),
    clock: time,
    scheduler: time,
    snapshots: { store, intervalMs: 3_600_000 },
  });
  const write = (partition: number): Promise<unknown> =>
    time.until(log.append({ topic: TOPIC, partition }, encodeBatch([put('a', '1')], { createTime: 1 })));
  const read = async (partition: number): Promise<string> => {
    const at = { offset: asOffset(1), time: null };
    const pendingRead = host.reader.get({ view: TOPIC, partition, key: key('a'), at, timeoutMs: TIMEOUT_MS });
    return time.until(
      pendingRead.then(
        ({ entry }) => String(entry?.value),
        ({ code }: TidelineError) => code,
      ),
    );
  };
  await write(0);
  await write(1);
  await time.advance(100);
  expect([await read(0), await read(1)]).toEqual(['1', 'not-ready']);
  expect(host.hosted.lagRecords).toBe(0);
  await time.until(host.upkeep.createSnapshots({ view: TOPIC, partition: null }));
  expect(store.sources()).toHaveLength(1);
  const watch = errorOf(lastValueFrom(host.reader.watch({ view: TOPIC, partition: 0, prefix: key('') })));
  changes.next(placed([2], [1]));
  await time.advance(100);
  expect([await read(0), await read(1)]).toEqual(['not-ready', '1']);
  expect((await watch).retriable).toBe(true);
  expect(store.sources()).toEqual([]);
  changes.next(placed([1], [2]));
  changes.next(placed([2], [2]));
  changes.next(placed([1], [2]));
  await time.advance(100);
  expect([await read(0), await read(1)]).toEqual(['1', 'not-ready']);
  host.close();
  await log.close();
});

test('a closed host does not go on asking for the end of an external log that its view has reached', async () => {
  const { time, log, append } = await start();
  await append(put('a', '1'));
  const topic = {
    ...(await log.topic(TOPIC)),
    external: { snapshotAgeMsMax: null, hasKeysInAnyPartition: false, findings: [] },
  };
  let asked = 0;
  const barrier = () => (asked++, Promise.reject(new Error('the broker does not answer')));
  const external = Object.create(log, {
    topicChanges: { value: new BehaviorSubject([topic]) },
    barrier: { value: barrier },
  });
  const host = new ViewHost({ log: external, clock: time, scheduler: time });
  await time.advance(1000);
  host.close();
  const before = asked;
  await time.advance(5000);
  expect([before > 0, asked]).toEqual([true, before]);
});
