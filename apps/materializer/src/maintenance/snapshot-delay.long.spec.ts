import { afterEach, expect, test } from '@jest/globals';
import type { ExternalTopic } from '#command-log';
import { asOffset, asPartitionId, type Clock, type Retention } from '#kernel';
import { encodeBatch } from '#wire';
import { MemoryCommandLog, VirtualTime } from '../../../../libs/command-log/src/testing/index.js';
import { MemoryFileSystem } from '../../../../libs/storage/src/testing/index.js';
import type { HostedPartition } from '../partition/hosted-partition.js';
import { SnapshotStore } from '../snapshots/snapshot-store.js';
import { ViewHost } from '../view-host.js';
import { SMALL_VIEW_BYTES, delayedAmong } from './snapshot-delay.js';

const TOPIC = 'people';
const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const INTERVAL_MS = MINUTE_MS;
const VALUE_BYTES = 500_000;
const LARGE_VALUES = Math.ceil(SMALL_VIEW_BYTES / VALUE_BYTES);
const ALL: Retention = { ms: null, bytes: null };

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of cleanups.splice(0).toReversed()) await close();
});

interface Setting {
  readonly retention?: Retention;
  readonly compact?: boolean;
  readonly partitions?: number;
  readonly values?: number;
  readonly kept?: number;
  readonly intervalMs?: number;
}

/** A host whose view is filled, by default beyond SMALL_VIEW_BYTES, and has one snapshot of each partition. */
const start = async (setting: Setting = {}) => {
  const {
    retention = ALL,
    compact = false,
    partitions = 1,
    values = LARGE_VALUES,
    kept = 2,
    intervalMs = INTERVAL_MS,
  } = setting;
  const time = new VirtualTime();
  // Most of each hour is skipped, because running its timers would take a second.
  let skippedMs = 0;
  const clock: Clock = { wallMs: () => time.wallMs() + skippedMs, monotonicMs: () => time.monotonicMs() + skippedMs };
  const timing = { clock, scheduler: time };
  const log = new MemoryCommandLog({ topics: [{ name: TOPIC, retention, compact, partitions }], ...timing });
  cleanups.push(() => log.close());
  const { id: topicId } = await time.until(log.topic(TOPIC));
  const source = { topicId, view: TOPIC, partition: asPartitionId(0) };
  const disk = { fileSystem: new MemoryFileSystem(time) };
  const store = new SnapshotStore({
    ...disk,
    ...timing,
    directory: '/snapshots',
    host: 'one',
    kept,
    report: () => undefined,
  });
  const open = (): ViewHost => {
    const opened = new ViewHost({ log, cluster: log, ...timing, snapshots: { store, intervalMs } });
    cleanups.push(() => opened.close());
    return opened;
  };
  const put = async (key: string, bytes = 10, partition = 0): Promise<number> => {
    const batch = encodeBatch([{ key: Buffer.from(key), value: Buffer.alloc(bytes) }], { createTime: 1 });
    return (await time.until(log.append({ topic: TOPIC, partition }, batch))).lastOffset;
  };
  const host = open();
  for (let n = 0; n < values; n++) await put(`large-${n}`, VALUE_BYTES, n % partitions);
  await time.advance(100);
  const snapshot = () => time.until(host.upkeep.createSnapshots({ view: TOPIC, partition: null }));
  await snapshot();
  const newest = (): number => store.offsets(source)[0];
  const passHour = (): Promise<void> => {
    skippedMs += HOUR_MS - 2 * INTERVAL_MS;
    return time.advance(2.5 * INTERVAL_MS);
  };
  /** Returns the whole hours until the condition holds: 0 for one interval, and Infinity if it does not within a day. */
  const hoursUntil = async (holds: () => boolean): Promise<number> => {
    await time.advance(INTERVAL_MS + 100);
    for (let hours = 0; hours <= 24; hours++, await passHour()) if (holds()) return hours;
    return Infinity;
  };
  return { time, clock, passHour, host, store, source, open, put, snapshot, newest, hoursUntil };
};

test('a small view is written at every interval in which it has changed', async () => {
  const { put, newest, hoursUntil } = await start({ values: 10 });
  const offset = await put('ann');
  expect(await hoursUntil(() => newest() >= offset)).toBe(0);
});

