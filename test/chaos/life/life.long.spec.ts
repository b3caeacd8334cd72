import { expect, test } from '@jest/globals';
import { passedRun } from '../passed-run.js';
import { CHORES } from './chores.js';

// Seeded nodes do all chores in every run (sim/nodes/every-chore), so one chore beside the real `tideline deploy` is enough here.
test('an application lives through a deploy to real processes, and through their rolling restart', async () => {
  const output = await passedRun('--life', '--quick', '--only', 'deploy,rolling restart', '--minutes', '0.01');
  expect(output).toMatch(/^chores +deploy [1-9].*rolling restart [1-9]/m);
  expect(output).toMatch(/^calls .*write to ledger [1-9]/m);
  expect(output).toMatch(/^calls .*live result [1-9].*read at one moment [1-9]/m);
});

test('[versions] an application lives through every chore of the manual, and gets only the errors that it announces', async () => {
  const output = await passedRun('--life', '--quick');
  for (const chore of Object.keys(CHORES)) expect(output).toMatch(new RegExp(`^chores .*${chore} [1-9]`, 'm'));
  expect(output).toMatch(/^errors .*storage-full \S+ \d+.* view-halted \S+ \d+$/m);
  expect(output).toMatch(/^calls .*write to ledger [1-9]\d\d/m);
});
