import { TidelineError } from '#kernel';

/** The message of a timeout on this side of a connection. A gateway's own timeout says what it has waited for. */
export const NO_ANSWER = 'no answer in time';
/** An attempt of this length has waited for something, and was not just turned away. */
const WAITED_MS = 1_000;

/** Two messages about one cause may differ in a node's number or in a figure of progress. */
const causeOf = ({ message }: TidelineError): string => message.replace(/\d+/g, '');

const withEarlier = (error: TidelineError, earlier: TidelineError | null): TidelineError => {
  if (earlier === null) return error;
  const { code, message, outcome, details } = error;
  return new TidelineError(code, `${message}; before that: ${earlier.message}`, { outcome, details, cause: earlier });
};

/**
 * The failed attempts of one call. They decide which error the call ends with when its time is over. The last attempt alone may mislead:
 * a read that has waited nine seconds for a full topic may meet a starting node in the tenth.
 */
export class FailedAttempts {
  private behindOpen: TidelineError | null = null;
  private notReady: TidelineError | null = null;
  private explainedTimeout: TidelineError | null = null;
  private firstWait: TidelineError | null = null;

  /** Notes a failed attempt, and returns the call's error in case this attempt is its last. */
  add(error: TidelineError, tookMs: number): TidelineError {
    const isUnanswered = error.message === NO_ANSWER;
    if (error.code === 'transaction-open') this.behindOpen = error;
    if (error.code === 'not-ready') this.notReady = error;
    if (error.code === 'timeout' && !isUnanswered) this.explainedTimeout = error;
    if (tookMs >= WAITED_MS && !isUnanswered) this.firstWait ??= error;
    if (error.code === 'timeout' && this.behindOpen !== null) return this.behindOpen;
    const { firstWait, notReady, explainedTimeout } = this;
    // The last attempt may be too short for its gateway to name what all have waited for.
    const earlier = error.code === 'timeout' ? (notReady ?? (isUnanswered ? explainedTimeout : null)) : null;
    const isNamed = firstWait === null || [error, earlier ?? error].map(causeOf).includes(causeOf(firstWait));
    return withEarlier(withEarlier(error, earlier), isNamed ? null : firstWait);
  }
}
