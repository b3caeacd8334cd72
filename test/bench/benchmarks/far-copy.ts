import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { TidelineClient } from '#client';
import { ChaosCluster, type ChaosNode } from '../../chaos/chaos-cluster.js';
import { untilTrue } from '../../support/until-true.js';
import type { Benchmark, BenchmarkSettings, Contender, Sample } from '../bench.js';

/**
 * Copies a topic of eight partitions from eu to au, 75 ms apart one way. One node leads all partitions, so they share one connection. Meanwhile single
 * writes to another topic measure how long the copy holds up everything else.
 */
const HOME = 0;
const FAR = 2;
const PARTITIONS = 8;
const RECORD_BYTES = 10_000;
const BATCH_RECORDS = 50;
/** The size of the topic for each of `--seconds`, which is about what the connection carries: 400 seconds make 1 GB a partition. */
const BYTES_PER_SECOND = 20e6;
const READY_MS_MAX = 60_000;
const COPIED_MS_MAX = 30 * 60_000;
const BETWEEN_PROBES_MS = 100;

const WHILE_WRITTEN = 'while written';
const FROM_DISK = 'from disk';

interface TopicStatus {
  readonly name: string;
  readonly partitions: readonly {
    readonly learners: readonly number[];
    readonly ends: readonly { readonly offset: number }[];
  }[];
}

/** Resolves when each partition of the topic has a far copy whose log ends where the leader's does, beyond the offset `after`. */
const untilCopied = (home: ChaosNode, topic: string, after = 0): Promise<void> =>
  untilTrue(
    `a complete copy of ${topic} in au`,
    async () => {
      const { topics } = await home.getJson<{ topics: readonly TopicStatus[] }>('/v1/cluster');
      const partitions = topics.find(({ name }) => name === topic)?.partitions;
      const isCopied = ({ learners, ends }: TopicStatus['partitions'][number]): boolean =>
        learners.length === 1 && ends.length === 2 && ends[0].offset === ends[1].offset && ends[0].offset > after;
      return partitions?.every(isCopied) ?? false;
    },
    COPIED_MS_MAX,
  );

const framesDropped = async (node: ChaosNode): Promise<number> => {
  const metrics = await (await fetch(node.url('/metrics'))).text();
  return Number(/^tideline_raft_frames_dropped_total\S* (\d+)$/m.exec(metrics)![1]);
};

const contender = async ({ directory }: BenchmarkSettings, which: string): Promise<Contender> => {
  const folder = join(directory, 'far-copy');
  mkdirSync(folder, { recursive: true });
  const cluster = await ChaosCluster.create({
    nodes: 2,
    directory: folder,
    topics: 'default',
    smallDiskBytes: null,
    regions: [HOME, FAR],
    nodeOptions: { 'segment-bytes': '64MiB', 'request-bytes-max': '16MiB', 'snapshot-interval-ms': '5m' },
    onUnexpectedExit: ({ name }, why) => console.error(`${name} ended: ${why}`),
  });
  const [home, far] = cluster.nodes;
  for (const { process } of cluster.nodes) process.start();
  await cluster.ready(READY_MS_MAX);
  const client = await TidelineClient.connect({ addresses: [home.nativeAddress] });
  await untilTrue('a second region', async () => (await home.getJson<{ home: unknown }>('/v1/cluster')).home !== null);
  const inRegions = (regions: readonly string[]) => ({ regions, copies: 1 });
  await client.createTopic('probe', inRegions(['eu', 'au']));
  await untilCopied(home, 'probe');

  const fill = async (topic: string, batches: number): Promise<void> => {
    const records = Array.from({ length: BATCH_RECORDS }, () => ({ value: Buffer.alloc(RECORD_BYTES, 'v') }));
    const fillOne = async (partition: number): Promise<void> => {
      for (let i = 0; i < batches; i++) await client.append(topic, records, { partition });
    };
    await Promise.all(Array.from({ length: PARTITIONS }, (_, partition) => fillOne(partition)));
  };

  /** Returns the longest time from a write in eu until au shows it. */
  const probe = async (until: AbortSignal): Promise<number> => {
    let longestMs = 0;
    while (!until.aborted) {
      const { offset } = await client.set('probe', 'key', 'value');
      const began = performance.now();
      const url = far.url(`/v1/views/probe/entries/key?consistency=session&minOffset=${offset}`);
      while (!(await fetch(url, { method: 'HEAD' })).ok && !until.aborted);
      longestMs = Math.max(longestMs, performance.now() - began);
      await new Promise((resolve) => setTimeout(resolve, BETWEEN_PROBES_MS));
    }
    return longestMs;
  };

  let runs = 0;
  const run = async (seconds: number): Promise<Sample> => {
    const topic = `bulk-${++runs}`;
    const batches = Math.ceil((seconds * BYTES_PER_SECOND) / (PARTITIONS * BATCH_RECORDS * RECORD_BYTES));
    const regions = which === FROM_DISK ? ['eu'] : ['eu', 'au'];
    await client.createTopic(topic, { partitions: PARTITIONS, ...inRegions(regions) });
    await (which === FROM_DISK ? fill(topic, batches) : untilCopied(home, topic));
    const droppedBefore = await framesDropped(home);
    const copied = new AbortController();
    const probing = probe(copied.signal);
    const began = performance.now();
    await (which === FROM_DISK ? client.alterTopic(topic, { regions: ['eu', 'au'] }) : fill(topic, batches));
    await untilCopied(home, topic, batches * BATCH_RECORDS);
    const tookSeconds = (performance.now() - began) / 1000;
    copied.abort();
    const megabytes = (PARTITIONS * batches * BATCH_RECORDS * RECORD_BYTES) / 1e6;
    const also = {
      MB: megabytes,
      'frames dropped': (await framesDropped(home)) - droppedBefore,
      'longest lag of another topic, ms': await probing,
    };
    await client.deleteTopic(topic);
    return { value: megabytes / tookSeconds, also };
  };
  return {
    description: 'Tideline ×1 in eu, ×1 in au, 75 ms apart one way',
    run,
    warmUp: () => run(1),
    stop: async () => {
      await client.close();
      await cluster.stop();
    },
  };
};

export const farCopy: Benchmark = {
  name: 'far-copy',
  unit: 'MB/s',
  higherIsBetter: true,
  summary: `${PARTITIONS} partitions copied to a region far from home; with --seconds 400 each has 1 GB`,
  cases: [WHILE_WRITTEN, FROM_DISK],
  peers: [],
  ours: contender,
};
