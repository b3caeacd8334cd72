import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';
import { z } from 'zod';

const rows = Array.from({ length: 100_000 }, (_, i) => ({ i }));
const ids = rows.map(({ i }) => `id-${i}`);
const sizes = rows.map(({ i }) => Math.sin(i));
const backtracks = (letters: number): boolean => /^(a+)+$/.test(`${'a'.repeat(letters)}!`);
const fibonacci = (n: number): number => (n < 2 ? n : fibonacci(n - 1) + fibonacci(n - 2));
const forEver = (work: () => unknown): never => {
  for (;;) work();
};
const spin = (): never => {
  for (;;);
};
function* counting(): Generator<number> {
  for (let n = 0; ; n++) yield n;
}

/** Calls that never return, and that the watchdog can stop. V8 pauses in another way in each: at a statement, within one, or in a built-in function. */
export const ENDLESS_SHAPES: Record<string, () => unknown> = {
  empty: spin,
  recursion: () => fibonacci(70),
  expression: () => backtracks(70),
  expressions: () => forEver(() => backtracks(22)),
  json: () => forEver(() => JSON.stringify(rows)),
  copy: () => forEver(() => rows.concat(rows, rows, rows)),
  sort: () => forEver(() => rows.toSorted((a, b) => b.i - a.i)),
  wait: () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0),
  condition: () => {
    while (!ids.includes('missing'));
  },
  statement: () => {
    for (;;) Float64Array.from(sizes).sort();
  },
  retry: () => {
    for (;;)
      try {
        JSON.parse('{');
      } catch {}
  },
  finally: () => {
    try {
      spin();
    } finally {
      spin();
    }
  },
  getter: () => JSON.stringify(Object.defineProperty({}, 'total', { enumerable: true, get: spin })),
  comparator: () => [2, 1].toSorted(spin),
  replacer: () => 'a'.replace(/a/, () => String(backtracks(70))),
  iteration: () => {
    for (const n of counting()) if (n < 0) return;
  },
  refinement: () => z.object({ title: z.string().refine(spin) }).parse({ title: '' }),
  context: () => new AsyncLocalStorage().run(1, spin),
};

/** Calls for which the watchdog must end the process. */
export const FATAL_SHAPES: Record<string, () => unknown> = {
  scope: () => new AsyncResource('shape').runInAsyncScope(spin),
};
