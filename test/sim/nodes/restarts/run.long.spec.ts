import { expect, test } from '@jest/globals';
import { expectNoFailure, simulate } from '../../simulate.js';
import { FAULT_OF } from './mutants.js';
import { runRestarts } from './run.js';

/** With SIM_SEEDS set, the suite runs that many seeds and all mutants. ../../mutants.spec.ts checks that the mutants still apply. */
const SEEDS = Number(process.env['SIM_SEEDS'] ?? 0);
const MUTANT_SEEDS = 20;

test('resumed views and indexes equal fresh builds, whatever happens to the nodes and their cache files', async () => {
  if (SEEDS > 0) return expectNoFailure(await simulate('--restarts', '--seeds', String(SEEDS)));
  for (const seed of [1, 2, 3]) expect((await runRestarts(seed)).failure).toBeNull();
});

for (const [mutant, fault] of SEEDS > 0 ? Object.entries(FAULT_OF) : [])
  test(`the fault ${fault} reveals the mutant ${mutant} within ${MUTANT_SEEDS} seeds`, async () => {
    const { code, output } = await simulate(
      '--restarts',
      '--seeds',
      String(MUTANT_SEEDS),
      '--only',
      fault,
      '--mutant',
      mutant,
    );
    expect(output).toMatch(/^failed: Error: invariant 9[234]/m);
    expect(code).toBe(1);
  });
