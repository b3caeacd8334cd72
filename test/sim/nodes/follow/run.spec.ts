import { expect, test } from '@jest/globals';
import { expectNoFailure, simulate } from '../../simulate.js';
import { FAULT_OF } from './mutants.js';
import { runFollow } from './run.js';

/** With SIM_SEEDS set, the suite runs that many seeds and all mutants. ../../mutants.spec.ts checks that the mutants still apply. */
const SEEDS = Number(process.env['SIM_SEEDS'] ?? 0);
const MUTANT_SEEDS = 20;

test('whole nodes follow a Kafka through faults of both', async () => {
  if (SEEDS > 0) return expectNoFailure(await simulate('--follow', '--seeds', String(SEEDS)));
  expect((await runFollow(Number(process.env['SIM_SEED'] ?? 1))).failure).toBeNull();
});

for (const [mutant, fault] of SEEDS > 0 ? Object.entries(FAULT_OF) : [])
  test(`the fault ${fault} reveals the mutant ${mutant} within ${MUTANT_SEEDS} seeds`, async () => {
    const { code, output } = await simulate(
      '--follow',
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
