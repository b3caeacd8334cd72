import { AsyncLocalStorage } from 'node:async_hooks';
import { TidelineError } from '#kernel';
import type { ViewReads } from './followed-reads.js';
import type { SharedWatches } from './shared-watches.js';

/** One call of a function of `live` or `atOneMoment`. The reads that the function makes go through it. */
export interface Run {
  readonly of: 'live' | 'atOneMoment';
  readonly isRunning: boolean;
  /** Returns the reads of the client that has these watches. */
  readsOf(watches: SharedWatches): ViewReads;
}

/** All clients share the storage, so that a function may read with several. */
const runs = new AsyncLocalStorage<Run | undefined>();

export const withinRun = <Result>(run: Run, read: () => Result): Result => runs.run(run, read);

/** Connections and timers that a read begins are shared with other callers, so they must not belong to its run. */
export const outsideRuns = <Result>(work: () => Result): Result => runs.run(undefined, work);

/** Returns the run whose function the caller is part of. A timer or a socket may outlive the function that made it. */
export const currentRun = (): Run | undefined => {
  const run = runs.getStore();
  return run?.isRunning === true ? run : undefined;
};

/** @throws TidelineError `bad-request` within the function of `live` or `atOneMoment` */
export const refuseInLive = (what: string): void => {
  const run = currentRun();
  if (run === undefined) return;
  const rule = `it ${run.of === 'live' ? 'runs again and again' : 'may run more than once'}, and may only read entries of views`;
  throw new TidelineError('bad-request', `the function of ${run.of} cannot ${what}: ${rule}`);
};
