import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { KafkaCommandLog } from '#kafka-log';
import { asOffset, systemClock, systemScheduler, type Clock, type Scheduler } from '#kernel';
import { ViewHost } from '../../../apps/materializer/src/view-host.js';
import { ScriptedBroker } from '../../../libs/kafka-log/src/testing/index.js';
import { untilTrue } from '../../support/until-true.js';

const RECORDS = 2_000;

let broker: ScriptedBroker;
let log: KafkaCommandLog;
const hosts: ViewHost[] = [];

beforeEach(async () => {
  broker = await ScriptedBroker.start();
  const [partition] = broker.create('orders', 1);
  const value = Buffer.alloc(1_000);
  for (let n = 0; n < RECORDS; n++) partition.append({ key: Buffer.from(`k${n}`), value });
  const access = { seeds: [broker.address], tls: null, sasl: null };
  log = new KafkaCommandLog({
    access,
    topics: ['orders'],
    isWritable: false,
    clock: systemClock,
    scheduler: systemScheduler,
  });
});
afterEach(async () => {
  for (const host of hosts.splice(0)) host.close();
  await log.close();
  await broker.close();
});

// The memory is measured every tenth of a second, and a small topic may be loaded sooner. A stopped view looks for room every five seconds.
const fastClock: Clock = { wallMs: () => systemClock.wallMs(), monotonicMs: () => systemClock.monotonicMs() * 1000 };
const fastScheduler: Scheduler = {
  defer: (task) => systemScheduler.defer(task),
  after: (ms, task) => systemScheduler.after(ms / 100, task),
};

const open = (memoryBytes: number, clock: Clock = systemClock, scheduler: Scheduler = systemScheduler): ViewHost => {
  const host = new ViewHost({ log, clock, scheduler, memoryBytes });
  hosts.push(host);
  return host;
};
/** Reads the view's current state without a barrier. */
const getStale = (host: ViewHost, key: string) =>
  host.reader.get({
    view: 'orders',
    partition: 0,
    key: Buffer.from(key),
    at: { offset: asOffset(0), time: null },
    timeoutMs: 1_000,
  });

test('even stale reads are not served until the view has loaded the topic’s existing records', async () => {
  const host = open(Infinity);
  const answers: (string | null)[] = [];
  const last = `k${RECORDS - 1}`;
  await untilTrue('an answer', async () => {
    const found = await getStale(host, last).catch(() => null);
    if (found !== null) answers.push(found.entry && String(found.entry.key));
    return found !== null;
  });
  expect(answers).toEqual([last]);
});

test('loading stops at the memory limit, and the health check says what to do', async () => {
  const host = open(1024 * 1024, fastClock);
  await untilTrue('the memory to be full', async () => (host.hosted.health[0]?.problem ?? null) !== null);
  expect(host.hosted.health[0].problem).toMatch(/% loaded\): the views take .* --memory allows 1 ?MiB.*fewer topics/);
  await expect(getStale(host, 'k0')).rejects.toMatchObject({ code: 'not-ready' });
});

const MEMORY_BYTES = 3.5 * 1024 * 1024;

/** Sets the bytes that the host counts for other views than that of the topic. */
const setOtherBytes = (host: ViewHost, bytes: number): void => {
  host.derived['feedMemory'].bytes = bytes;
};
const untilStopped = (host: ViewHost): Promise<void> =>
  untilTrue('the view to stop', async () => (host.hosted.health[0]?.problem ?? null) !== null);
const untilServed = (host: ViewHost, key: string): Promise<void> =>
  untilTrue(`the entry ${key}`, async () => Boolean((await getStale(host, key).catch(() => null))?.entry));
const append = (key: string): void => {
  broker.topics.get('orders')!.partitions[0].append({ key: Buffer.from(key), value: Buffer.from('v') });
  broker.changed();
};

test('a view that has stopped at the memory limit goes on when there is room, while loading and afterwards', async () => {
  const host = open(MEMORY_BYTES, fastClock, fastScheduler);
  for (const key of ['first', 'second']) {
    setOtherBytes(host, MEMORY_BYTES);
    append('any');
    await untilStopped(host);
    append(key);
    setOtherBytes(host, 0);
    await untilServed(host, key);
  }
  expect(host.hosted.health).toEqual([]);
});

test('a view that must be loaded again, and does not fit twice, makes room for its successor', async () => {
  const host = open(MEMORY_BYTES, fastClock, fastScheduler);
  await untilServed(host, `k${RECORDS - 1}`);
  expect(host.memory.bytes).toBeGreaterThan(MEMORY_BYTES / 2);
  // The log reports this when tombstones may have left a compacted topic unread, as they do while a view is stopped for a day.
  const old = host.hosted.partition('orders', 0);
  old.trimmed.next();
  await untilTrue('the old view to be closed', async () => old.isClosed);
  append('last');
  await untilServed(host, 'last');
  expect(host.hosted.health).toEqual([]);
});
