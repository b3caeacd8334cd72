import { FULL_SIZE_SECONDS, type PeerName } from './bench.js';
import { benchmarks } from './benchmarks/index.js';
import { RELEASE } from './release.js';
import { tableOf } from './result.js';
import { runCase, type CaseOptions } from './run-case.js';

export const FIGURES_SUMMARY = 'the figures of docs/performance.md, in one run';

/** Without a case, the benchmark's first one runs. */
type Figure = readonly [benchmark: string, which?: string | null, options?: Partial<CaseOptions>];

const USUAL: CaseOptions = { vs: null, warmUpSeconds: 10, seconds: FULL_SIZE_SECONDS, runs: 3, profileTo: null };
const ONCE = { runs: 1 };
/** Single runs of these loads differ widely. */
const SCATTERED = { warmUpSeconds: 20, runs: 5 };
const RELEASED = { vs: RELEASE.version };
const KAFKA = { vs: 'kafka-unsynced' } as const;
const compiledPeer = (vs: PeerName): Partial<CaseOptions> => ({ vs, peerWarmUpSeconds: 2 });
const eachOf = (benchmark: string, cases: readonly string[], options: Partial<CaseOptions>): Figure[] =>
  cases.map((which) => [benchmark, which, options]);

export const FIGURES: readonly Figure[] = [
  // The fold runs in this process, where an earlier load would shape the compiled code of our side alone.
  ['fold', null, { ...RELEASED, warmUpSeconds: FULL_SIZE_SECONDS }],
  ['transfers', '64 in flight', { ...RELEASED, warmUpSeconds: 40, runs: 7 }],
  ['transfers', '1 in flight', { ...RELEASED, seconds: 1, runs: 9 }],
  ['kafka-produce', '48 partitions with keys', { ...KAFKA, ...SCATTERED }],
  ['kafka-produce', '48 partitions with keys', { ...RELEASED, ...SCATTERED }],
  ['kafka-consume', '48 partitions', KAFKA],
  ['kafka-consume', '48 partitions', RELEASED],
  ['kafka-latency', '48 partitions', { ...KAFKA, ...SCATTERED }],
  ['kafka-latency', '48 partitions', { ...RELEASED, ...SCATTERED }],
  ['streams', 'sessions', { vs: 'kafka' }],
  ['streams', 'sessions', RELEASED],
  ['growth', 'restarts', { ...RELEASED, ...ONCE }],

  ['put-rest', null, compiledPeer('etcd')],
  ['get-rest', null, compiledPeer('etcd')],
  ['put-native', null, compiledPeer('nats')],
  ['get-native', null, compiledPeer('nats')],
  ['latency', null, compiledPeer('etcd')],
  ['put-grpc', null, compiledPeer('etcd')],
  ['put-growth', '64 partitions'],
  ['append-batches'],
  ['tail', '1 subscriber, decoded', compiledPeer('nats')],
  ['quota', '4 processes'],
  ['validation', 'zod'],
  ['leader-kill', null, ONCE],

  ['redis', 'SET, 50 connections', compiledPeer('redis')],
  ['redis', 'SET, 50 connections, 16 together', compiledPeer('redis')],
  ['redis', 'ZADD on a key of 10,000 members', compiledPeer('redis')],
  ['bullmq', null, { vs: 'redis' }],
  ['kafka-produce', 'defaults', KAFKA],
  ['kafka-consume', 'from the beginning', KAFKA],
  ['kafka-commits', '16 producers', { vs: 'kafka' }],
  ['kafka-exactly-once', 'word count', { vs: 'kafka' }],

  ['derived', 'aggregate', { vs: 'kafka' }],
  ['derived', 'join', { vs: 'kafka' }],
  ['streams', 'latency', { vs: 'kafka' }],
  ['streams', 'steady hop', RELEASED],
  ['streams', 'replay 1 M', ONCE],
  ...eachOf('growth', ['plain 1 M', 'count 1 M', 'max 1 M', 'grouped join 1 M', 'join 1 M', 'projection 1 M'], ONCE),
  ...eachOf('queries', ['page', 'total'], compiledPeer('postgres')),
  ['queries', 'live'],
  ['queries', 'one viewer'],
  ['queries', '1,000 viewers'],

  ['postgres', 'copy', ONCE],
  ['postgres', 'pgbench', compiledPeer('postgres')],
  ['postgres', 'read'],
  ['kafka-follow', 'reads'],

  ...eachOf('memory', ['1 M entries', '1 M expiring entries'], ONCE),
  ...eachOf('idle', ['1 partition', '1000 partitions on 1 node'], { ...ONCE, seconds: 10 }),
  ['start', '1000 partitions', ONCE],
  ['replay', null, { ...ONCE, warmUpSeconds: FULL_SIZE_SECONDS }],
  ['snapshot', 'host starts from its snapshot', ONCE],
  ['view-map', '3 M entries', ONCE],
  ['archive', null, ONCE],
  ['split', '1 M entries', ONCE],
  ['backup', null, ONCE],
  ...eachOf('regions', ['stale', 'session', 'linearizable', 'write'], ONCE),
  ['far-copy', 'from disk', { ...ONCE, seconds: 20 }],

  // Each of these takes minutes.
  ['kafka-follow', 'sessions', { vs: 'kafka' }],
  ['growth', 'restarts and load', ONCE],
  ['postgres', 'memory of a repair', ONCE],
  ['tpch', null, ONCE],
  ['kafka-load', null, ONCE],
  ['scale', null, ONCE],
];

/** Prints each figure as soon as it is taken, and returns the program's exit code. One that fails does not cost the others. */
export const runFigures = async (): Promise<number> => {
  let failures = 0;
  for (const [name, which, options] of FIGURES) {
    const benchmark = benchmarks.find((each) => each.name === name)!;
    try {
      console.log(tableOf(await runCase(benchmark, which ?? benchmark.cases[0], { ...USUAL, ...options })));
    } catch (error) {
      failures++;
      console.error(`${name} ${which ?? ''} has failed:`, error);
    }
  }
  return failures === 0 ? 0 : 1;
};
