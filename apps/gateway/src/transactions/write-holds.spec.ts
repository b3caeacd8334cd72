import { expect, test } from '@jest/globals';
import type { LogTopic, Target } from '#command-log';
import { VirtualTime } from '../../../../libs/kernel/src/testing/index.js';
import { WriteHolds } from './write-holds.js';

const setUp = () => {
  const time = new VirtualTime();
  const held = new Set<string>();
  const nameOf = ({ topic, partition }: Target): string => `${topic}/${partition}`;
  const holds = new WriteHolds({
    noteHeld: () => undefined,
    time: { clock: time, scheduler: time },
    topics: { known: (name) => ({ name, partitions: 2 }) as LogTopic },
    holds: {
      hold: async (target) => void held.add(nameOf(target)),
      release: async (target) => void held.delete(nameOf(target)),
    },
  });
  const after = (ms: number) => new Promise<void>((resolve) => time.after(ms, resolve));
  /** Resolves with the time at which the promise has resolved. */
  const timeOf = (promise: Promise<unknown>) => time.until(promise.then(() => time.monotonicMs() - startMs));
  const startMs = time.monotonicMs();
  return { holds, held, after, timeOf };
};

test('a hold begins when the transactions under way have ended, and only new ones of its topics wait for its end', async () => {
  const { holds, held, after, timeOf } = setUp();
  void holds.pass(['a'], () => after(30));
  const granted = holds.hold('reader', ['a']);
  const waiting = holds.pass(['a', 'b'], async () => undefined);
  expect(await timeOf(holds.pass(['b'], async () => undefined))).toBe(0);
  expect([await timeOf(granted), [...held]]).toEqual([30, ['a/0', 'a/1']]);
  void after(10).then(() => holds.release('reader'));
  expect(await timeOf(waiting)).toBe(40);
  await timeOf(after(1));
  expect([...held]).toEqual([]);
});

test('a hold that nobody releases ends by itself, and the writers have a rest before all who wait share the next', async () => {
  const { holds, held, timeOf } = setUp();
  await timeOf(holds.hold('gone', ['a']));
  const next = Promise.all([holds.hold('first', ['b']), holds.hold('second', ['c'])]);
  expect(await timeOf(holds.pass(['a'], async () => undefined))).toBe(500);
  expect([await timeOf(next), [...held]]).toEqual([700, ['b/0', 'b/1', 'c/0', 'c/1']]);
  holds.close();
});
