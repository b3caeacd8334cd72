import type { Benchmark } from './bench.js';
import { bullMq } from './benchmarks/bullmq.js';
import { getNative } from './benchmarks/get-native.js';
import { getRest } from './benchmarks/get-rest.js';
import { putNative } from './benchmarks/put-native.js';
import { putRest } from './benchmarks/put-rest.js';
import { putSpread } from './benchmarks/put-spread.js';
import { redis } from './benchmarks/redis.js';
import { cpuGrowthOf } from './cpu-growth.js';
import { findOnPath } from './processes.js';
import { RELEASE, builtRelease } from './release.js';
import { runCase, type CaseOptions } from './run-case.js';

export const GUARD_SUMMARY = `the main loads on this build and on ${RELEASE.version} in turn; fails where CPU time per operation has grown`;

interface Load {
  readonly benchmark: Benchmark;
  readonly which: string;
  /** The program that makes the load, if Node does not. */
  readonly tool?: string;
  /** Set if a run cannot be shorter than a second. */
  readonly needsSecond?: true;
}

const LOADS: readonly Load[] = [
  { benchmark: putNative, which: '1 in flight' },
  { benchmark: putNative, which: '256 in flight' },
  { benchmark: putSpread, which: '3 nodes' },
  { benchmark: getNative, which: '256 in flight' },
  { benchmark: putRest, which: '64 connections', tool: 'wrk', needsSecond: true },
  { benchmark: getRest, which: '64 connections, linearizable', tool: 'wrk', needsSecond: true },
  { benchmark: redis, which: 'SET, 50 connections', tool: 'redis-benchmark' },
  { benchmark: bullMq, which: '8 workers', needsSecond: true },
];

/** Short runs in many pairs cancel more of the machine's drift than a few long ones. All loads together must end within five minutes. */
const runsOf = ({ needsSecond }: Load): CaseOptions => ({
  vs: RELEASE.version,
  warmUpSeconds: 7,
  ...(needsSecond ? { seconds: 1, runs: 7 } : { seconds: 0.4, runs: 17 }),
  profileTo: null,
});

const row = (load: string, ...cells: readonly string[]): string =>
  `${load.padEnd(40)}${cells.map((cell) => cell.padStart(12)).join('')}`;

/** Prints a line for each load, and returns the program's exit code. */
export const runGuard = async (): Promise<number> => {
  if (process.platform !== 'linux') {
    console.error('guard reads CPU times from /proc, so it needs Linux');
    return 2;
  }
  builtRelease();
  console.log(row("the servers' CPU µs per operation", 'this build', RELEASE.version, 'ratio', 'noise'));
  const grown: string[] = [];
  for (const load of LOADS) {
    const { benchmark, which, tool } = load;
    const name = `${benchmark.name} ${which}`;
    if (tool !== undefined && findOnPath(tool) === null) {
      console.log(`${row(name)}skipped: ${tool} is not installed`);
      continue;
    }
    const { runs, details } = await runCase(benchmark, which, runsOf(load));
    const { ratio, noise, hasGrown } = cpuGrowthOf(
      runs.map(({ ours, peer }) => ({ ours: ours.cpuUs!['servers'], released: peer!.cpuUs!['servers'] })),
    );
    const times = [details.ours, details.peer!].map(({ cpuUs }) => cpuUs['servers'].toFixed(1));
    console.log(row(name, ...times, ratio.toFixed(2), `±${noise.toFixed(2)}`, hasGrown ? 'GROWN' : 'ok'));
    if (hasGrown) grown.push(name);
  }
  console.log(grown.length === 0 ? 'guard passed' : `guard failed: ${grown.join('; ')}`);
  return grown.length === 0 ? 0 : 1;
};
