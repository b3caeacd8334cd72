import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { KafkaCommandLog } from '#kafka-log';
import { asOffset, systemClock, systemScheduler, type Clock } from '#kernel';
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

const open = (memoryBytes: number, clock: Clock = systemClock): ViewHost => {
  const host = new ViewHost({ log, clock, scheduler: systemScheduler, memoryBytes });
  hosts.push(host);
  return host;
};
/** Reads the view's current state without a barrier. */
const getStale = (host: ViewHost, key: string) =>
  host.get({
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
  // The memory is measured every tenth of a second, and a small topic may be loaded sooner.
  const fastClock = { wallMs: () => systemClock.wallMs(), monotonicMs: () => systemClock.monotonicMs() * 1000 };
  const host = open(1024 * 1024, fastClock);
  await untilTrue('the memory to be full', async () => (host.hosted.health[0]?.problem ?? null) !== null);
  expect(host.hosted.health[0].problem).toMatch(/% loaded\): the views take .* --memory allows 1 ?MiB.*fewer topics/);
  await expect(getStale(host, 'k0')).rejects.toMatchObject({ code: 'not-ready' });
});
