import { randomBelow, type Rng } from './rng.js';

/**
 * Returns the exponential backoff for an attempt, counted from 0, between `minMs` and `maxMs`. The default bounds suit the wait for an
 * election. With `rng`, half of the delay is random jitter, so that callers that failed together do not retry together.
 */
export const retryDelayMs = (
  attempt: number,
  { rng, minMs = 5, maxMs = 100 }: { readonly rng?: Rng; readonly minMs?: number; readonly maxMs?: number },
): number => {
  const fullMs = Math.min(maxMs, minMs * 2 ** Math.min(attempt, 20));
  return rng === undefined ? fullMs : fullMs / 2 + randomBelow(rng, Math.floor(fullMs / 2) + 1);
};

/** The least time with which a rejected call is retried. An unanswered retry would make the call's outcome unknown. */
export const lastAttemptMsMin = (timeoutMs: number): number => Math.min(500, timeoutMs / 4);
