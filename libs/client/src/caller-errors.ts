import { TidelineError, type ErrorCode } from '#kernel';
import type { KeyInput } from './values.js';

/** Carries what a user's own function has thrown, which reaches the caller unchanged. */
export class OwnError {
  constructor(readonly thrown: unknown) {}
}

/** Errors that concern one key, and that the server words without it. */
const ABOUT_A_KEY: ReadonlySet<ErrorCode> = new Set(['condition-failed', 'wrong-type']);
const KEY_CHARS_MAX = 128;

const quoted = (key: KeyInput): string =>
  JSON.stringify(
    Buffer.from(key as string)
      .toString()
      .slice(0, KEY_CHARS_MAX),
  );

const throwAnew = (error: unknown, subject: string | null): never => {
  if (error instanceof OwnError) throw error.thrown;
  if (!(error instanceof TidelineError)) throw error;
  const { code, message, outcome, details, cause } = error;
  throw new TidelineError(code, subject === null ? message : `${subject}: ${message}`, { outcome, details, cause });
};

/**
 * The handler of a call's rejection. An error is made where an answer arrives, and may be shared by all calls of a batch. Made anew in a
 * promise's handler, it gets a stack with the functions that await the call, and a call that succeeds pays for no stack.
 */
export const atCaller = (error: unknown): never => throwAnew(error, null);

/** Returns a handler like `atCaller` that also names the key which an error is about. */
export const atCallerOf =
  (view: string, key: KeyInput) =>
  (error: unknown): never =>
    throwAnew(error, ABOUT_A_KEY.has((error as TidelineError)?.code) ? `key ${quoted(key)} of ${view}` : null);

/** Returns a handler like `atCaller` that also names the idempotency key which another request has used. */
export const atCallerWith =
  (idempotencyKey: string | undefined) =>
  (error: unknown): never => {
    const isConflict = (error as TidelineError)?.code === 'idempotency-conflict' && idempotencyKey !== undefined;
    return throwAnew(error, isConflict ? `idempotency key ${quoted(idempotencyKey)}` : null);
  };
