import { assert, type Scheduler } from '#kernel';
import { TimerHeap, type Timer } from '../../libs/kernel/src/testing/index.js';
import { drainMicrotasks } from './microtasks.js';

/** The owner of an event: a node by its id, 0 the world, from 100 on clients. */
export type Owner = number;

interface OwnedTimer extends Timer {
  readonly owner: Owner;
}

/** The most deferred tasks of one event. More are taken for an endless loop. */
const TASKS_PER_EVENT_MAX = 100_000;
/** The most events of one run. This ends a run whose virtual time stands still, at the same event on every machine. */
export const EVENTS_MAX = 5_000_000;

/**
 * Virtual time and the queue of all events. An event is a task together with all tasks that it defers and all promise reactions.
 * The checkers run after each event. Events of the same moment run in the order in which they were scheduled.
 */
export class EventQueue {
  /** Milliseconds since the start. */
  now = 0;
  events = 0;
  /** The owner of the event that runs, or ran last. */
  owner: Owner = 0;
  private order = 0;
  private deferred: (() => void)[] = [];
  private readonly timers = new TimerHeap<OwnedTimer>();
  /** The end of each owner's pause, until which its events wait. */
  private readonly pausedUntil = new Map<Owner, number>();

  get size(): number {
    return this.timers.size;
  }

  after(delayMs: number, owner: Owner, task: () => void): () => void {
    const timer: OwnedTimer = { at: this.now + (delayMs > 0 ? delayMs : 0), order: this.order++, owner, task };
    this.timers.push(timer);
    return () => {
      timer.task = null;
    };
  }

  defer(task: () => void): void {
    this.deferred.push(task);
  }

  /** Returns the scheduler for one life of one owner. `rate` is the speed of its timers. */
  scheduler(owner: Owner, isAlive: () => boolean, rate = 1): Scheduler {
    return {
      defer: (task) => this.defer(() => isAlive() && task()),
      after: (delayMs, task) => this.after(delayMs / rate, owner, () => isAlive() && task()),
    };
  }

  pause(owner: Owner, ms: number): void {
    this.pausedUntil.set(owner, this.now + ms);
  }

  isPaused(owner: Owner): boolean {
    return (this.pausedUntil.get(owner) ?? 0) > this.now;
  }

  resume(owner: Owner): void {
    this.pausedUntil.delete(owner);
  }

  /** Runs the next event if it is due by `until`; returns its owner, −1 when there is none. */
  step(until: number): Owner {
    for (;;) {
      const { first } = this.timers;
      if (first === undefined || first.at > until) return -1;
      this.timers.pop();
      const { task, owner } = first;
      if (task === null) continue;
      if (first.at > this.now) this.now = first.at;
      if (this.pausedUntil.size > 0) {
        const paused = this.pausedUntil.get(owner);
        if (paused !== undefined) {
          if (paused > this.now) {
            // The timer keeps its `order`, which decides among the events that were postponed.
            first.at = paused;
            this.timers.push(first);
            continue;
          }
          this.pausedUntil.delete(owner);
        }
      }
      assert(this.events < EVENTS_MAX, 'a run comes to an end');
      this.events++;
      this.owner = owner;
      task();
      this.settle();
      return owner;
    }
  }

  /** Runs deferred tasks and promise reactions until none is left. */
  settle(): void {
    drainMicrotasks();
    for (let count = 0; this.deferred.length > 0;) {
      const tasks = this.deferred;
      this.deferred = [];
      count += tasks.length;
      assert(count < TASKS_PER_EVENT_MAX, 'an event comes to an end');
      for (let i = 0; i < tasks.length; i++) {
        tasks[i]();
        drainMicrotasks();
      }
    }
  }
}
