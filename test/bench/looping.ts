import type { Contender, Sample } from './bench.js';
import { runInFlight } from './in-flight.js';

/** Operations in flight during every warm-up, whatever the case, so that the JIT compiler sees hot code. */
export const WARM_UP_IN_FLIGHT = 64;

/** `256 in flight, stale` → 256. */
export const leadingNumber = (which: string): number => Number(which.split(' ')[0]);

/** Returns a contender that keeps the case's number of operations in flight. All systems are measured with this loop. */
export const looping = (parts: {
  readonly description: string;
  /** Begins with the number in flight. */
  readonly which: string;
  readonly operation: (n: number) => Promise<unknown>;
  readonly measured: (work: () => Promise<Sample>) => Promise<Sample>;
  readonly stop: () => Promise<void>;
}): Contender => {
  const { description, which, operation, measured, stop } = parts;
  return {
    description,
    run: (seconds) => measured(() => runInFlight({ inFlight: leadingNumber(which), seconds }, operation)),
    warmUp: (seconds) => runInFlight({ inFlight: WARM_UP_IN_FLIGHT, seconds }, operation),
    stop,
  };
};
