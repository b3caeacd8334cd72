import { expect, test } from '@jest/globals';
import { expectNoFailure, simulate } from '../../simulate.js';
import { MOMENT_MUTANTS, REVEALED_BY } from './mutants.js';
import { runMoments } from './run.js';
import { STORIES } from './stories.js';

/** With SIM_SEEDS set, the suite runs that many seeds and all mutants. ../../mutants.spec.ts checks that the mutants still apply. */
const SEEDS = Number(process.env['SIM_SEEDS'] ?? 0);
const MUTANT_SEEDS = 60;

test('every result of atOneMoment and of live is one recent state, whatever happens during a hold or under a pin', async () => {
  if (SEEDS > 0) return expectNoFailure(await simulate('--moments', '--seeds', String(SEEDS)));
  for (const [seed, only] of ['kill of the coordinator', 'handover of a leader'].entries())
    expect((await runMoments(seed + 1, { only })).failure).toBeNull();
});

test.each(Object.keys(STORIES))('%s', async (only) => {
  expect((await runMoments(1, { only })).failure).toBeNull();
});

for (const mutant of SEEDS > 0 ? Object.keys(MOMENT_MUTANTS) : [])
  test(`the mutant ${mutant} is found within ${MUTANT_SEEDS} seeds`, async () => {
    const only = mutant in REVEALED_BY ? ['--only', REVEALED_BY[mutant]] : [];
    const { code, output } = await simulate('--moments', '--seeds', String(MUTANT_SEEDS), '--mutant', mutant, ...only);
    // Without the intake's pause the barriers hardly ever agree, so the readers of tables get no result at all.
    const wrong =
      mutant === 'intake-is-not-paused'
        ? /^failed: .*(no moment from|a result of each caller)/m
        : /^failed: .*no moment from/m;
    expect(output).toMatch(only.length > 0 ? /^failed: AssertionError/m : wrong);
    expect(code).toBe(1);
  });
