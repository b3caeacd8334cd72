import { describe, expect, test } from '@jest/globals';
import { VirtualTime } from './testing/index.js';
import { ReturningCallers } from './returning-callers.js';

const setUp = () => {
  const time = new VirtualTime();
  let waitsEnded = 0;
  const returning = new ReturningCallers({ clock: time, scheduler: time }, () => waitsEnded++);
  return { time, returning, waitsEnded: () => waitsEnded };
};

describe('callers who write again as soon as they are answered', () => {
  test('are awaited until all have returned', () => {
    const { time, returning, waitsEnded } = setUp();
    returning.batchEnded(25, 25);
    expect(returning.shouldWait(26)).toBe(true);
    expect(returning.shouldWait(49)).toBe(true);
    expect(returning.shouldWait(50)).toBe(false);
    time.pass(100);
    expect(waitsEnded()).toBe(0);
  });

  test('are awaited for at most a millisecond', () => {
    const { time, returning, waitsEnded } = setUp();
    returning.batchEnded(10, 0);
    expect(returning.shouldWait(8)).toBe(true);
    time.pass(1);
    expect(waitsEnded()).toBe(1);
    expect(returning.shouldWait(8)).toBe(false);
  });

  test('are not awaited for the next 16 batches if most did not return', () => {
    const { time, returning } = setUp();
    returning.batchEnded(10, 0);
    expect(returning.shouldWait(1)).toBe(true);
    time.pass(1);
    const waits = Array.from({ length: 17 }, () => {
      returning.batchEnded(10, 0);
      return returning.shouldWait(1);
    });
    expect(waits).toEqual([...Array.from({ length: 16 }, () => false), true]);
  });
});

test('a single caller never waits', () => {
  const { time, returning } = setUp();
  expect(returning.shouldWait(1)).toBe(false);
  returning.batchEnded(1, 0);
  expect(returning.shouldWait(1)).toBe(false);
  returning.batchEnded(10, 0);
  time.pass(6);
  expect(returning.shouldWait(1)).toBe(false);
  expect(time.pendingTimers).toBe(0);
});
