/**
 * A program that has the watchdog stop calls of many shapes, and prints what became of each. Its first argument is `main` or `thread`, and
 * says where they run. Further arguments choose among the shapes.
 */
import { setImmediate } from 'node:timers/promises';
import { Worker, isMainThread } from 'node:worker_threads';
import { watchCalls } from '#view-files';
import { Boundary, Overrun } from '#views';
import { ENDLESS_SHAPES, FATAL_SHAPES } from './endless-shapes.js';

const WARM_UP_CALLS = 20_000;
const SHAPES = { ...ENDLESS_SHAPES, ...FATAL_SHAPES };
const [where, ...chosen] = process.argv.slice(2);

const stopAll = async (): Promise<void> => {
  watchCalls({ timeMaxMs: 100, stopped: () => undefined, warn: (message) => console.log(message) });
  const boundary = new Boundary({ kind: 'topic', name: 'shapes', declaredAt: null }, []);
  const call = (shape: () => unknown, hangs: boolean): unknown =>
    boundary.run({ key: null, logTime: null }, () => hangs && shape());
  for (const word of chosen.length > 0 ? chosen : Object.keys(ENDLESS_SHAPES)) {
    // Shapes that are joined by a plus are stopped within one task.
    const names = word.split('+');
    // The boundary's frame is then part of optimized code.
    for (let i = 0; i < WARM_UP_CALLS; i++) call(SHAPES[names[0]], false);
    await setImmediate();
    const pending = Promise.resolve().then(() => 'and other work went on');
    const outcomes = names.map((name) => {
      try {
        return call(SHAPES[name], true);
      } catch (thrown) {
        return thrown instanceof Overrun ? 'was stopped' : thrown;
      }
    });
    console.log(word, ...new Set(outcomes), await pending);
  }
};

if (isMainThread && where === 'thread') void new Worker(new URL(import.meta.url), { argv: process.argv.slice(2) });
else await stopAll();
