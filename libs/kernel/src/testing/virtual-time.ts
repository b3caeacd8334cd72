import { assert, type Clock, type Scheduler } from '../index.js';
import { TimerHeap, type Timer } from './timer-heap.js';

/** More consecutive tasks than this are taken for an endless loop. */
const STEPS_MAX = 1_000_000;
/** Turns of the event loop without a new task after which all promise chains are taken to have settled. */
const PROMISE_TURNS = 8;

/**
 * Clock and scheduler of a test. Time passes only when the test advances it, and the order is deterministic: deferred tasks run before
 * timers, and timers with the same due time run in the order in which they were set.
 *
 * `step`, `pass` and `runUntil` are for code that works by callbacks. `settle`, `advance` and `until` wait for promises, too.
 */
export class VirtualTime implements Clock, Scheduler {
  private now = 0;
  private order = 0;
  private deferred: (() => void)[] = [];
  private readonly timers = new TimerHeap<Timer>();
  /** An offset that is added to the wall clock. */
  wallOffsetMs = 0;

  constructor(private readonly epochMs = 1_700_000_000_000) {}

  wallMs(): number {
    return Math.floor(this.epochMs + this.now + this.wallOffsetMs);
  }

  monotonicMs(): number {
    return this.now;
  }

  defer(task: () => void): void {
    this.deferred.push(task);
  }

  after(delayMs: number, task: () => void): () => void {
    const timer: Timer = { at: this.now + Math.max(0, delayMs), order: this.order++, task };
    this.timers.push(timer);
    return () => {
      timer.task = null;
    };
  }

  get pendingTimers(): number {
    return this.timers.pending;
  }

  /** Drops all tasks, as when their process has ended. */
  clear(): void {
    this.deferred = [];
    this.timers.clear();
  }

  /** Runs the next task and advances time to it. Returns false if no task is due by `end`. */
  step(end = Infinity): boolean {
    const deferred = this.deferred.shift();
    if (deferred !== undefined) {
      deferred();
      return true;
    }
    while (this.timers.first?.task === null) this.timers.pop();
    if (this.timers.first === undefined || this.timers.first.at > end) return false;
    const { at, task } = this.timers.pop()!;
    this.now = Math.max(this.now, at);
    task!();
    return true;
  }

  pass(ms: number): void {
    const end = this.now + ms;
    for (let steps = 0; this.step(end); steps++) assert(steps < STEPS_MAX, 'time goes on after a number of tasks');
    this.now = end;
  }

  /** Runs tasks until the condition holds and nothing is deferred. Throws if that does not happen within `timeoutMs`. */
  runUntil(condition: () => boolean, timeoutMs = 60_000, what = 'the condition holds'): void {
    const end = this.now + timeoutMs;
    for (;;) {
      for (let steps = 0; this.deferred.length > 0; steps++) {
        assert(steps < STEPS_MAX, 'time goes on after a number of tasks');
        this.step();
      }
      if (condition()) return;
      if (!this.step(end)) throw new Error(`not within ${timeoutMs} ms of virtual time: ${what}`);
    }
  }

  /** Runs deferred tasks and promise reactions until none are left. Time does not advance. */
  async settle(): Promise<void> {
    for (let quiet = 0; quiet < PROMISE_TURNS; quiet++) {
      const tasks = this.deferred;
      this.deferred = [];
      for (const task of tasks) task();
      if (tasks.length > 0) quiet = -1;
      await new Promise((resolve) => {
        setImmediate(resolve);
      });
    }
  }

  async advance(ms: number): Promise<void> {
    const end = this.now + ms;
    do await this.settle();
    while (this.step(end));
    this.now = end;
  }

  /** Lets time pass until the promise is settled, at most `limitMs`. */
  async until<T>(promise: Promise<T>, limitMs = 60_000): Promise<T> {
    let isSettled = false;
    const mark = (): void => {
      isSettled = true;
    };
    promise.then(mark, mark);
    const end = this.now + limitMs;
    for (;;) {
      await this.settle();
      if (isSettled) return promise;
      if (!this.step(end)) throw new Error(`not settled within ${limitMs} ms of virtual time`);
    }
  }
}
