import { FULL_SIZE_SECONDS, type PeerName } from './bench.js';
import { benchmarks } from './benchmarks/index.js';
import { RELEASE } from './release.js';
import { tableOf } from './result.js';
import { runCase, type CaseOptions } from './run-case.js';

export const FIGURES_SUMMARY = 'the figures of docs/performance.md, in one run';
export const VIEW_FIGURES_SUMMARY = 'only those of derived views';

/** Without a case, the benchmark's first one runs. */
type Figure = readonly [benchmark: string, which?: string | null, options?: Partial<CaseOptions>];

const USUAL: CaseOptions = { vs: null, warmUpSeconds: 10, seconds: FULL_SIZE_SECONDS, runs: 3, profileTo: null };
const ONCE = { runs: 1 };
/** Single runs of these loads differ widely. */
const SCATTERED = { warmUpSeconds: 20, runs: 5 };
const SPREAD = { vs: 'postgres', warmUpSeconds: 20 } as const;
const KAFKA = { vs: 'kafka-unsynced' } as const;
const compiledPeer = (vs: PeerName): Partial<CaseOptions> => ({ vs, peerWarmUpSeconds: 2 });
const eachOf = (benchmark: string, cases: readonly string[], options: Partial<CaseOptions>): Figure[] =>
  cases.map((which) => [benchmark, which, options]);

export const VIEW_FIGURES: readonly Figure[] = [
  ['application', null, { vs: RELEASE.version }],
  ['application', null, { vs: 'db-ivm' }],
  ['application', null, { vs: 'bare', ...ONCE }],
  ['postgres', 'quiet read', { vs: RELEASE.version }],
  ['tpch', null, ONCE],
  ['derived', 'aggregate', { vs: 'kafka' }],
  ['postgres', 'read'],
  ['postgres', 'copy', ONCE],
  // docs/sizing.md rests on these.
  ['growth', 'restarts', ONCE],
  ...eachOf('growth', ['plain 1 M', 'count 1 M', 'join 1 M'], ONCE),
];

export const FIGURES: readonly Figure[] = [
  ...VIEW_FIGURES,

  ['put-spread', '3 nodes', SPREAD],
  ['put-native', null, compiledPeer('nats')],
  ['put-rest', null, compiledPeer('etcd')],
  ['get-rest', null, compiledPeer('etcd')],
  ['latency', null, compiledPeer('etcd')],
  ['transfers', '64 in flight', { ...SCATTERED, warmUpSeconds: 40 }],
  ...eachOf('busy-pages', ['100 pages', '100 slow pages'], { vs: RELEASE.version, runs: 5 }),
  ['kafka-produce', '48 partitions with keys', { ...KAFKA, ...SCATTERED }],
  ['kafka-consume', '48 partitions', KAFKA],
  ['redis', 'SET, 50 connections', compiledPeer('redis')],
  ['bullmq', null, { vs: 'redis' }],
  ['leader-kill', null, ONCE],

  ['put-spread', '1 node', SPREAD],

  // docs/sizing.md rests on these.
  ['append-batches'],
  ['redis', 'SET, 50 connections, 16 together', compiledPeer('redis')],
  ...eachOf('memory', ['1 M entries', '1 M expiring entries'], ONCE),
  ...eachOf('idle', ['1 partition', '1000 partitions on 1 node'], { ...ONCE, seconds: 10 }),

  ['streams', 'sessions', { vs: 'kafka' }],
  ...eachOf('queries', ['page', 'total'], compiledPeer('postgres')),
];

const secondsSince = (beganMs: number): number => Math.round((performance.now() - beganMs) / 1000);

/** Prints each figure as soon as it is taken, and returns the program's exit code. One that fails does not cost the others. */
export const runFigures = async (figures: readonly Figure[]): Promise<number> => {
  const runBeganMs = performance.now();
  let taken = 0;
  for (const [name, which, options] of figures) {
    const benchmark = benchmarks.find((each) => each.name === name)!;
    const beganMs = performance.now();
    try {
      console.log(tableOf(await runCase(benchmark, which ?? benchmark.cases[0], { ...USUAL, ...options })));
      taken++;
    } catch (error) {
      console.error(`${name} ${which ?? ''} has failed:`, error);
    }
    console.log(`  took ${secondsSince(beganMs)} s`);
  }
  console.log(`${taken} of ${figures.length} figures took ${(secondsSince(runBeganMs) / 60).toFixed(1)} minutes`);
  return taken === figures.length ? 0 : 1;
};
