import { expect, test } from '@jest/globals';
import { ByteRate } from './byte-rate.js';

test('bytes are throttled to the configured rate, and not at all without one', () => {
  let nowMs = 5000;
  const rate = new ByteRate({ monotonicMs: () => nowMs, wallMs: () => 0 });
  rate.passed(10 ** 9);
  expect(rate.waitMs).toBe(0);
  rate.bytesPerSecond = 1000;
  let passed = 0;
  for (const endMs = nowMs + 60_000; nowMs < endMs; nowMs += Math.max(1, rate.waitMs)) {
    rate.passed(300);
    passed += 300;
  }
  expect(passed / 60).toBeGreaterThan(990);
  expect(passed / 60).toBeLessThan(1010);
});
