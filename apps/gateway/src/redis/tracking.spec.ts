import { expect, test } from '@jest/globals';
import { Subject } from 'rxjs';
import { VirtualTime } from '../../../../libs/kernel/src/testing/index.js';
import type { RedisServer } from './redis-server.js';
import type { RedisSession } from './redis-session.js';
import { Tracking } from './tracking.js';

const setUp = () => {
  const time = new VirtualTime();
  const watches: Subject<readonly Buffer[]>[] = [];
  const changedKeys = (): Subject<readonly Buffer[]> => {
    const watch = new Subject<readonly Buffer[]>();
    watches.push(watch);
    return watch;
  };
  const server = {
    settings: { databases: ['default'] },
    database: () => Promise.resolve({ name: 'default', partitions: 1 }),
    services: { time: { clock: time, scheduler: time }, reads: { changedKeys } },
  } as unknown as RedisServer;
  const invalidations: unknown[] = [];
  const client = { pushAfterReplies: ({ value }: { value: unknown[] }) => invalidations.push(value[1]) };
  const session = { version: 3, database: 0, caching: false, tracking: null, client } as unknown as RedisSession;
  return { time, watches, invalidations, session, tracking: new Tracking(server) };
};
const OPTIONS = { prefixes: null, choice: null, redirect: 0 };

test("a key read while its partition's watch is broken is invalidated once the next watch is live", async () => {
  const { time, watches, invalidations, session, tracking } = setUp();
  const begun = tracking.begin(session, OPTIONS);
  await time.advance(0);
  watches[0].next([]);
  await begun;
  watches[0].error(new Error('the connection is lost'));
  expect(invalidations).toHaveLength(1);
  tracking.read(session, [Buffer.from('k')]);
  await time.advance(10_000);
  expect(watches).toHaveLength(2);
  watches[1].next([]);
  expect(invalidations).toHaveLength(2);
  watches[1].next([Buffer.from('other')]);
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
