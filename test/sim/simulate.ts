import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from '@jest/globals';
import type { RunResult as SeedResult } from './run.js';

/** The simulator is a separate compiled program; `npm test` builds it first. */
const PROGRAM = join(import.meta.dirname, 'main.js');
/** With these, a run spends less time in V8's collector. */
const HEAP_FLAGS = [
  '--single-threaded-gc',
  '--min-semi-space-size=64',
  '--max-semi-space-size=64',
  '--initial-old-space-size=512',
];
/** Inlining costs a short run more in the compiler than it gains. The run of all scenarios takes minutes, and keeps it. */
const flagsFor = (args: readonly string[]): string[] =>
  args.includes('all') ? HEAP_FLAGS : ['--no-turbo-inlining', ...HEAP_FLAGS];

interface RunResult {
  readonly code: number;
  readonly output: string;
}

export const simulate = (...args: readonly string[]): Promise<RunResult> =>
  new Promise((resolve, reject) => {
    expect(existsSync(PROGRAM)).toBe(true);
    execFile(
      process.execPath,
      [...flagsFor(args), PROGRAM, '--quiet', ...args],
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

/** Runs seeds in one process, since most of a process's first run goes into loading and optimizing code. */
export const simulateSeeds = async (...seeds: readonly string[]): Promise<SeedResult[]> => {
  const program = join(import.meta.dirname, 'listed-seeds.js');
  const { stdout } = await promisify(execFile)(process.execPath, [...flagsFor(seeds), program, ...seeds]);
  return stdout
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as SeedResult);
};
