import { expect, test } from '@jest/globals';
import { Subject } from 'rxjs';
import { asOffset } from '#kernel';
import { result } from '#wire';
import { VirtualTime } from '../../../../../libs/kernel/src/testing/index.js';
import type { ChangedKey } from '../../service/reads/read-path.js';
import type { RedisServer } from '../redis-server.js';
import type { RedisSession } from '../redis-session.js';
import { trackedName } from './database-changes.js';
import type { PartitionAccess, TrackingOptions } from './tracking-client.js';
import { Tracking } from './tracking.js';

const setUp = () => {
  const time = new VirtualTime();
  const watches: Subject<readonly ChangedKey[]>[] = [];
  const changedKeys = (): Subject<readonly ChangedKey[]> => {
    const watch = new Subject<readonly ChangedKey[]>();
    watches.push(watch);
    return watch;
  };
  const server = {
    settings: { databases: ['default'] },
    database: () => Promise.resolve({ name: 'default', partitions: 1 }),
    services: { time: { clock: time, scheduler: time }, reads: { changedKeys }, topics: { changes: new Subject() } },
  } as unknown as RedisServer;
  const invalidations: unknown[] = [];
  const push = ({ value }: { value: unknown[] }): number => invalidations.push(value[1]);
  const session = { version: 3, database: 0, caching: false, tracking: null, server, push } as unknown as RedisSession;
  return { time, watches, invalidations, session, tracking: new Tracking(server) };
};
const OPTIONS = { prefixes: null, choice: null, redirect: 0, noLoop: false, database: 0 };
const KEY = Buffer.from('k');
const NAME = trackedName(0, KEY);
const INVALIDATED = result.list([result.bytes(KEY)]);

/** Returns a client whose watch has begun, and a function that reports a change of KEY. */
const trackingClient = async (options: Partial<TrackingOptions> = {}) => {
  const { time, watches, invalidations, session, tracking } = setUp();
  const begun = tracking.begin(session, { ...OPTIONS, ...options });
  await time.advance(0);
  watches[0].next([]);
  await begun;
  const change = (offset: number | null): void =>
    watches[0].next([{ key: KEY, offset: offset === null ? null : asOffset(offset) }]);
  return { client: session.tracking!, tracking, session, invalidations, change };
};
const at = (seenOffset: number, partition = 0): PartitionAccess => ({ partition, seenOffset, appended: [] });
const OWN_WRITE = { partition: 0, seenOffset: 7, appended: [{ firstOffset: asOffset(8), lastOffset: asOffset(9) }] };

test.each([
  ['that the read has seen invalidates nothing', 5, 0, []],
  ['after the read is sent after its reply', 6, 0, [INVALIDATED]],
  ['of an unknown offset is sent', null, 0, [INVALIDATED]],
  ['in another partition than the read is sent', 5, 1, [INVALIDATED]],
])('a change %s', async (_title, offset, partition, expected) => {
  const { client, invalidations, change } = await trackingClient();
  client.hold();
  change(offset);
  client.read(NAME, at(5, partition));
  expect(invalidations).toEqual([]);
  client.release();
  expect(invalidations).toEqual(expected);
});

test('a change between two reads of a key is sent, even if the watch reports it after both', async () => {
  const { client, invalidations, change } = await trackingClient();
  client.read(NAME, at(5));
  client.read(NAME, at(7));
  change(6);
  expect(invalidations).toEqual([INVALIDATED]);
});

test("with NOLOOP a client's own write does not hide an earlier one of another client", async () => {
  const { client, invalidations, change } = await trackingClient({ noLoop: true });
  client.read(NAME, at(5));
  client.hold();
  change(8);
  client.wrote(0, [KEY], OWN_WRITE);
  client.release();
  expect(invalidations).toEqual([]);
  change(7);
  expect(invalidations).toEqual([INVALIDATED]);
});

test('a client with too many held changes is told to invalidate everything', async () => {
  const { client, invalidations, change } = await trackingClient();
  client.hold();
  for (let i = 0; i < 70_000; i++) change(1);
  client.release();
  expect(invalidations).toEqual([result.none]);
});

test('the keys of a client are forgotten when it turns tracking off', async () => {
  const { client, tracking, session } = await trackingClient();
  client.read(NAME, at(5));
  expect(tracking.stats).toMatchObject({ tracking_total_keys: 1, tracking_total_items: 1 });
  tracking.end(session);
  expect(tracking.stats).toMatchObject({ tracking_total_keys: 0, tracking_total_items: 0 });
});

test("a key read while its partition's watch is broken is invalidated once the next watch is live", async () => {
  const { time, watches, invalidations, session, tracking } = setUp();
  const begun = tracking.begin(session, OPTIONS);
  await time.advance(0);
  watches[0].next([]);
  await begun;
  watches[0].error(new Error('the connection is lost'));
  expect(invalidations).toHaveLength(1);
  session.tracking!.read(NAME, at(5));
  await time.advance(10_000);
  expect(watches).toHaveLength(2);
  watches[1].next([]);
  expect(invalidations).toHaveLength(2);
  watches[1].next([{ key: Buffer.from('other'), offset: null }]);
  expect(invalidations).toHaveLength(2);
});

test('the watch is closed when its client disconnects before tracking has started', async () => {
  const { time, watches, session, tracking } = setUp();
  const begun = tracking.begin(session, OPTIONS);
  await time.advance(0);
  Object.assign(session, { ended: true });
  tracking.end(session);
  watches[0].next([]);
  await begun;
  expect(watches[0].observed).toBe(false);
});
