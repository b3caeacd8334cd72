import { TidelineError, toTidelineError } from '#kernel';

/**
 * Returns the error as one that nobody retries if a limit of Kafka's transactions has caused it, and otherwise null. The limits of open
 * transactions refuse as `overloaded`. So does a node's memory for requests, which names its option and has room again in a moment.
 */
export const limitRefusalOf = (thrown: unknown): TidelineError | null => {
  const error = toTidelineError(thrown);
  const { code, message, details } = error;
  if (!('limit' in details)) return null;
  if (code === 'overloaded' && !('option' in details)) return new TidelineError('no-room', message, { details });
  return code === 'no-room' || code === 'request-too-large' ? error : null;
};
