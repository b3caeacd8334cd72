import { describe, expect, test } from '@jest/globals';
import type { Scheduler } from './clock.js';
import { afterRunningTime } from './running-time.js';

/** A fake event loop. Like Node's, each pass runs due timers, then socket reads, then deferred tasks. */
class EventLoop implements Scheduler {
  nowMs = 0;
  private timers: { readonly dueMs: number; readonly task: () => void }[] = [];
  private deferred: (() => void)[] = [];
  readSockets: () => void = () => undefined;

  defer(task: () => void): void {
    this.deferred.push(task);
  }
  after(delayMs: number, task: () => void): () => void {
    const timer = { dueMs: this.nowMs + delayMs, task };
    this.timers.push(timer);
    return () => {
      this.timers = this.timers.filter((other) => other !== timer);
    };
  }
  get timerCount(): number {
    return this.timers.length;
  }

  stall(durationMs: number): void {
    this.nowMs += durationMs;
    const due = this.timers.filter(({ dueMs }) => dueMs <= this.nowMs);
    this.timers = this.timers.filter(({ dueMs }) => dueMs > this.nowMs);
    for (const { task } of due) task();
    this.readSockets();
    for (const task of this.deferred.splice(0)) task();
  }
  run(durationMs: number): void {
    for (let i = 0; i < durationMs; i++) this.stall(1);
  }
}

/** Starts a timeout, and records when its task runs. */
const startTimeout = (delayMs: number) => {
  const loop = new EventLoop();
  const ranAtMs: number[] = [];
  const cancel = afterRunningTime(loop, delayMs, () => ranAtMs.push(loop.nowMs));
  return { loop, ranAtMs, cancel };
};

describe('a timeout in running time', () => {
  test.each([0, 1, 3, 30, 100, 101, 1000])('of %i ms fires on time if the process does not stall', (delayMs) => {
    const { loop, ranAtMs } = startTimeout(delayMs);
    loop.run(Math.max(0, delayMs - 1));
    expect(ranAtMs).toEqual([]);
    loop.run(4);
    expect(ranAtMs).toEqual([Math.max(delayMs, 1)]);
    expect(loop.timerCount).toBe(0);
  });

  test('does not fire after a stall until three quarters of it have passed in running time', () => {
    for (let atMs = 0; atMs < 100; atMs++) {
      const { loop, ranAtMs } = startTimeout(100);
      loop.run(atMs);
      loop.stall(10_000);
      loop.run(74 - atMs);
      expect(ranAtMs.length).toBe(atMs < 75 ? 0 : 1);
      loop.run(100);
      expect(ranAtMs.length).toBe(1);
    }
  });

  test('fires eventually, even if the process stalls repeatedly', () => {
    const { loop, ranAtMs } = startTimeout(100);
    for (let i = 0; i < 4; i++) {
      expect(ranAtMs).toEqual([]);
      loop.stall(10_000);
    }
    expect(ranAtMs).toEqual([40_000]);
  });

  test('can be cancelled by socket input that is read after a stall', () => {
    const { loop, ranAtMs, cancel } = startTimeout(100);
    loop.run(90);
    loop.readSockets = cancel;
    loop.stall(10_000);
    loop.run(100);
    expect(ranAtMs).toEqual([]);
    expect(loop.timerCount).toBe(0);
  });
});
