import { expect, test } from '@jest/globals';
import { TurnWatch } from './longest-turn.js';

const BLOCKED_MS = 30;

test('the longest event loop turn is reported with its CPU time and context switches', async () => {
  const watch = new TurnWatch();
  await new Promise((resolve) => setImmediate(resolve));
  const until = performance.now() + BLOCKED_MS;
  while (performance.now() < until);
  const report = await watch.end();
  expect(report['pause ms']).toBeGreaterThanOrEqual(BLOCKED_MS);
  expect(report['longest turn, CPU of all threads']).toBeGreaterThan(0);
  expect(report['longest turn, CPU of all threads']).toBeLessThanOrEqual(report['pause CPU ms']);
  expect(report['longest turn, times a thread was switched away from']).toBeGreaterThanOrEqual(0);
});
