/** A program that has the watchdog stop calls of many shapes, and prints what became of each. With the argument `thread`, it runs in one. */
import { setImmediate } from 'node:timers/promises';
import { Worker, isMainThread } from 'node:worker_threads';
import { watchCalls } from '#view-files';
import { Boundary, Overrun } from '#views';

const WARM_UP_CALLS = 20_000;
const rows = Array.from({ length: 400_000 }, (_, i) => ({ i }));
const backtracks = (letters: number): boolean => /^(a+)+$/.test(`${'a'.repeat(letters)}!`);
const fibonacci = (n: number): number => (n < 2 ? n : fibonacci(n - 1) + fibonacci(n - 2));
const forEver = (work: () => unknown): void => {
  for (;;) work();
};

/** V8 pauses in another way in each of these: at a statement, in an empty loop, in an expression, or in a slow built-in function. */
const SHAPES: Record<string, () => unknown> = {
  empty: () => {
    for (;;);
  },
  recursion: () => fibonacci(70),
  expression: () => backtracks(70),
  expressions: () => forEver(() => backtracks(22)),
  json: () => forEver(() => JSON.stringify(rows)),
  copy: () => forEver(() => rows.concat(rows, rows, rows)),
  sort: () => forEver(() => rows.toSorted((a, b) => b.i - a.i)),
  wait: () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0),
};

const stopAll = async (): Promise<void> => {
  watchCalls({ timeMaxMs: 200, stopped: () => undefined, failed: (error) => console.log(error) });
  const boundary = new Boundary({ kind: 'topic', name: 'shapes', declaredAt: null }, []);
  const call = (shape: () => unknown, hangs: boolean): unknown =>
    boundary.run({ key: null, logTime: null }, () => hangs && shape());
  for (const [name, shape] of Object.entries(SHAPES)) {
    // The boundary's frame is then part of optimized code.
    for (let i = 0; i < WARM_UP_CALLS; i++) call(shape, false);
    await setImmediate();
    const pending = Promise.resolve().then(() => 'and other work went on');
    try {
      call(shape, true);
    } catch (thrown) {
      console.log(name, thrown instanceof Overrun ? 'was stopped' : thrown, await pending);
    }
  }
};

if (isMainThread && process.argv[2] === 'thread') void new Worker(new URL(import.meta.url));
else await stopAll();
