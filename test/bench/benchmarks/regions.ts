import { join } from 'node:path';
import { mkdirSync } from 'node:fs';
import { TidelineClient, type ReadOptions } from '#client';
import { ChaosCluster } from '../../chaos/chaos-cluster.js';
import { untilTrue } from '../../support/until-true.js';
import { quantile, type Benchmark, type BenchmarkSettings, type Contender, type Sample } from '../bench.js';

/**
 * Measures requests far from home: three nodes are in eu and one in au, 75 ms apart one way. The client is in au and is given only that node's address. It
 * starts requests at a steady rate without waiting for earlier ones, as a server with many users does. In the case `frozen` the nearby node is stopped for a while.
 */
const HOME = 0;
const FAR = 2;
const NODES = [HOME, HOME, HOME, FAR];
const READY_MS_MAX = 60_000;
const FROZEN_MS = 2_500;
const BETWEEN_REQUESTS_MS = 2;
const MAX_LAG_MS = 2_000;

const READS: Readonly<Record<string, ReadOptions>> = {
  stale: { consistency: 'stale' },
  session: { consistency: 'session' },
  bounded: { consistency: 'bounded', maxLagMs: MAX_LAG_MS },
  linearizable: { consistency: 'linearizable' },
  frozen: { consistency: 'stale' },
};
const WRITE = 'write';

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

const contender = async ({ directory }: BenchmarkSettings, which: string): Promise<Contender> => {
  const folder = join(directory, 'regions');
  mkdirSync(folder, { recursive: true });
  const cluster = await ChaosCluster.create({
    nodes: NODES.length,
    directory: folder,
    topics: 'default',
    smallDiskBytes: null,
    regions: NODES,
    onUnexpectedExit: ({ name }, why) => console.error(`${name} ended: ${why}`),
  });
  const near = cluster.nodes.at(-1)!;
  for (const { process } of cluster.nodes) process.start();
  await cluster.ready(READY_MS_MAX);
  await untilTrue('a copy of the view in au', async () => {
    const { topics } = await near.getJson<{ topics: { partitions: { learners: number[] }[] }[] }>('/v1/topics');
    return topics.every(({ partitions }) => partitions.every(({ learners }) => learners.length > 0));
  });
  // The client is beside the node in au.
  for (const node of cluster.nodes) {
    const distance = cluster.network.link(near.id, node.id).distanceMs;
    for (const [from, to] of [
      [0, node.id],
      [node.id, 0],
    ])
      cluster.network.link(from, to).distanceMs = distance;
  }
  const client = await TidelineClient.connect({ addresses: [near.nativeAddress] });
  await client.set('default', 'key', 'value');

  const run = async (seconds: number): Promise<Sample> => {
    const latencies: number[] = [];
    const end = performance.now() + seconds * 1000;
    const frozen = which === 'frozen' ? freeze(seconds) : Promise.resolve();
    const request = async (): Promise<void> => {
      const began = performance.now();
      await (which === WRITE ? client.set('default', 'key', 'value') : client.get('default', 'key', READS[which]));
      latencies.push(performance.now() - began);
    };
    const requests: Promise<void>[] = [];
    while (performance.now() < end) {
      requests.push(request());
      await pause(BETWEEN_REQUESTS_MS);
    }
    await Promise.all([frozen, ...requests]);
    const longest = Math.max(...latencies);
    const p99Ms = quantile(latencies, 0.99);
    return {
      value: p99Ms,
      p50Ms: quantile(latencies, 0.5),
      p99Ms,
      operations: latencies.length,
      also: { 'longest ms': longest },
    };
  };
  const freeze = async (seconds: number): Promise<void> => {
    await pause((seconds * 1000) / 4);
    near.process.kill('SIGSTOP');
    await pause(Math.min(FROZEN_MS, (seconds * 1000) / 2));
    near.process.kill('SIGCONT');
  };
  return {
    description: 'Tideline ×3 in eu, ×1 in au, 75 ms apart one way',
    run,
    stop: async () => {
      await client.close();
      await cluster.stop();
    },
  };
};

export const regions: Benchmark = {
  name: 'regions',
  unit: 'ms',
  higherIsBetter: false,
  summary:
    'p99 of reads, by consistency, and of writes in a region far from home; frozen: the node nearby stands still for 2.5 s',
  cases: [...Object.keys(READS), WRITE],
  peers: [],
  ours: contender,
};
