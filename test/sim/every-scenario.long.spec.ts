import { test } from '@jest/globals';
import { expectNoFailure, simulate } from './simulate.js';

/** With SIM_SEEDS set, each scenario runs with three seeds. */
const SEEDS = Number(process.env['SIM_SEEDS'] ?? 0) > 0 ? 3 : 1;

test('the simulator passes every scenario', async () => {
  expectNoFailure(await simulate('--scenario', 'all', '--seeds', String(SEEDS)));
});
