import { expect, test } from '@jest/globals';
import { systemMachine } from '#platform';
import { OpenStreams, STREAMS_ON_FULL_HEAP } from './open-streams.js';

test('a full heap refuses further watches, until a collection finds room', () => {
  let [nowMs, liveBytes] = [0, 0.95e9];
  const streams = new OpenStreams(10_000, {
    clock: { monotonicMs: () => nowMs, wallMs: () => nowMs },
    memory: { ...systemMachine.memory, heapBytesMax: () => 1e9 },
    heap: { usedBytes: () => 0.95e9, collect: () => liveBytes, onCollected: () => () => undefined },
  });
  const add = () => streams.add('watches', () => undefined);
  for (let n = 0; n < STREAMS_ON_FULL_HEAP; n++) add();
  expect(add).toThrow(/heap has .* in use, with 256 tails and watches: raise --max-old-space-size/);
  [nowMs, liveBytes] = [2000, 0.5e9];
  add();
  expect(streams.count).toBe(STREAMS_ON_FULL_HEAP + 1);
});
