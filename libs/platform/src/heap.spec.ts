import { expect, test } from '@jest/globals';
import { oldSpaceBytesMax, systemHeap } from './heap.js';

const MIB = 1024 ** 2;

test.each([
  ['--max-old-space-size=128 --max-semi-space-size=64', 320, 0, 128],
  ['--max-old-space-size=512 --max_old_space_size=128', 176, 0, 128],
  ['--max-semi-space-size=64', 704, 0, 512],
  ['', 704, 512, 512],
  ['', 4288, 0, 4096],
  ['', 512, 0, 464],
])('with the flags "%s", a heap of %i MiB and a thread of %i, the old space has %i', (flags, heap, thread, old) => {
  expect(oldSpaceBytesMax(flags, heap * MIB, thread) / MIB).toBe(old);
});

test('a full collection is reported with the bytes that have survived it', async () => {
  let stop = (): void => undefined;
  const reported = new Promise<number>((resolve) => (stop = systemHeap.onCollected(resolve)));
  const liveBytes = systemHeap.collect();
  expect(Math.abs((await reported.finally(stop)) / liveBytes - 1)).toBeLessThan(0.2);
});
