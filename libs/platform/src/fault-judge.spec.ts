import { expect, test } from '@jest/globals';
import { FaultJudge, START_STALL_MS_MAX, type Fault } from './fault-judge.js';

const GRACE_MS = 5000;

const newJudge = () => {
  let nowMs = 0;
  const judge = new FaultJudge({ monotonicMs: () => nowMs }, GRACE_MS);
  const isReadyAfter = (ms: number, fault: Partial<Fault> = {}): boolean => {
    nowMs += ms;
    return judge.failed({ detail: 'wrong', isOwn: false, ...fault }).shared === true;
  };
  return { judge, isReadyAfter };
};

test('a node that starts waits while there is progress, and no longer', () => {
  const { isReadyAfter } = newJudge();
  for (const progress of [1, 2, 3]) expect(isReadyAfter(START_STALL_MS_MAX, { progress })).toBe(false);
  expect(isReadyAfter(START_STALL_MS_MAX - 1, { progress: 3 })).toBe(false);
  expect(isReadyAfter(1, { progress: 3 })).toBe(true);
  expect(isReadyAfter(1, { progress: 4 })).toBe(true);
});

test('a node that starts waits without a limit while the fault is its own', () => {
  const { isReadyAfter } = newJudge();
  for (const ms of [0, 3_600_000]) expect(isReadyAfter(ms, { isOwn: true })).toBe(false);
  expect(isReadyAfter(1)).toBe(false);
});

test('a node that has been ready is unready only for a fault of its own that lasts', () => {
  const { judge, isReadyAfter } = newJudge();
  judge.passed();
  expect(isReadyAfter(3_600_000)).toBe(true);
  expect([0, GRACE_MS - 1, 1].map((ms) => isReadyAfter(ms, { isOwn: true }))).toEqual([true, true, false]);
  judge.passed();
  expect(isReadyAfter(1, { isOwn: true })).toBe(true);
});
