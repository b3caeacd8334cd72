import { freeBasePort } from '../../support/free-ports.js';
import { KafkaBrokers, hasKafkaBroker, kafkaClassPath, runKafkaTool } from '../../support/kafka-brokers.js';
import type { Benchmark, Contender } from '../bench.js';
import { leaderFirst } from '../processes.js';
import { runProducerPerformance } from '../producer-performance.js';
import { startTideline, TIDELINE_DESCRIPTION } from '../tideline-cluster.js';

const KAFKA_PORT = 5;
const TOPIC = 'bench';
const NODES = 3;
/** The factor by which the warm-up is longer, since Kafka's brokers warm up slowly. */
const BROKER_WARM_UP = 2;

/** Settings of the producer. */
const CASES: Readonly<Record<string, readonly string[]>> = {
  defaults: [],
  'linger.ms=20 batch.size=131072': ['linger.ms=20', 'batch.size=131072'],
};

interface Servers extends Pick<Contender, 'description' | 'stop'> {
  readonly classPath: string;
  readonly brokers: string;
  readonly pids: readonly number[];
}

/** Creates the topic with Kafka's own tool, and lists its leader first among the measured processes. */
const contender = async ({ classPath, brokers, pids, ...parts }: Servers, which: string): Promise<Contender> => {
  const topic = (...args: readonly string[]): Promise<string> => {
    const command = ['org.apache.kafka.tools.TopicCommand', '--bootstrap-server', brokers, '--topic', TOPIC];
    return runKafkaTool(classPath, [...command, ...args]);
  };
  await topic('--create', '--partitions', '1', '--replication-factor', String(NODES));
  const leader = Number(/Leader: (\d+)/.exec(await topic('--describe'))?.[1]);
  const load = { classPath, brokers, topic: TOPIC, settings: CASES[which], servers: leaderFirst(pids, leader - 1) };
  return {
    ...parts,
    run: (seconds) => runProducerPerformance(load, seconds),
    warmUp: (seconds) => runProducerPerformance(load, BROKER_WARM_UP * seconds),
  };
};

export const kafkaProduce: Benchmark = {
  name: 'kafka-produce',
  unit: 'records/s',
  higherIsBetter: true,
  summary: "100-byte records of one producer, by Kafka's ProducerPerformance; Kafka's brokers sync each write, too",
  cases: Object.keys(CASES),
  peers: ['kafka'],
  ours: async ({ directory }, which) => {
    const classPath = kafkaClassPath(directory);
    const { launcher, stop } = await startTideline(directory);
    const brokers = launcher.gateways.map(({ basePort }) => `127.0.0.1:${basePort + KAFKA_PORT}`).join();
    const pids = launcher.processes.map(({ pid }) => pid);
    return contender({ classPath, brokers, pids, description: TIDELINE_DESCRIPTION, stop }, which);
  },
  peer: async (_settings, which) => {
    if (!hasKafkaBroker) return null;
    const extra = { 'log.flush.interval.messages': 1 };
    const kafka = await KafkaBrokers.start(await freeBasePort(1), { brokers: NODES, extra });
    const { classPath, addresses: brokers, pids } = kafka;
    const stop = (): Promise<void> => kafka.remove();
    return contender({ classPath, brokers, pids, description: `Kafka ×${NODES}, synced`, stop }, which);
  },
};
