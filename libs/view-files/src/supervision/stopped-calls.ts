import { readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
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

/** A write that fails leaves the earlier file as it was. */
export const saveStoppedCalls = (memory: CallMemory): void => {
  const stored = storedCallsOf(memory);
  if (stored.calls.length === 0) return;
  writeFileSync(`${memory.file}.tmp`, JSON.stringify(stored), { flush: true });
  renameSync(`${memory.file}.tmp`, memory.file);
};

/**
 * Adds the file's calls to those that the views know. Removes the file if it is damaged, of other code, or to be used only once.
 * @throws Node's error if the disk fails. The file then stays, so the call can be repeated.
 */
export const recallStoppedCalls = ({ file, code, views }: CallMemory, { once }: { readonly once: boolean }): void => {
  let text: string;
  try {
    text = readFileSync(file, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return;
    throw error;
  }
  const stored = storedCallsIn(text);
  if (stored?.code !== code) return rmSync(file, { force: true });
  // If the file has a call twice, the later entry is the one with the place.
  for (const [view, call, message, place] of stored.calls.toReversed()) {
    const overruns = views.find(({ id }) => id === view)?.boundary.overruns;
    if (overruns?.has(call) === false) overruns.set(call, new Overrun(message, place));
  }
  if (once) rmSync(file, { force: true });
};

/** Returns null if the text is damaged. */
const storedCallsIn = (text: string): StoredCalls | null => {
  try {
    const stored = JSON.parse(text) as StoredCalls | null;
    return Array.isArray(stored?.calls) && stored.calls.every(Array.isArray) ? stored : null;
  } catch (error) {
    if (error instanceof SyntaxError) return null;
    throw error;
  }
};
