import { describe, expect, test } from '@jest/globals';
import { availableParallelism } from 'node:os';
import { MUTANTS, SCENARIO_OF } from './mutants.js';
import { expectNoFailure, simulate, useSimulator } from './simulate.js';

/** With SIM_SEEDS set, the suite runs that many seeds and all mutants. */
const SEEDS = Number(process.env['SIM_SEEDS'] ?? 0);
const IS_LONG = SEEDS > 0;
/** Nearly every kind of fault strikes in one of these two runs. */
const [SEED, OTHER_SEED] = [330, 2812];
const LOST_HOME_SEED = 6;
const LOST_DISKS_SEED = 3;
/** These mutants are found at the first seed. mutants.spec.ts checks that the others still apply. */
const QUICK_MUTANTS = ['ack-before-sync'];
const PROCESSES = Math.min(4, availableParallelism());
/** A mutant must be found within so many seeds. */
const MUTANT_SEEDS = 200;

const passedRun = useSimulator();

describe('the simulator', () => {
  if (IS_LONG)
    test(`finds nothing wrong in ${SEEDS} seeds`, async () => {
      const each = Math.ceil(SEEDS / PROCESSES);
      const parts = Array.from({ length: PROCESSES }, (_, i) => i * each);
      const result = await Promise.all(
        parts.map((from) => simulate('--seeds', String(Math.min(each, SEEDS - from)), '--from', String(from + 1))),
      );
      for (const one of result) expectNoFailure(one);
    });

  test('recovers in another region after the home region is lost', async () => {
    expect((await passedRun({ seed: LOST_HOME_SEED })).coverage).toMatchObject({ recoveries: 1 });
  });

  test('salvages one disk after most disks are lost', async () => {
    expect((await passedRun({ seed: LOST_DISKS_SEED })).coverage).toMatchObject({ salvages: 1 });
  });

  test('finds no violation, and has the same trace for the same seed and another for another', async () => {
    const alone = await simulate('--seed', String(SEED));
    const other = await passedRun({ seed: OTHER_SEED });
    const afterOthers = await passedRun({ seed: SEED });
    expectNoFailure(alone);
    const hash = /^trace hash ([0-9a-f]{16})$/m.exec(alone.output)?.[1];
    expect(hash).toBeDefined();
    expect(afterOthers.hash).toBe(hash);
    expect(other.hash).not.toBe(hash);
  });

  test('replays a seed of a series exactly, although its streams throw and only the replay has stack traces', async () => {
    const hashOf = async (...seeds: string[]): Promise<string> => {
      const run = await simulate('--scenario', 'stream-late-fence', ...seeds);
      expectNoFailure(run);
      return /^trace hash (\w+)$/m.exec(run.output)![1];
    };
    expect(await hashOf('--seed', '1')).toBe(await hashOf('--seeds', '1'));
  });

  test('exits with code 2 for an unknown mutant or scenario', async () => {
    await expect(simulate('--mutant', 'no-such-defect')).rejects.toMatchObject({ code: 2 });
    await expect(simulate('--scenario', 'no-such-story')).rejects.toMatchObject({ code: 2 });
  });

  test.each(IS_LONG ? Object.keys(MUTANTS) : QUICK_MUTANTS)(
    `finds the mutant %s within ${MUTANT_SEEDS} seeds, and says how to see it again`,
    async (mutant) => {
      const given = ['--mutant', mutant, ...(mutant in SCENARIO_OF ? ['--scenario', SCENARIO_OF[mutant]] : [])];
      const { code, output } = await simulate('--seeds', String(MUTANT_SEEDS), ...given);
      expect(code).toBe(1);
      expect(output).toMatch(/^(invariant \d+|failed): /m);
      expect(output).toMatch(new RegExp(`^seed \\d+, commit .*, mutant ${mutant}$`, 'm'));
      expect(output).toMatch(new RegExp(`^again: npm run sim -- --seed \\d+ ${given.join(' ')}$`, 'm'));
    },
  );
});

test('the simulator prints its usage for --help, and for an unknown option', async () => {
  expect(await simulate('--help')).toEqual({ code: 0, output: expect.stringContaining('npm run sim -- --seed 42') });
  await expect(simulate('--sedes')).rejects.toMatchObject({
    code: 2,
    message: expect.stringMatching(/Unknown option '--sedes'\n\nThe simulator runs/),
  });
});
