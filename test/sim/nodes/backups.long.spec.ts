import { expect, test } from '@jest/globals';
import { setTimeout as pause } from 'node:timers/promises';
import { SourceConnection, takeBackup, verifyBackup, type BackupSource } from '#backup';
import { systemScheduler } from '#kernel';
import { SimulatedDisk } from '../../../libs/storage/src/testing/index.js';
import { onSeededNodes, type SeededCluster } from './seeded-cluster.js';
import { trim } from './trim.js';

const ARGS = ['--topics=sales:1', '--snapshot-interval-ms=1000'];
const totals = (version: number, options = '') => `
  @View({ topic: 'sales', name: 'totals', version: ${version}, archive: true, ${options} })
  export class Totals${version} { @Apply('sold') add(total) { return (total ?? 0) + ${version}; } }`;
const FIRST = `import { Apply, View } from 'tideline/views'; ${totals(1)}`;
const SECOND = FIRST + totals(2, 'migrate: { from: Totals1, state: (old) => 2 * old }');

/** Starts nodes whose topic is trimmed, so that a backup needs its snapshots. */
const startTrimmed = async (cluster: SeededCluster, nodes: number) => {
  const [first] = await cluster.start({ nodes, args: ARGS, views: FIRST });
  await trim(first, 'sales', 'sold');
};

/** Takes a backup in which `change` happens just before the first call of a kind. Returns the views of the last offer. */
const backUpAround = async (
  { simulation, processes }: SeededCluster,
  name: 'readSnapshot' | 'readArchive',
  change: () => Promise<unknown>,
) => {
  const time = { clock: simulation.clock, scheduler: systemScheduler };
  const folder = { fs: new SimulatedDisk(systemScheduler, simulation.rng.fork()), root: '/backup' };
  const addresses = processes.map(({ nativeAddress }) => nativeAddress);
  const { source } = new SourceConnection({ ...time, addresses, hasTls: false, credentials: null, patienceMs: 30_000 });
  let changed: Promise<unknown> | undefined;
  let views: string[] = [];
  const disturbed: BackupSource = {
    ...source,
    offerSnapshots: async (request) => {
      const offered = await source.offerSnapshots(request);
      views = offered.map(({ view }) => view);
      return offered;
    },
    [name]: (request: never) => (changed ??= change()).then((): unknown => source[name](request)),
  };
  expect((await takeBackup({ ...time, ...folder, source: disturbed })).unsaved).toEqual([]);
  expect(changed).toBeDefined();
  expect(await verifyBackup(folder)).toMatchObject({ ok: true });
  return views.sort();
};

for (const name of ['readSnapshot', 'readArchive'] as const) {
  for (const nodes of [1, 3])
    test(
      `a backup saves the successor of a version that is removed before ${name} (nodes: ${nodes})`,
      onSeededNodes(async (cluster) => {
        await startTrimmed(cluster, nodes);
        const release = async () => {
          await cluster.stop();
          await cluster.start({ nodes, args: ARGS, views: SECOND });
          await pause(5000);
        };
        expect(await backUpAround(cluster, name, release)).toEqual(['sales', 'totals@2']);
      }),
    );

  test(
    `a backup takes another host's files when the offering one is lost before ${name}`,
    onSeededNodes(async (cluster) => {
      await startTrimmed(cluster, 3);
      const kill = () => cluster.processes[0].stop('SIGKILL');
      expect(await backUpAround(cluster, name, kill)).toEqual(['sales', 'totals@1']);
    }),
  );
}
