import { expect, test } from '@jest/globals';
import { expectNoFailure, simulate } from '../../simulate.js';
import { FAULT_OF } from './mutants.js';
import { runDeploys } from './run.js';

/** With SIM_SEEDS set, the suite runs that many seeds and all mutants. ../../mutants.spec.ts checks that the mutants still apply. */
const SEEDS = Number(process.env['SIM_SEEDS'] ?? 0);
const MUTANT_SEEDS = 30;

test('every answer is that of one release, and a stream sends each record once, whatever happens to the nodes during a deploy', async () => {
  if (SEEDS > 0) return expectNoFailure(await simulate('--deploys', '--seeds', String(SEEDS)));
  for (const [seed, only] of ['all killed', 'down until the end'].entries())
    expect((await runDeploys(seed + 1, { only })).failure).toBeNull();
});

for (const [mutant, fault] of SEEDS > 0 ? Object.entries(FAULT_OF) : [])
  test(`the fault ${fault} reveals the mutant ${mutant} within ${MUTANT_SEEDS} seeds`, async () => {
    const words = ['--seeds', String(MUTANT_SEEDS), '--only', fault, '--mutant', mutant];
    const { code, output } = await simulate('--deploys', ...words);
    expect(output).toMatch(/^failed: AssertionError/m);
    expect(code).toBe(1);
  });
