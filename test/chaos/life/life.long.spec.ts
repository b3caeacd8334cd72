import { expect, test } from '@jest/globals';
import { passedRun } from '../passed-run.js';
import { CHORES } from './chores.js';

test('an application lives through every chore of the manual, and gets only the errors that it announces', async () => {
  const output = await passedRun('--life', '--quick');
  for (const chore of Object.keys(CHORES)) expect(output).toMatch(new RegExp(`^chores .*${chore} [1-9]`, 'm'));
  expect(output).toMatch(/^errors +storage-full \S+ \d+ · view-halted \S+ \d+$/m);
  expect(output).toMatch(/^calls .*write to ledger [1-9]\d\d/m);
});
