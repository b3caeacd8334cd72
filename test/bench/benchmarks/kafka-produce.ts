import { runKafkaTool } from '../../support/kafka-brokers.js';
import type { Benchmark, Contender } from '../bench.js';
import { KAFKA_NODES, KafkaLoad, onKafkaServers, type KafkaServers } from '../kafka-load.js';
import { leadingNumber } from '../looping.js';
import { leaderFirst } from '../processes.js';
import { runProducerPerformance } from '../producer-performance.js';

const TOPIC = 'bench';
/** The factor by which the warm-up is longer, since Kafka's brokers warm up slowly. */
const BROKER_WARM_UP = 2;

/** Settings of the producer. */
const CASES: Readonly<Record<string, readonly string[]>> = {
  defaults: [],
  'linger.ms=20 batch.size=131072': ['linger.ms=20', 'batch.size=131072'],
};

/** ProducerPerformance sends no keys, so these cases use KafkaLoad.java. */
const KEYED_CASES = ['12 partitions with keys', '48 partitions with keys'];

/** Creates the topic with Kafka's own tool, and lists its leader first among the measured processes. */
const contender = async ({ classPath, brokers, pids, ...parts }: KafkaServers, which: string): Promise<Contender> => {
  const topic = (...args: readonly string[]): Promise<string> => {
    const command = ['org.apache.kafka.tools.TopicCommand', '--bootstrap-server', brokers, '--topic', TOPIC];
    return runKafkaTool(classPath, [...command, ...args]);
  };
  await topic('--create', '--partitions', '1', '--replication-factor', String(KAFKA_NODES));
  const leader = Number(/Leader: (\d+)/.exec(await topic('--describe'))?.[1]);
  const load = { classPath, brokers, topic: TOPIC, settings: CASES[which], servers: leaderFirst(pids, leader - 1) };
  return {
    ...parts,
    run: (seconds) => runProducerPerformance(load, seconds),
    warmUp: (seconds) => runProducerPerformance(load, BROKER_WARM_UP * seconds),
  };
};

const keyedContender = async (servers: KafkaServers, which: string): Promise<Contender> => {
  const load = new KafkaLoad(servers);
  await load.ask('create', leadingNumber(which), TOPIC);
  return load.contender((seconds) => load.measure('produce', seconds));
};

export const kafkaProduce: Benchmark = {
  name: 'kafka-produce',
  unit: 'records/s',
  higherIsBetter: true,
  summary: '100-byte records of one Java producer; the peer kafka syncs each write, as Tideline does',
  cases: [...Object.keys(CASES), ...KEYED_CASES],
  ...onKafkaServers((servers, which) => (KEYED_CASES.includes(which) ? keyedContender : contender)(servers, which)),
};
