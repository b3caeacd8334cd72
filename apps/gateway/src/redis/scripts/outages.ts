import { TidelineError, isRegionUnreachable, toTidelineError, type Outcome } from '#kernel';
import type { Reply } from '#redis';
import { replyOf } from '../errors.js';

/** Whether an error comes from a node that is away, so that the script is tried again. A full disk, a lost region or an open transaction may last. */
export const isOutage = (error: unknown): error is TidelineError =>
  error instanceof TidelineError &&
  // A host that has just started may not know the view yet. An append whose producer id was evicted gets a new one when it is repeated.
  (error.retriable || error.code === 'unknown-view' || error.code === 'session-expired') &&
  error.code !== 'storage-full' &&
  error.code !== 'transaction-open' &&
  // A node whose log cannot be written ends, and another takes over.
  (error.code !== 'internal' || 'failedLog' in error.details) &&
  !isRegionUnreachable(error);

export const withOutcome = (thrown: unknown, outcome: Outcome): TidelineError => {
  const { code, message, details } = toTidelineError(thrown);
  return new TidelineError(code, message, { outcome, details, cause: thrown });
};

/** Returns the reply of a script that ends with an error. `isInDoubt` is true if this attempt or an earlier one may take effect. */
export const failureReply = (error: unknown, isInDoubt: boolean): Reply =>
  replyOf(isInDoubt ? withOutcome(error, 'unknown') : error, { wrote: isInDoubt });
