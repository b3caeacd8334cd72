import { expect, test } from '@jest/globals';
import { logTimeNow, withMedian } from './clock.js';

const machine = { wallMs: () => 1_000_000, monotonicMs: () => 0 };

test.each([
  ['no median is known', null, 1_000_000],
  ['the median is within the delay of a message', 999_800.5, 1_000_000],
  ['the machine is ahead of the median', 400_000.5, 400_000],
  ['the machine is behind the median', 4_600_000, 4_600_000],
])('log time if %s', (_, medianMs, expected) => {
  expect(logTimeNow(withMedian(machine, () => medianMs))).toBe(expected);
});
