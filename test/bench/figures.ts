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
const RELEASED = { vs: RELEASE.version };
const KAFKA = { vs: 'kafka-unsynced' } as const;
const compiledPeer = (vs: PeerName): Partial<CaseOptions> => ({ vs, peerWarmUpSeconds: 2 });

export const FIGURES: readonly Figure[] = [
  // The fold runs in this process, where an earlier load would shape the compiled code of our side alone.
  ['fold', null, { ...RELEASED, warmUpSeconds: FULL_SIZE_SECONDS }],
  ['transfers', '64 in flight', { ...RELEASED, warmUpSeconds: 25, runs: 7 }],
  ['transfers', '1 in flight', { ...RELEASED, seconds: 1, runs: 9 }],
  ['kafka-produce', '48 partitions with keys', KAFKA],
  ['kafka-consume', '48 partitions', KAFKA],
  ['kafka-latency', '48 partitions', KAFKA],
  ['streams', 'sessions', { vs: 'kafka' }],
  ['growth', 'four views 1 M', { ...RELEASED, ...ONCE }],
  ['put-rest', null, compiledPeer('etcd')],
  ['get-rest', null, compiledPeer('etcd')],
  ['put-native', null, compiledPeer('nats')],
  ['latency', null, compiledPeer('etcd')],
  ['redis', 'SET, 50 connections', compiledPeer('redis')],
  ['bullmq', null, { vs: 'redis' }],
  ['leader-kill', null, ONCE],
  ['idle', '1 partition', { ...ONCE, seconds: 10 }],
  ['idle', '1000 partitions on 1 node', { ...ONCE, seconds: 10 }],
  ['memory', '1 M entries', ONCE],
  ['memory', '1 M expiring entries', ONCE],
  ['get-native', null, compiledPeer('nats')],
  ['append-batches'],
  ['tail', '1 subscriber, decoded'],
  ['redis', 'SET, 50 connections, 16 together', compiledPeer('redis')],
  ['derived', 'aggregate', { vs: 'kafka' }],
  ['replay', null, { ...ONCE, warmUpSeconds: FULL_SIZE_SECONDS }],
  ['validation', 'zod'],
  ['growth', 'count 1 M', ONCE],
  ['growth', 'join 1 M', ONCE],
  ['growth', 'projection 1 M', ONCE],
  ['snapshot', 'host starts from its snapshot', ONCE],
  ['start', '1000 partitions', ONCE],
  ['queries', 'page', compiledPeer('postgres')],
  ['queries', 'total', compiledPeer('postgres')],
  ['kafka-produce', 'defaults', KAFKA],
  ['kafka-consume', 'from the beginning', KAFKA],
  ['kafka-commits', '16 producers', { vs: 'kafka' }],
  ['streams', 'latency'],
  ['postgres', 'copy', ONCE],
  ['postgres', 'pgbench', compiledPeer('postgres')],
  ['postgres', 'read'],
  ['kafka-follow', 'reads'],
  ['split', '1 M entries', ONCE],
  ['archive', null, ONCE],
  ['backup', null, ONCE],
  ['regions', 'stale', ONCE],
  ['regions', 'linearizable', ONCE],
  ['regions', 'write', ONCE],
  ['put-grpc', null, compiledPeer('etcd')],
  ['put-growth', '64 partitions'],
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
