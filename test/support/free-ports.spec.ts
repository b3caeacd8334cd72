import { expect, test } from '@jest/globals';
import { reservePorts } from './free-ports.js';

test('port ranges reserved concurrently do not overlap', async () => {
  const sizes = [3, 1, 6, 3, 2, 6, 1, 3];
  const ranges = await Promise.all(sizes.map((nodes) => reservePorts(nodes)));
  const hundreds = ranges.flatMap(({ basePort }, i) => Array.from({ length: sizes[i] }, (_, k) => basePort + 100 * k));
  for (const range of ranges) range.release();
  expect(new Set(hundreds).size).toBe(hundreds.length);
});

test('released port ranges can be reserved again', async () => {
  // The loop reserves more ports in total than are available.
  for (let i = 0; i < 25; i++) (await reservePorts(10)).release();
});
