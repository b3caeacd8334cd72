import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { Kafka, Partitioners, logLevel } from 'kafkajs';
import { freeBasePort } from '../../support/free-ports.js';
import { KafkaBrokers, hasKafkaBroker, kafkaClassPath } from '../../support/kafka-brokers.js';
import { untilTrue } from '../../support/until-true.js';
import { PARTITIONS, airportRows, type ViewUnderLoad } from '../derived-load.js';
import { stopAll } from '../processes.js';

const POM = join('test', 'bench', 'peers', 'kafka-streams.pom.xml');
const PROGRAM = join('test', 'bench', 'peers', 'FlightViews.java');

/** Starts one broker and FlightViews.java with one of its views. Returns null if there is no broker to start. */
export const startKafkaStreams = async (
  directory: string,
  topic: string,
): Promise<(ViewUnderLoad & { stop(): Promise<void> }) | null> => {
  if (!hasKafkaBroker) return null;
  const classPath = kafkaClassPath(directory, POM);
  const extra = { 'group.initial.rebalance.delay.ms': 0, 'offsets.topic.num.partitions': 1 };
  const brokers = await KafkaBrokers.start(await freeBasePort(1), { extra });
  const kafka = new Kafka({ brokers: [brokers.addresses], logLevel: logLevel.NOTHING, retry: { retries: 10 } });
  const [admin, producer] = [kafka.admin(), kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })];
  const args = ['-Xmx2g', '-cp', classPath, PROGRAM, brokers.addresses, topic, join(directory, 'streams')];
  const children: ReturnType<typeof spawn>[] = [];
  const stop = async (): Promise<void> => {
    await Promise.all([admin.disconnect(), producer.disconnect(), stopAll(children)]);
    await brokers.remove();
  };
  try {
    await Promise.all([admin.connect(), producer.connect()]);
    const topics = [{ topic, numPartitions: PARTITIONS }, { topic: 'airports' }];
    await admin.createTopics({ topics, waitForLeaders: false });
    // kafkajs gives up if the broker does not know a new topic yet.
    await untilTrue('the topics', async () => (await admin.listTopics()).length >= topics.length, 60_000);
    await producer.send({ topic: 'airports', messages: airportRows() });
    const child = spawn('java', args, { stdio: ['pipe', 'pipe', 'inherit'] });
    children.push(child);
    const answers = createInterface(child.stdout)[Symbol.asyncIterator]();
    const until = async (state: string): Promise<void> => {
      child.stdin.write(`${state}\n`);
      if ((await answers.next()).value !== state) throw new Error('the Kafka Streams application has ended');
    };
    await until('running');
    return {
      pids: [child.pid!, ...brokers.pids],
      append: (rows) => producer.send({ topic, messages: [...rows] }),
      caughtUp: (round, rows) => until(`round ${round} ${rows}`),
      read: (key) => until(`key ${key}`),
      stop,
    };
  } catch (error) {
    await stop();
    throw error;
  }
};
