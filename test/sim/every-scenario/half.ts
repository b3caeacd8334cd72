import { test } from '@jest/globals';
import { SCENARIOS, type ScenarioName } from '../scenarios/index.js';
import { useSimulator } from '../simulate.js';

/** With SIM_SEEDS set, each scenario runs with three seeds. */
const SEEDS = Number(process.env['SIM_SEEDS'] ?? 0) > 0 ? [1, 2, 3] : [1];

/** Declares a test for every other scenario. Two files share the scenarios, so that two cores can run them. */
export const testHalfOfScenarios = (half: 0 | 1): void => {
  const passedRun = useSimulator();
  const names = (Object.keys(SCENARIOS) as ScenarioName[]).filter((_name, i) => i % 2 === half);
  test.each(names)('the simulator passes the scenario %s', async (scenario) => {
    for (const seed of SEEDS) await passedRun({ seed, scenario });
  });
};
