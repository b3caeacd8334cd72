// The program behind `Simulator` of simulate.ts. It runs each seed that its parent sends, and answers with the result.
import { runSeed } from './run.js';
import { SCENARIOS, type ScenarioName } from './scenarios/index.js';
import { Violation } from './violation.js';

/** A seed of the core with random faults, a seed of a scenario, or a seed of whole nodes. */
export interface SeedRequest {
  readonly seed: number;
  readonly scenario?: ScenarioName;
  readonly wholeNodes?: boolean;
}

// Thousands of errors are ordinary answers here, and their stacks matter only in a replay.
Error.stackTraceLimit = 0;
// A violation thrown in a promise reaction still ends the run: see rethrowViolation.
process.on('unhandledRejection', (error) => {
  if (!(error instanceof Violation)) throw error;
});

process.on('message', async ({ seed, scenario, wholeNodes }: SeedRequest) => {
  if (wholeNodes) process.send!(await (await import('./nodes/run.js')).runLife(seed));
  // A run must begin outside of any promise reaction: see microtasks.ts.
  else setImmediate(() => process.send!(runSeed(seed, scenario && { script: SCENARIOS[scenario] })));
});
