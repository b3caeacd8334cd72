import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { startWordCount, streamsClassPath } from '../../support/word-count.js';
import type { Benchmark, BenchmarkSettings, Contender, Sample } from '../bench.js';
import { KafkaLoad, onKafkaServers, type KafkaServers } from '../kafka-load.js';
import { leadingNumber } from '../looping.js';
import { stopAll } from '../processes.js';

const PARTITIONS = 2;
const SMALL_RECORDS = 2;
const WORD_COUNT = 'word count';
const GUARANTEES = ['exactly_once_v2', 'at_least_once'];

export const kafkaCommits: Benchmark = {
  name: 'kafka-commits',
  unit: 'transactions/s',
  higherIsBetter: true,
  summary: `Java producers commit ${SMALL_RECORDS} keyed records at a time to ${PARTITIONS} partitions; CPU time is per transaction`,
  cases: ['1 producer', '16 producers'],
  ...onKafkaServers(async (servers, which) => {
    const load = new KafkaLoad(servers);
    await load.ask('create', PARTITIONS, 'bench');
    return load.contender(async (seconds) => {
      const { value, cpuUs } = await load.measure('commit', seconds, leadingNumber(which), SMALL_RECORDS);
      const perTransaction = Object.entries(cpuUs!).map(([name, us]) => [name, us * SMALL_RECORDS] as const);
      return { value: value / SMALL_RECORDS, cpuUs: Object.fromEntries(perTransaction) };
    });
  }),
};

/** Each run measures the same work with and without transactions. `command` gives the words that KafkaLoad.java is sent. */
const besidePlain = (
  load: KafkaLoad,
  command: (seconds: number, usesTransactions: boolean) => readonly (string | number)[],
): Contender => {
  const run = async (seconds: number): Promise<Sample> => {
    const sample = await load.measure(...command(seconds, true));
    const { value: plain } = await load.ask(...command(seconds, false));
    return { ...sample, also: { 'without transactions, records/s': plain, '% of that': (100 * sample.value) / plain } };
  };
  return { ...load.contender(run), warmUp: (seconds) => run(seconds / 2) };
};

const largeTransactions = async (servers: KafkaServers, which: string): Promise<Contender> => {
  const load = new KafkaLoad(servers);
  await load.ask('create', PARTITIONS, 'bench');
  return besidePlain(load, (seconds, usesTransactions) =>
    usesTransactions ? ['commit', seconds, 1, leadingNumber(which)] : ['produce', seconds],
  );
};

/** There is one application for each guarantee, named after it. Both commit every 100 ms. */
const wordCount = async (servers: KafkaServers, { directory }: BenchmarkSettings): Promise<Contender> => {
  const load = new KafkaLoad(servers);
  for (const name of GUARANTEES)
    for (const topic of ['lines', 'counts']) await load.ask('create', PARTITIONS, `${name}-${topic}`);
  const shared = { classPath: streamsClassPath(directory), brokers: servers.brokers };
  const applications = GUARANTEES.map((name) => {
    const stateFolder = mkdtempSync(join(directory, 'streams-'));
    return startWordCount({ ...shared, stateFolder, name, settings: { 'processing.guarantee': name } });
  });
  for (const name of GUARANTEES) await load.ask('count', 0, name);
  const contender = besidePlain(load, (seconds, usesTransactions) => [
    'count',
    seconds,
    GUARANTEES[usesTransactions ? 0 : 1],
  ]);
  return { ...contender, stop: () => stopAll(applications).then(() => contender.stop()) };
};

export const kafkaExactlyOnce: Benchmark = {
  name: 'kafka-exactly-once',
  unit: 'records/s',
  higherIsBetter: true,
  summary:
    "one Java producer's large transactions, and the words that Kafka Streams counts; each also without transactions",
  cases: ['5000 records a transaction', WORD_COUNT],
  ...onKafkaServers((servers, which, settings) =>
    which === WORD_COUNT ? wordCount(servers, settings) : largeTransactions(servers, which),
  ),
};
