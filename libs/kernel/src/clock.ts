import { uptime } from 'node:os';
import type { LogTime } from './brand.js';
import { eventLoopTurn } from './event-loop-turn.js';

/** Wall time, which may jump, and elapsed time, which never goes back. */
export interface Clock {
  /** Milliseconds since the Unix epoch, a whole number. May jump either way, so a node uses `logTimeNow` instead. */
  wallMs(): number;
  /** Milliseconds since an arbitrary moment; never decreases. */
  monotonicMs(): number;
  /** Milliseconds for which the machine was suspended, which the monotonic clock leaves out. A clock without this method counts 0. */
  suspendedMs?(): number;
  /** True for a clock that a test puts forward. Its jumps stand for time in which the node works, and not for outages. */
  readonly skipsWorkingTime?: boolean | undefined;
  /** The median of the cluster's clocks, in ms since the Unix epoch. It is null, or the method is absent, where no cluster is known. */
  medianMs?(): number | null;
}

/** A machine's clock counts as right while it is this close to the median. The median is only known to within the delay of a message. */
const AGREEMENT_MS = 500;

/**
 * Returns the present as the cluster's logs have it: the median of the nodes' clocks, which log time follows. A node uses it for every time
 * that it stores, sends or compares with a stored one. Its own wall clock may be an hour ahead for two seconds, and a stream's watermark
 * that was taken from it would stay there for the hour.
 *
 * A partition's log time can be later: by a second after an election, or by more after most clocks were ahead. A barrier tells it exactly.
 */
export const logTimeNow = (clock: Clock): LogTime => {
  const ownMs = clock.wallMs();
  const medianMs = clock.medianMs?.() ?? ownMs;
  return Math.floor(Math.abs(medianMs - ownMs) <= AGREEMENT_MS ? ownMs : medianMs) as LogTime;
};

/** Returns the machine's clock, completed by a source of the cluster's median. */
export const withMedian = (clock: Clock, medianMs: () => number | null): Clock => ({
  wallMs: () => clock.wallMs(),
  monotonicMs: () => clock.monotonicMs(),
  suspendedMs: () => clock.suspendedMs?.() ?? 0,
  skipsWorkingTime: clock.skipsWorkingTime,
  medianMs,
});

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
    const timer = setTimeout(task, Math.max(0, delayMs));
    return () => clearTimeout(timer);
  },
};
