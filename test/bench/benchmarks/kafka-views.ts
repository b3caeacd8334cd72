import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { ClusterLauncher } from '../../../apps/cli/src/cluster-launcher.js';
import { LATEST, READ_COMMITTED, listOffsets } from '#kafka';
import { systemScheduler } from '#kernel';
import { Brokers } from '../../../libs/kafka-log/src/testing/index.js';
import { freeBasePort } from '../../support/free-ports.js';
import { KafkaBrokers, hasKafkaBroker } from '../../support/kafka-brokers.js';
import { FULL_SIZE_SECONDS, median, quantile, type Benchmark, type BenchmarkSettings } from '../bench.js';
import { fillKafkaTopic, type FilledTopic } from '../kafka-topic.js';
import { cpuSeconds, measuringCpu, profileProcesses, residentBytes } from '../processes.js';

const RECORDS = 10_000_000;
const RECORDS_OF_GETS = 100_000;
const SHORT_RUN = 10_000;
const READY_TIMEOUT_MS = 1_200_000;

interface Source {
  readonly topic: FilledTopic;
  stop(): Promise<void>;
}

/**
 * Provides a broker with a filled topic. BENCH_KAFKA_PORT names the port of a local broker that already runs, and that keeps
 * the topic for the next run. Without it a broker is started for this run alone.
 */
const startSource = async (records: number): Promise<Source> => {
  if (!hasKafkaBroker) throw new Error('a real Kafka needs Java, and its libraries in the local Maven repository');
  const running = process.env['BENCH_KAFKA_PORT'];
  const port = running === undefined ? await freeBasePort(1) : Number(running);
  const brokers = running === undefined ? await KafkaBrokers.start(port) : null;
  const topic = { seed: { host: '127.0.0.1', port }, name: `bench-${records}`, records };
  await fillKafkaTopic(topic);
  return { topic, stop: async () => brokers?.remove() };
};

/** One node with a view of the topic. */
const nodeOf = async ({ seed, name }: FilledTopic, { directory }: BenchmarkSettings): Promise<ClusterLauncher> =>
  new ClusterLauncher({
    nodes: 1,
    dataDir: join(directory, 'tideline'),
    basePort: await freeBasePort(1),
    split: false,
    options: { 'log-level': 'warn', kafka: `${seed.host}:${seed.port}`, 'kafka-topics': name },
  });

const sizeOf = ({ seconds }: BenchmarkSettings, full: number): number =>
  seconds >= FULL_SIZE_SECONDS ? full : SHORT_RUN;

export const kafkaLoad: Benchmark = {
  name: 'kafka-load',
  unit: 's',
  higherIsBetter: false,
  summary: 'from the start of a node until it answers for a topic of a real Kafka with 10 M records of 100 bytes',
  cases: [''],
  peers: [],
  ours: async (settings) => {
    const source = await startSource(sizeOf(settings, RECORDS));
    const { topic } = source;
    const launcher = await nodeOf(topic, settings);
    const [node] = launcher.processes;
    return {
      description: `${topic.records.toLocaleString('en-US')} records, new keys`,
      warmUp: () => Promise.resolve(),
      run: async () => {
        const began = performance.now();
        await launcher.start(READY_TIMEOUT_MS);
        const value = (performance.now() - began) / 1000;
        const servers = (cpuSeconds(node.pid) * 1e6) / topic.records;
        const bytes = residentBytes(node.pid) / topic.records;
        await launcher.stop('SIGKILL');
        // Without its snapshots the next run begins where this one did.
        rmSync(launcher.options.dataDir, { recursive: true });
        return { value, operations: topic.records, cpuUs: { servers }, also: { 'bytes a record': bytes } };
      },
      stop: async () => {
        await launcher.stop();
        await source.stop();
      },
    };
  },
};

/** Gets alternate with direct requests to the broker, so that both see the same load on the machine. */
export const kafkaGet: Benchmark = {
  name: 'kafka-get',
  unit: 'ms',
  higherIsBetter: false,
  summary:
    "what a GET over HTTP from a view of a real Kafka takes beyond its broker's own answer, one at a time, medians",
  cases: [''],
  peers: [],
  ours: async (settings) => {
    const source = await startSource(sizeOf(settings, RECORDS_OF_GETS));
    const { seed, name, records } = source.topic;
    const launcher = await nodeOf(source.topic, settings);
    await launcher.start(READY_TIMEOUT_MS);
    const [node] = launcher.processes;
    if (process.env['BENCH_PROFILE_DIR'] !== undefined) profileProcesses([node.pid]);
    const brokers = new Brokers({ seeds: [seed], tls: null, sasl: null }, systemScheduler);
    const end = {
      isolationLevel: READ_COMMITTED,
      topics: [{ name, partitions: [{ partition: 0, timestamp: LATEST }] }],
    };
    const get = async (key: number, query = ''): Promise<void> => {
      const answer = await fetch(`${node.url}/v1/views/${name}/entries/${key}${query}`);
      if (!answer.ok) throw new Error(`status ${answer.status} for key ${key}`);
      await answer.arrayBuffer();
    };
    return {
      description: 'a get, up to date, without the answer of the broker',
      run: (seconds) =>
        measuringCpu([node.pid], async () => {
          const took = { get: [] as number[], stale: [] as number[], broker: [] as number[] };
          const timed = async (times: number[], work: () => Promise<unknown>): Promise<void> => {
            const began = performance.now();
            await work();
            times.push(performance.now() - began);
          };
          const until = performance.now() + seconds * 1000;
          for (let n = 0; performance.now() < until; n++) {
            await timed(took.get, () => get(n % records));
            await timed(took.stale, () => get(n % records, '?consistency=stale'));
            await timed(took.broker, () => brokers.askAny(listOffsets, end));
          }
          const p50Ms = median(took.get);
          const broker = median(took.broker);
          return {
            value: p50Ms - broker,
            operations: took.get.length,
            p50Ms,
            p99Ms: quantile(took.get, 0.99),
            also: { "the broker's answer ms": broker, 'a stale get ms': median(took.stale) },
          };
        }),
      stop: async () => {
        brokers.close();
        await launcher.stop();
        await source.stop();
      },
    };
  },
};
