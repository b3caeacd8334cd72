import { expect, test } from '@jest/globals';
import { expectNoFailure, simulate } from '../../simulate.js';
import { FAULT_OF } from './mutants.js';
import { runTime } from './run.js';

/** With SIM_SEEDS set, the suite runs that many seeds and all mutants. ../../mutants.spec.ts checks that the mutants still apply. */
const SEEDS = Number(process.env['SIM_SEEDS'] ?? 0);
const MUTANT_SEEDS = 20;

test('streams equal their naive folds through outages, and report each event beyond the bound that makes a difference', async () => {
  if (SEEDS > 0) return expectNoFailure(await simulate('--time', '--seeds', String(SEEDS)));
  for (const seed of [1, 2]) expect((await runTime(seed)).failure).toBeNull();
});

for (const [mutant, fault] of SEEDS > 0 ? Object.entries(FAULT_OF) : [])
  test(`the fault ${fault} reveals the mutant ${mutant} within ${MUTANT_SEEDS} seeds`, async () => {
    const { code, output } = await simulate(
      '--time',
      '--seeds',
      String(MUTANT_SEEDS),
      '--only',
      fault,
      '--mutant',
      mutant,
    );
    expect(output).toMatch(/^failed: AssertionError/m);
    expect(code).toBe(1);
  });
