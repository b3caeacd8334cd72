import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { Kafka, Partitioners, logLevel, type ITopicConfig } from 'kafkajs';
import { freeBasePort } from '../../support/free-ports.js';
import { KafkaBrokers, hasKafkaBroker, kafkaClassPath } from '../../support/kafka-brokers.js';
import { untilTrue } from '../../support/until-true.js';
import { PARTITIONS, airportRows, type Row, type ViewUnderLoad } from '../derived-load.js';
import { stopAll } from '../processes.js';
import { COMMIT_INTERVAL_MS, TOPICS, type StreamsUnderLoad } from '../stream-load.js';

const PEERS = join('test', 'bench', 'peers');
/** The last two are Kafka's defaults, which the brokers of tests shorten. */
const BROKER = {
  'group.initial.rebalance.delay.ms': 0,
  'offsets.topic.num.partitions': 1,
  'log.cleaner.backoff.ms': 15_000,
  'log.retention.check.interval.ms': 300_000,
};

interface Program {
  readonly file: string;
  /** The arguments after the brokers and the folder of the states. */
  readonly args: readonly string[];
  /** The first one takes the load. */
  readonly topics: readonly (ITopicConfig & { readonly rows?: Row[] })[];
}

interface Application extends Pick<ViewUnderLoad, 'pids' | 'append'> {
  /** Sends a line to the program, which repeats it when it is done. Resolves with the lines that it has printed before. */
  ask(line: string): Promise<string[]>;
  stop(): Promise<void>;
}

type Started<System> = Promise<(System & Pick<Application, 'stop'>) | null>;

export interface LoadedBrokers extends Omit<Application, 'ask'> {
  readonly addresses: string;
}

/** Starts brokers with these topics, and a producer for the first one. */
export const startBrokers = async (count: number, topics: Program['topics']): Promise<LoadedBrokers> => {
  const brokers = await KafkaBrokers.start(await freeBasePort(1), { brokers: count, extra: BROKER });
  const { addresses, pids } = brokers;
  const kafka = new Kafka({ brokers: addresses.split(','), logLevel: logLevel.NOTHING, retry: { retries: 10 } });
  const [admin, producer] = [kafka.admin(), kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })];
  const stop = async (): Promise<void> => {
    await Promise.all([admin.disconnect(), producer.disconnect()]);
    await brokers.remove();
  };
  try {
    await Promise.all([admin.connect(), producer.connect()]);
    await admin.createTopics({ topics: [...topics], waitForLeaders: false });
    // kafkajs gives up if the broker does not know a new topic yet.
    await untilTrue('the topics', async () => (await admin.listTopics()).length >= topics.length, 60_000);
    for (const { topic, rows } of topics) if (rows) await producer.send({ topic, messages: rows });
    const [{ topic }] = topics;
    const append = (rows: readonly Row[]): Promise<unknown> => producer.send({ topic, messages: [...rows] });
    return { addresses, pids, append, stop };
  } catch (error) {
    await stop();
    throw error;
  }
};

/** Starts brokers and a Kafka Streams application. Returns null if there is no broker to start. */
const start = async (
  directory: string,
  { file, args, topics }: Program,
  brokerCount = 1,
): Promise<Application | null> => {
  if (!hasKafkaBroker) return null;
  const classPath = kafkaClassPath(directory, join(PEERS, 'kafka-streams.pom.xml'));
  const brokers = await startBrokers(brokerCount, topics);
  const program = [join(PEERS, file), brokers.addresses, join(directory, 'streams'), ...args];
  const children: ReturnType<typeof spawn>[] = [];
  const stop = async (): Promise<void> => {
    await stopAll(children);
    await brokers.stop();
  };
  try {
    const child = spawn('java', ['-Xmx2g', '-cp', classPath, ...program], { stdio: ['pipe', 'pipe', 'inherit'] });
    children.push(child);
    const answers = createInterface(child.stdout)[Symbol.asyncIterator]();
    const ask = async (line: string): Promise<string[]> => {
      child.stdin.write(`${line}\n`);
      for (const lines: string[] = []; ;) {
        const answer = await answers.next();
        if (answer.done === true) throw new Error('the Kafka Streams application has ended');
        if (answer.value === line) return lines;
        lines.push(answer.value);
      }
    };
    await ask('running');
    return { pids: [child.pid!, ...brokers.pids], append: brokers.append, ask, stop };
  } catch (error) {
    await stop();
    throw error;
  }
};

/** Starts FlightViews.java with one of its views. */
export const startFlightViews = async (directory: string, topic: string): Started<ViewUnderLoad> => {
  const topics = [
    { topic, numPartitions: PARTITIONS },
    { topic: 'airports', rows: airportRows() },
  ];
  const app = await start(directory, { file: 'FlightViews.java', args: [topic], topics });
  return (
    app && {
      ...app,
      caughtUp: (round, rows) => app.ask(`round ${round} ${rows}`),
      read: (key) => app.ask(`key ${key}`),
    }
  );
};

/** Starts ClickStreams.java with one of its cases. */
export const startClickStreams = async (
  directory: string,
  which: string,
  brokerCount = 1,
): Started<StreamsUnderLoad> => {
  const topics = TOPICS[which].map((topic) => ({ topic, numPartitions: PARTITIONS }));
  const app = await start(
    directory,
    { file: 'ClickStreams.java', args: [which, String(COMMIT_INTERVAL_MS)], topics },
    brokerCount,
  );
  return (
    app && {
      ...app,
      caughtUp: (events) => app.ask(`committed ${events}`),
      results: (topic) => app.ask(`results ${topic}`),
      read: (topic, user) => app.ask(`read ${topic} ${user}`),
    }
  );
};
