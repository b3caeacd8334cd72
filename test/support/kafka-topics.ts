import { KafkaError, NO_TOPIC_ID, createPartitions, createTopics, deleteTopics, metadata } from '#kafka';
import { KafkaCommandLog, type BrokerAccess } from '#kafka-log';
import { asOffset, systemClock, systemScheduler, type Offset } from '#kernel';
import { decodeFrom, type LogRecord } from '#wire';
import { Brokers } from '../../libs/kafka-log/src/testing/index.js';
import { untilTrue } from './until-true.js';

const TIMEOUT_MS = 60_000;
const PAGE = { maxBytes: 4 * 1024 * 1024, maxWaitMs: 0 };

/** Changes and reads the topics of brokers on this machine, without the seconds that each of Kafka's tools takes to start. */
export class KafkaTopics {
  private readonly access: BrokerAccess;
  private readonly brokers: Brokers;
  private readonly readers = new Map<string, { readonly log: KafkaCommandLog; readonly next: Offset[] }>();

  constructor(addresses: string) {
    const seeds = addresses.split(',').map((address) => ({ host: '127.0.0.1', port: Number(address.split(':')[1]) }));
    this.access = { seeds, tls: null, sasl: null };
    this.brokers = new Brokers(this.access, systemScheduler);
  }

  async create(names: readonly string[], partitions: number): Promise<void> {
    const topics = names.map((name) => ({ name, partitions, replicationFactor: -1, assignments: [], configs: [] }));
    check((await this.brokers.askAny(createTopics, { topics, timeoutMs: TIMEOUT_MS })).topics);
    await this.untilPartitions(names, partitions);
  }

  async grow(names: readonly string[], count: number): Promise<void> {
    const topics = names.map((name) => ({ name, count, assignments: null }));
    check(
      (await this.brokers.askAny(createPartitions, { topics, timeoutMs: TIMEOUT_MS, validateOnly: false })).results,
    );
  }

  async delete(names: readonly string[]): Promise<void> {
    const topics = names.map((name) => ({ name, topicId: NO_TOPIC_ID }));
    await this.brokers.askAny(deleteTopics, { topics, timeoutMs: TIMEOUT_MS });
    await this.untilPartitions(names, 0);
  }

  /** Returns the broker that leads the topic's first partition. */
  async leaderOf(name: string): Promise<number> {
    const [{ partitions }] = await this.brokers.metadata([name]);
    return partitions.find(({ partition }) => partition === 0)!.leaderId;
  }

  async areInSync(): Promise<boolean> {
    const { topics } = await this.brokers.askAny(metadata, { topics: null, allowAutoTopicCreation: false });
    return topics.every(({ partitions }) =>
      partitions.every((each) => each.isrNodes.length === each.replicaNodes.length),
    );
  }

  /** Returns the committed records that no earlier call has returned, with their partitions. A missing topic has none. */
  async take(topic: string): Promise<(LogRecord & { readonly partition: number })[]> {
    if (!this.readers.has(topic)) {
      if ((await this.brokers.metadata([topic]))[0].partitions.length === 0) return [];
      const options = { access: this.access, topics: [topic], isWritable: false };
      this.readers.set(topic, {
        log: new KafkaCommandLog({ ...options, clock: systemClock, scheduler: systemScheduler }),
        next: [],
      });
    }
    const { log, next } = this.readers.get(topic)!;
    const { partitions } = await log.topic(topic);
    const records = [];
    for (let partition = 0; partition < partitions; partition++) {
      const { offset: end } = await log.barrier({ topic, partition });
      while ((next[partition] ??= asOffset(1)) <= end) {
        const { batches, nextOffset } = await log.fetch({ topic, partition }, next[partition], PAGE);
        for (const record of [...decodeFrom(batches, next[partition], {})].flat())
          records.push(Object.assign(record, { partition }));
        next[partition] = nextOffset;
      }
    }
    return records;
  }

  async close(): Promise<void> {
    this.brokers.close();
    await Promise.all([...this.readers.values()].map(({ log }) => log.close()));
  }

  private untilPartitions(names: readonly string[], count: number): Promise<void> {
    const holds = async (): Promise<boolean> =>
      (await this.brokers.metadata(names)).every(({ partitions }) => partitions.length === count);
    return untilTrue(`${count} partitions of ${names.join()}`, holds, TIMEOUT_MS);
  }
}

const check = (answers: readonly { readonly errorCode: number }[]): void => {
  if (answers.some(({ errorCode }) => errorCode !== KafkaError.none))
    throw new Error(`Kafka refuses: ${JSON.stringify(answers)}`);
};
