/**
 * Runs all pending promise reactions synchronously. The simulator's loop is synchronous, and all reactions to an event must finish before
 * the next event, or the order of events would depend on how many turns a promise takes.
 * Node's only way to do this is `process._tickCallback` (0.13 µs when idle, against some µs for awaiting setImmediate). It works only
 * outside of a promise reaction, which is why `main.ts` starts its runs from a timer.
 */
const tick: unknown = (process as unknown as Record<string, unknown>)['_tickCallback'];

export const drainMicrotasks: () => void =
  typeof tick === 'function'
    ? (tick as () => void)
    : () => {
        throw new Error('this version of Node has no way to run promise reactions synchronously');
      };
