import { RunningStopwatch } from './running-stopwatch.js';

const POLL_MS = 100;
const realSetInterval = setInterval;

/** Simulated time never stalls, and the timer of a `RunningStopwatch` would add events to the simulation. */
const startStopwatch = (): Pick<RunningStopwatch, 'ms' | 'close'> => {
  if (setInterval === realSetInterval) return new RunningStopwatch();
  const startMs = performance.now();
  return {
    get ms() {
      return performance.now() - startMs;
    },
    close: () => undefined,
  };
};

/**
 * Polls until the condition holds. The time in which the machine stalls does not count towards the timeout.
 * @throws (rejects) on timeout, and when `condition` rejects
 */
export const untilTrue = async (what: string, condition: () => Promise<boolean>, timeoutMs = 30_000): Promise<void> => {
  const stopwatch = startStopwatch();
  try {
    while (!(await condition())) {
      if (stopwatch.ms > timeoutMs) throw new Error(`waited ${timeoutMs} ms for ${what}`);
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    }
  } finally {
    stopwatch.close();
  }
};
