import { describe, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { MUTANTS } from './mutants.js';

/** The simulator is a separate compiled program; `npm test` builds it first. */
const PROGRAM = join(import.meta.dirname, '..', '..', 'dist', 'test', 'sim', 'main.js');
/** With SIM_SEEDS set, the suite runs that many seeds, three seeds of each scenario, and all mutants. */
const SEEDS = Number(process.env['SIM_SEEDS'] ?? 0);
const IS_LONG = SEEDS > 0;
const SCENARIO_SEEDS = IS_LONG ? 3 : 1;
/** Nearly every kind of fault strikes in one of these two runs. */
const [SEED, OTHER_SEED] = ['330', '2812'];
const LOST_HOME_SEED = '6';
/** These mutants are found at the first seed. mutants.spec.ts checks that the others still apply. */
const QUICK_MUTANTS = ['ack-before-sync'];
/** These save a fifth of the CPU time. */
const NODE_FLAGS = [
  '--single-threaded-gc',
  '--min-semi-space-size=64',
  '--max-semi-space-size=64',
  '--initial-old-space-size=512',
];
const PROCESSES = Math.min(4, availableParallelism());
const MINUTE = 60_000;
/** A mutant must be found within so many seeds. */
const MUTANT_SEEDS = 200;

interface RunResult {
  readonly code: number;
  readonly output: string;
}

const simulate = (...args: readonly string[]): Promise<RunResult> =>
  new Promise((resolve, reject) => {
    expect(existsSync(PROGRAM)).toBe(true);
    execFile(
      process.execPath,
      [...NODE_FLAGS, PROGRAM, '--quiet', ...args],
      { maxBuffer: 64 * 1024 * 1024 },
      (error, stdout, stderr) => {
        const code = error === null ? 0 : Number(error.code);
        if (code === 0 || code === 1) resolve({ code, output: `${stdout}${stderr}` });
        else reject(error!);
      },
    );
  });

/** Throws the simulator's output, which explains the failure. */
const expectNoFailure = ({ code, output }: RunResult): void => {
  if (code !== 0) throw new Error(output);
};

describe('the simulator', () => {
  if (IS_LONG)
    test(
      `finds nothing wrong in ${SEEDS} seeds`,
      async () => {
        const each = Math.ceil(SEEDS / PROCESSES);
        const parts = Array.from({ length: PROCESSES }, (_, i) => i * each);
        const result = await Promise.all(
          parts.map((from) => simulate('--seeds', String(Math.min(each, SEEDS - from)), '--from', String(from + 1))),
        );
        for (const one of result) expectNoFailure(one);
      },
      8 * MINUTE,
    );

  test('finds no violation, and has the same trace for the same seed and another for another', async () => {
    const hashes = await Promise.all(
      [SEED, SEED, OTHER_SEED].map(async (seed) => {
        const result = await simulate('--seed', seed);
        expectNoFailure(result);
        return /^trace hash ([0-9a-f]{16})$/m.exec(result.output)?.[1];
      }),
    );
    expect(hashes[0]).toBeDefined();
    expect(hashes[1]).toBe(hashes[0]);
    expect(hashes[2]).not.toBe(hashes[0]);
  });

  test('recovers in another region after the home region is lost', async () => {
    const result = await simulate('--seed', LOST_HOME_SEED);
    expectNoFailure(result);
    expect(result.output).toMatch(/recoveries 1/);
  });

  test('exits with code 2 for an unknown mutant or scenario', async () => {
    await expect(simulate('--mutant', 'no-such-defect')).rejects.toMatchObject({ code: 2 });
    await expect(simulate('--scenario', 'no-such-story')).rejects.toMatchObject({ code: 2 });
  });

  test(
    'passes every scenario',
    async () => {
      expectNoFailure(await simulate('--scenario', 'all', '--seeds', String(SCENARIO_SEEDS)));
    },
    10 * MINUTE,
  );

  test.each(IS_LONG ? Object.keys(MUTANTS) : QUICK_MUTANTS)(
    `finds the mutant %s within ${MUTANT_SEEDS} seeds, and says how to see it again`,
    async (mutant) => {
      const { code, output } = await simulate('--seeds', String(MUTANT_SEEDS), '--mutant', mutant);
      expect(code).toBe(1);
      expect(output).toMatch(/^(invariant \d+|failed): /m);
      expect(output).toMatch(new RegExp(`^seed \\d+, commit .*, mutant ${mutant}$`, 'm'));
      expect(output).toMatch(new RegExp(`^again: npm run sim -- --seed \\d+ --mutant ${mutant}$`, 'm'));
    },
    3 * MINUTE,
  );
});