test.each([1, 4])(
  'a large view in %i partitions that changes little is written after four hours',
  async (partitions) => {
    const { put, newest, hoursUntil } = await start({ partitions });
    const offset = await put('ann');
    expect(await hoursUntil(() => newest() >= offset)).toBe(4);
  },
);

test('a large view is written at the interval once its new log has a sixteenth of its size, which bounds a replay', async () => {
  const { time, put, newest, hoursUntil } = await start();
  const before = newest();
  for (const key of ['large-0', 'large-1']) await put(key, VALUE_BYTES);
  await time.advance(3 * INTERVAL_MS);
  expect(newest()).toBe(before);
  const offset = await put('large-2', VALUE_BYTES);
  expect(await hoursUntil(() => newest() >= offset)).toBe(0);
});

// A segment is sealed after half a day at most, so eight hours keep the promise of a day.
test.each<[string, Setting, number]>([
  ['the retention state', { retention: 'state' }, 8],
  ['the retention state and an interval of a week', { retention: 'state', intervalMs: 7 * 24 * HOUR_MS }, 8],
  ['a retention of a week and four kept snapshots', { retention: { ms: 7 * 24 * HOUR_MS, bytes: null }, kept: 4 }, 8],
  ['compaction and a history of two hours', { retention: { ms: 2 * HOUR_MS, bytes: null }, compact: true }, 2],
])(
  'with %s, all snapshots of a large view include its last record in time, and no sooner',
  async (_name, setting, hours) => {
    const { store, source, put, snapshot, hoursUntil } = await start(setting);
    for (let n = 1; n < store.kept; n++) {
      await put('bob');
      await snapshot();
    }
    const offset = asOffset(await put('ann'));
    expect(await hoursUntil(() => store.allSnapshotsInclude(source, offset))).toBe(hours);
  },
);

test('crashes do not put a snapshot off further', async () => {
  const { passHour, host, open, put, newest, hoursUntil } = await start();
  const offset = await put('ann');
  for (let hours = 0; hours < 3; hours++) await passHour();
  host.close();
  open();
  expect(await hoursUntil(() => newest() >= offset)).toBe(1);
});

test('a large view without a snapshot of its own, as after a move, is written at the next interval', async () => {
  const { time, store, source, put, newest, hoursUntil } = await start();
  await time.until(store.discardAll(source));
  const offset = await put('ann');
  expect(await hoursUntil(() => newest() >= offset)).toBe(0);
});

test('a large view that has replaced another, as after a split or a repair, is written at once', async () => {
  const { time, host, put, newest } = await start();
  const offset = await put('ann');
  await time.until(host.upkeep.restoreSnapshots({ view: TOPIC, partition: null, offset: null }));
  await time.advance(1000);
  expect(newest()).toBe(offset);
});

test('a backup, an operator and a stop get their snapshots of a large view at once', async () => {
  const { time, host, source, put, snapshot, newest } = await start();
  const applied = async (): Promise<number> => {
    const offset = await put('ann');
    await time.advance(100);
    return offset;
  };
  const from = asOffset(await applied());
  const offered = await time.until(host.reader.backups.offerSnapshots({ ...source, topic: TOPIC, from }));
  expect(offered).toMatchObject([{ offset: from }]);
  const second = await applied();
  expect(await snapshot()).toMatchObject([{ offset: second }]);
  const third = await applied();
  await time.until(host.finish(10_000));
  expect(newest()).toBe(third);
});

test("the snapshot of an external topic's map view stays young enough to be used, and that of a projection does not wait", async () => {
  const { clock, passHour, host, store } = await start();
  const external: ExternalTopic = { snapshotAgeMsMax: 2 * HOUR_MS, hasKeysInAnyPartition: false, findings: [] };
  const waits = (fields: Partial<Record<keyof HostedPartition, unknown>>): boolean => {
    const hosted: HostedPartition = Object.assign(Object.create(host.hosted.partition(TOPIC, 0)), fields);
    return delayedAmong(new Set([hosted]), { store, clock, retentionOf: () => null }).has(hosted);
  };
  expect([waits({ external }), waits({ external, projection: {} })]).toEqual([true, false]);
  await passHour();
  expect(waits({ external })).toBe(false);
});
