import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { expectNoFailure, simulate } from '../../simulate.js';
import { onSeededNodes } from '../seeded-cluster.js';
import { CacheChecker } from './cache-checker.js';
import { Site } from './faults.js';
import { FAULT_OF } from './mutants.js';
import { runRestarts } from './run.js';

/** With SIM_SEEDS set, the suite runs that many seeds and all mutants. ../../mutants.spec.ts checks that the mutants still apply. */
const SEEDS = Number(process.env['SIM_SEEDS'] ?? 0);
const MUTANT_SEEDS = 20;

test('resumed views and indexes equal fresh builds, whatever happens to the nodes and their cache files', async () => {
  if (SEEDS > 0) return expectNoFailure(await simulate('--restarts', '--seeds', String(SEEDS)));
  for (const seed of [1, 2, 3]) expect((await runRestarts(seed)).failure).toBeNull();
});

test(
  'a stopping node takes no further snapshot while it writes its views, although its peers go on',
  onSeededNodes(async (cluster) => {
    const checker = new CacheChecker(cluster);
    const site = new Site(cluster, checker);
    let snapshots: string[] | null = null;
    checker.onHost = (node, { derived }) => {
      const finish = derived.finish.bind(derived);
      derived.finish = () => {
        snapshots = node.disk.files('.snap');
        // Writing the views now takes longer than the interval of snapshots.
        Object.assign(node.disk.faults, { latencyMsMin: 150, latencyMsMax: 150 });
        return finish();
      };
    };
    await site.found(3);
    const [node] = cluster.processes;
    void site.shop.work(() => node.running);
    await pause(2_500);
    await site.end([node], 'stop');
    expect(node.disk.files('.snap')).toEqual(snapshots);
  }),
);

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
