import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { Overrun, type ViewBoundary } from '#views';

/**
 * The calls that were stopped, kept in a file so that a restart with the same code does not run them again. It is a cache: without it, each
 * is stopped once more. The id of a call has a hash of its key, and not the key.
 *
 *     { "code": hash of the code and the limit, "calls": [[id of the view, id of the call, message, place], …] }
 */
export interface StoredCalls {
  readonly code: string;
  readonly calls: readonly (readonly [view: string, call: string, message: string, place: string | null])[];
}

/** Where a node keeps the stopped calls of its views, and for which code. */
export interface CallMemory {
  readonly file: string;
  readonly code: string;
  readonly views: readonly ViewBoundary[];
}

export const STOPPED_CALLS_FILE = 'stopped-calls.json';

export const storedCallsOf = ({ code, views }: CallMemory): StoredCalls => ({
  code,
  calls: views.flatMap(({ id, boundary }) =>
    Array.from(boundary.overruns, ([call, { message, place }]) => [id, call, message, place] as const),
  ),
});

export const saveStoppedCalls = (memory: CallMemory): void => {
  const stored = storedCallsOf(memory);
  if (stored.calls.length > 0) writeFileSync(memory.file, JSON.stringify(stored), { flush: true });
};

/** Removes the file if it is damaged, of other code, or to be used only once. */
export const recallStoppedCalls = ({ file, code, views }: CallMemory, { once }: { readonly once: boolean }): void => {
  if (!existsSync(file)) return;
  try {
    const stored = JSON.parse(readFileSync(file, 'utf8')) as StoredCalls;
    if (stored.code !== code) return rmSync(file);
    for (const [view, call, message, place] of stored.calls)
      views.find(({ id }) => id === view)?.boundary.overruns.set(call, new Overrun(message, place));
    if (once) rmSync(file);
  } catch {
    rmSync(file, { force: true });
  }
};
