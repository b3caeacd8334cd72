import { useEffect, useRef, useState } from 'preact/hooks';
import { Problem, logins } from './api';

export interface Loaded<T> {
  /** The last result. It is kept while a newer one loads, and when reloading fails. */
  readonly data: T | null;
  readonly problem: Problem | null;
  /** Whether loading has taken long enough to show an indicator. */
  readonly slow: boolean;
  reload(): void;
}

const SLOW_MS = 300;
/** Time until the next attempt when the server was unreachable. */
const RETRY_MS = 3000;

/** Returns the result of `load`. Loads again when `name` changes, and every `everyMs` while the tab is visible. */
export const useLoaded = <T>(
  name: string,
  load: (signal: AbortSignal) => Promise<T>,
  everyMs: number | null = null,
): Loaded<T> => {
  const [state, setState] = useState<{ name: string; data: T | null; problem: Problem | null; slow: boolean }>({
    name,
    data: null,
    problem: null,
    slow: false,
  });
  const [turn, setTurn] = useState(0);
  const latest = useRef(load);
  latest.current = load;
  useEffect(() => {
    const ended = new AbortController();
    let next: ReturnType<typeof setTimeout> | undefined;
    let isLoaded = false;
    const run = async (): Promise<void> => {
      let againMs = everyMs;
      const slow = setTimeout(() => setState((old) => ({ ...old, slow: true })), SLOW_MS);
      try {
        // A tab that was opened in the background loads once, too.
        const data = document.hidden && isLoaded ? null : await latest.current(ended.signal);
        if (ended.signal.aborted) return;
        isLoaded = true;
        if (data !== null) setState({ name, data, problem: null, slow: false });
      } catch (error) {
        if (ended.signal.aborted) return;
        const problem = error instanceof Problem ? error : new Problem(String(error), 'internal', 0);
        if (problem.status === 0) againMs ??= RETRY_MS;
        setState((old) => ({ name, data: old.name === name ? old.data : null, problem, slow: false }));
      } finally {
        clearTimeout(slow);
      }
      if (againMs !== null) next = setTimeout(() => void run(), againMs);
    };
    void run();
    return () => {
      ended.abort();
      clearTimeout(next);
    };
  }, [name, turn, everyMs, logins.value]);
  const { data, problem, slow } = state;
  return { data, problem, slow, reload: () => setTurn((old) => old + 1) };
};
