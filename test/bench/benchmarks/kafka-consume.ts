import { FULL_SIZE_SECONDS, type Benchmark } from '../bench.js';
import { KafkaLoad, onKafkaServers } from '../kafka-load.js';
import { leadingNumber } from '../looping.js';

/** The cases that read a backlog, with their numbers of partitions. */
const BACKLOG_PARTITIONS: Readonly<Record<string, number>> = { 'from the beginning': 1, '48 partitions': 48 };
/** The backlog is several times the memory of a node's converted pages, so every round reads the log. */
const BACKLOG_RECORDS = 1_500_000;
const HEAD_RECORDS_PER_SECOND = 20_000;

export const kafkaConsume: Benchmark = {
  name: 'kafka-consume',
  unit: 'records/s',
  higherIsBetter: true,
  summary: `100-byte records to Java consumers with their defaults; at the head, CPU time includes writing ${HEAD_RECORDS_PER_SECOND} a second`,
  cases: [...Object.keys(BACKLOG_PARTITIONS), '1 group at the head', '10 groups at the head'],
  ...onKafkaServers(async (servers, which, settings) => {
    const load = new KafkaLoad(servers);
    await load.ask('create', BACKLOG_PARTITIONS[which] ?? 1, 'bench');
    if (which in BACKLOG_PARTITIONS) {
      await load.ask('fill', BACKLOG_RECORDS * Math.min(1, settings.seconds / FULL_SIZE_SECONDS));
      return load.contender((seconds) => load.measure('read', seconds));
    }
    await load.ask('join', leadingNumber(which));
    return load.contender((seconds) => load.measure('follow', seconds, HEAD_RECORDS_PER_SECOND));
  }),
};

const KEYED_RECORDS_PER_SECOND = 2_000;

export const kafkaLatency: Benchmark = {
  name: 'kafka-latency',
  unit: 'ms',
  higherIsBetter: false,
  summary: `p99 from a Java producer of ${KEYED_RECORDS_PER_SECOND} keyed records a second to a Java consumer`,
  cases: ['48 partitions', '12 partitions'],
  ...onKafkaServers(async (servers, which) => {
    const load = new KafkaLoad(servers);
    await load.ask('create', leadingNumber(which), 'bench');
    await load.ask('join', 1);
    return load.contender(async (seconds) => {
      const sample = await load.measure('follow', seconds, KEYED_RECORDS_PER_SECOND);
      return { ...sample, value: sample.p99Ms! };
    });
  }),
};
