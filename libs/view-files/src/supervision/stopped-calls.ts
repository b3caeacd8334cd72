import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { Overrun, type ViewBoundary } from '#views';

/**
 * The calls that were stopped, kept in a file so that a restart with the same code does not run them again. It is a cache: without it, each
 * is stopped once more. It has hashes of the calls, and no keys.
 *
 *     { "code": hash of the code and the limit, "calls": [[id of the view, hash of the call, message, place], …] }
 */
interface Stored {
  readonly code: string;
  readonly calls: readonly (readonly [view: string, call: string, message: string, place: string | null])[];
}

export const STOPPED_CALLS_FILE = 'stopped-calls.json';

export const saveStoppedCalls = (file: string, code: string, views: readonly ViewBoundary[]): void => {
  const calls = views.flatMap(({ id, boundary }) =>
    Array.from(boundary.overruns, ([call, { message, place }]) => [id, call, message, place] as const),
  );
  if (calls.length > 0) writeFileSync(file, JSON.stringify({ code, calls } satisfies Stored), { flush: true });
};

/** Removes the file if it is damaged, or of other code. */
export const recallStoppedCalls = (file: string, code: string, views: readonly ViewBoundary[]): void => {
  if (!existsSync(file)) return;
  try {
    const stored = JSON.parse(readFileSync(file, 'utf8')) as Stored;
    if (stored.code !== code) return rmSync(file);
    for (const [view, call, message, place] of stored.calls)
      views.find(({ id }) => id === view)?.boundary.overruns.set(call, new Overrun(message, place));
  } catch {
    rmSync(file, { force: true });
  }
};
