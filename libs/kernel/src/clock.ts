import { uptime } from 'node:os';
import { eventLoopTurn } from './event-loop-turn.js';

/** Wall time, which may jump, and elapsed time, which never goes back. */
export interface Clock {
  /** Milliseconds since the Unix epoch, a whole number. May jump either way. */
  wallMs(): number;
  /** Milliseconds since an arbitrary moment; never decreases. */
  monotonicMs(): number;
  /** Milliseconds for which the machine was suspended, which the monotonic clock leaves out. A clock without this method counts 0. */
  suspendedMs?(): number;
}

/** Runs functions later. Production: the event loop's turn and setTimeout. Simulation: the one event queue. */
export interface Scheduler {
  /** Runs the task once, after the current turn and before any timer. */
  defer(task: () => void): void;
  /** Runs the task once, not before `delayMs` have passed. Returns a function that cancels it. */
  after(delayMs: number, task: () => void): () => void;
}

/** Resolves after `ms` on the scheduler. */
export const pause = (scheduler: Scheduler, ms: number): Promise<void> =>
  new Promise((resolve) => {
    scheduler.after(ms, resolve);
  });

/** Waits for the work, but no longer than `ms`. Resolves with undefined if the time has run out. */
export const waitAtMost = <T>(scheduler: Scheduler, ms: number, work: Promise<T>): Promise<T | undefined> =>
  new Promise((resolve, reject) => {
    const cancel = scheduler.after(ms, () => resolve(undefined));
    work.finally(cancel).then(resolve, reject);
  });

export const systemClock: Clock = {
  wallMs: () => Date.now(),
  monotonicMs: () => performance.now(),
  // The machine's uptime includes suspensions; hrtime does not. On macOS both do, and the uptime has only whole seconds.
  suspendedMs: () => (process.platform === 'darwin' ? 0 : uptime() * 1000 - Number(process.hrtime.bigint()) / 1e6),
};

export const systemScheduler: Scheduler = {
  defer: (task) => eventLoopTurn.defer(task),
  after: (delayMs, task) => {
    const timer = setTimeout(task, delayMs);
    return () => clearTimeout(timer);
  },
};
