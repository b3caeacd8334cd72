import { execFile, fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect } from '@jest/globals';
import type { RunResult as SeedResult } from './run.js';
import type { SeedRequest } from './simulator-process.js';

/** The simulator is a separate compiled program; `npm test` builds it first. */
const PROGRAM = join(import.meta.dirname, 'main.js');
/** With these, a run spends less time in V8's collector. */
const HEAP_FLAGS = [
  '--single-threaded-gc',
  '--min-semi-space-size=64',
  '--max-semi-space-size=64',
  '--initial-old-space-size=512',
];
/** Inlining costs a short run more in the compiler than it gains. */
const SHORT_RUN_FLAGS = ['--no-turbo-inlining', ...HEAP_FLAGS];

interface RunResult {
  readonly code: number;
  readonly output: string;
}

export const simulate = (...args: readonly string[]): Promise<RunResult> =>
  new Promise((resolve, reject) => {
    expect(existsSync(PROGRAM)).toBe(true);
    execFile(
      process.execPath,
      [...SHORT_RUN_FLAGS, PROGRAM, '--quiet', ...args],
      { maxBuffer: 64 * 1024 * 1024 },
      (error, stdout, stderr) => {
        const code = error === null ? 0 : Number(error.code);
        if (code === 0 || code === 1) resolve({ code, output: `${stdout}${stderr}` });
        else reject(error!);
      },
    );
  });

/** Throws the simulator's output, which explains the failure. */
export const expectNoFailure = ({ code, output }: RunResult): void => {
  if (code !== 0) throw new Error(output);
};

const replayOf = ({ seed, scenario, wholeNodes }: SeedRequest): string =>
  `npm run sim --${wholeNodes ? ' --nodes' : ''} --seed ${seed}${scenario ? ` --scenario ${scenario}` : ''}`;

/**
 * Gives a spec file one simulator process for all its seeds, since most of a process's first run goes into loading and optimizing code.
 * The returned function runs one seed at a time. If the seed fails, it rejects with the command that replays it.
 */
export const useSimulator = (): ((request: SeedRequest) => Promise<SeedResult>) => {
  let child: ChildProcess | null = null;
  let isBusy = false;
  const stop = async (): Promise<void> => {
    if (child?.kill('SIGKILL')) await once(child, 'exit');
    child = null;
  };
  afterAll(stop);

  return async (request) => {
    // The process of a seed that has hung or crashed would fail all later seeds too.
    if (isBusy) await stop();
    isBusy = true;
    const simulator = (child ??= fork(join(import.meta.dirname, 'simulator-process.js'), {
      execArgv: HEAP_FLAGS,
    }));
    const result = await new Promise<SeedResult>((resolve, reject) => {
      const ended = (): void => reject(new Error(`the simulator has ended\nagain: ${replayOf(request)}`));
      simulator.once('exit', ended).once('message', (answer) => {
        simulator.off('exit', ended);
        resolve(answer as SeedResult);
      });
      simulator.send(request);
    });
    isBusy = false;
    if (result.failure === null) return result;
    const { invariant, message, last } = result.failure;
    const what = invariant === 0 ? message : `invariant ${invariant}: ${message}`;
    throw new Error([what, `again: ${replayOf(request)}`, ...last].join('\n'));
  };
};
