import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { Problem } from '../api';
import { InputError } from '../input-error';
import { ErrorNotice } from './basics';

interface Written {
  readonly partition?: number;
  readonly offset?: number;
  readonly lastOffset?: number;
}

export type Attempt = (idempotencyKey: string) => Promise<Written | null>;

export interface Write {
  readonly busy: boolean;
  /** Resolves to whether it was committed. Nothing is sent unless `isAllowed` resolves to true. */
  run(what: string, attempt: Attempt, isAllowed?: () => Promise<boolean>): Promise<boolean>;
  /** The outcome of the last write: committed, rejected or unknown. */
  readonly outcome: JSX.Element | null;
}

/** Returns a random idempotency key. `crypto.randomUUID` is missing on pages from an insecure origin. */
const newKey = (): string =>
  [...crypto.getRandomValues(new Uint8Array(16))].map((byte) => byte.toString(16).padStart(2, '0')).join('');

const problemOf = (error: unknown): Problem => {
  if (error instanceof InputError) return new Problem(error.message, 'bad-request', 400, 'rejected');
  return error instanceof Problem ? error : new Problem(String(error), 'internal', 0, 'unknown');
};

/** Runs a write and shows its outcome. A retry after an unknown outcome has the same Idempotency-Key, so it takes effect once. */
export const useWrite = (): Write => {
  const [busy, setBusy] = useState(false);
  const [outcome, setOutcome] = useState<JSX.Element | null>(null);
  const element = useRef<HTMLDivElement>(null);
  useEffect(() => element.current?.scrollIntoView({ block: 'nearest' }), [outcome]);
  const run = async (what: string, attempt: Attempt, key = newKey()): Promise<boolean> => {
    setBusy(true);
    try {
      const written = await attempt(key);
      const offset = written?.offset ?? written?.lastOffset;
      setOutcome(
        <p class="notice good" role="status">
          <b>Committed</b> {what}
          {offset !== undefined && (
            <>
              {' at '}
              <code>
                {written?.partition ?? 0}:{offset}
              </code>
            </>
          )}
        </p>,
      );
      return true;
    } catch (error) {
      const problem = problemOf(error);
      setOutcome(
        <ErrorNotice problem={problem}>
          {problem.outcome === 'unknown' ? (
            <p>
              It may have taken effect. Trying again is safe: it counts once.{' '}
              <button type="button" onClick={() => void run(what, attempt, key)}>
                Try again
              </button>
            </p>
          ) : (
            <p>Rejected: nothing was changed.</p>
          )}
        </ErrorNotice>,
      );
      return false;
    } finally {
      setBusy(false);
    }
  };
  const runIfAllowed: Write['run'] = async (what, attempt, isAllowed) => {
    if (isAllowed !== undefined) {
      setBusy(true);
      setOutcome(null);
      if (!(await isAllowed().finally(() => setBusy(false)))) return false;
    }
    return run(what, attempt);
  };
  return { busy, run: runIfAllowed, outcome: outcome && <div ref={element}>{outcome}</div> };
};
