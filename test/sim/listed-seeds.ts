// This program runs the seeds of its arguments in turn, and prints each result as a line of JSON.
import { runSeed } from './run.js';

for (const seed of process.argv.slice(2))
  // A run must begin outside of any promise reaction: see microtasks.ts.
  setImmediate(() => console.log(JSON.stringify(runSeed(Number(seed)))));
