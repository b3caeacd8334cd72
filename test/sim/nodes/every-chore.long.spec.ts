import { expect, test } from '@jest/globals';
import { expectNoFailure, simulate, useSimulator } from '../simulate.js';
import { CHORE_OF, NODE_MUTANTS } from './mutants.js';
import { CHORE_NAMES, seedsOfAllChores } from './run.js';

/** With SIM_SEEDS set, the suite also runs that many seeds and all mutants. */
const SEEDS = Number(process.env['SIM_SEEDS'] ?? 0);
/** This mutant is found at the first stop of a node. ../mutants.spec.ts checks that the others still apply. */
const QUICK_MUTANTS = ['stopping-node-is-ready'];
const MUTANT_SEEDS = 50;

const passedRun = useSimulator();

test('whole nodes live through every chore', async () => {
  const done: string[] = [];
  for (const seed of seedsOfAllChores()) {
    const { faults } = await passedRun({ seed, wholeNodes: true });
    done.push(...Object.keys(faults));
  }
  expect(done).toEqual(expect.arrayContaining(CHORE_NAMES));
  if (SEEDS > 0) expectNoFailure(await simulate('--nodes', '--seeds', String(SEEDS)));
});

test.each(SEEDS > 0 ? Object.keys(NODE_MUTANTS) : QUICK_MUTANTS)(
  `whole nodes find the mutant %s within ${MUTANT_SEEDS} seeds`,
  async (mutant) => {
    const only = mutant in CHORE_OF ? ['--only', CHORE_OF[mutant]] : [];
    const { code, output } = await simulate('--nodes', '--seeds', String(MUTANT_SEEDS), '--mutant', mutant, ...only);
    expect(output).toMatch(new RegExp(`^again: npm run sim -- --nodes --seed \\d+ --mutant ${mutant}( |$)`, 'm'));
    expect(code).toBe(1);
  },
);
