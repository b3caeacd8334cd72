import { expect, test } from '@jest/globals';
import { passedRun } from '../passed-run.js';
import { CHORES } from './chores.js';

/** One round of all chores takes about three minutes. Each chore has its own limit. */
const LIFE_MS_MAX = 780_000;

test(
  'an application lives through every chore of the manual, and gets only the errors that it announces',
  async () => {
    const output = await passedRun('--life', '--minutes', '1');
    for (const chore of Object.keys(CHORES)) expect(output).toMatch(new RegExp(`^chores .*${chore} [1-9]`, 'm'));
    expect(output).toMatch(/^errors +storage-full \S+ \d+ · view-halted \S+ \d+$/m);
    expect(output).toMatch(/^calls .*write to ledger [1-9]\d\d/m);
  },
  LIFE_MS_MAX,
);
