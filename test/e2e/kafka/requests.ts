import {
  TOPIC_RESOURCE,
  createTopics,
  deleteRecords,
  fetch,
  incrementalAlterConfigs,
  listOffsets,
  produce,
  readBatches,
  recordsOf,
  writeBatch,
  type BatchToWrite,
  type KafkaRecord,
} from '#kafka';
import type { RawKafka } from './raw-kafka.js';

const MIB = 1024 * 1024;

export const record = (value: string | Buffer | null, overrides: Partial<KafkaRecord> = {}): KafkaRecord => ({
  offset: 0,
  timestamp: 1_700_000_000_000,
  key: Buffer.from('k'),
  value: value === null ? null : Buffer.from(value),
  headers: [],
  ...overrides,
});

export const batchOf = (records: readonly KafkaRecord[], options: Omit<BatchToWrite, 'records'> = {}): Buffer =>
  writeBatch({ records: records.map((each, offset) => ({ ...each, offset })), ...options });

/** The usual requests about one partition of a topic. */
export class TopicRequests {
  constructor(
    private readonly kafka: RawKafka,
    readonly name: string,
    readonly partition = 0,
  ) {}

  static async create(
    kafka: RawKafka,
    name: string,
    configs: Readonly<Record<string, string>> = {},
  ): Promise<TopicRequests> {
    const given = Object.entries(configs).map(([config, value]) => ({ name: config, value }));
    const topics = [{ name, partitions: 1, replicationFactor: -1, assignments: [], configs: given }];
    const [{ errorCode, errorMessage }] = (await kafka.ask(createTopics, { topics, timeoutMs: 30_000 })).topics;
    if (errorCode !== 0) throw new Error(`topic ${name} was not created: ${errorMessage}`);
    return new TopicRequests(kafka, name);
  }

  /** Sets these configs, and keeps the others. */
  async configure(given: Readonly<Record<string, string>>) {
    const configs = Object.entries(given).map(([name, value]) => ({ name, value, operation: 0 }));
    const resources = [{ resourceType: TOPIC_RESOURCE, resourceName: this.name, configs }];
    return (await this.kafka.ask(incrementalAlterConfigs, { resources, validateOnly: false })).responses[0];
  }

  /** The offset −1 deletes all records. */
  async deleteBefore(offset: number) {
    const topics = [{ name: this.name, partitions: [{ partition: this.partition, offset }] }];
    return (await this.kafka.ask(deleteRecords, { topics, timeoutMs: 10_000 })).topics[0].partitions[0];
  }

  send(...records: KafkaRecord[]) {
    return this.sendBatch(batchOf(records));
  }

  async sendBatch(records: Buffer, acks = -1) {
    const topics = [{ name: this.name, partitions: [{ index: this.partition, records }] }];
    return (await this.kafka.ask(produce, { acks, timeoutMs: 1000, topics })).topics[0].partitions[0];
  }

  async read(fetchOffset: number, { maxWaitMs = 0, minBytes = 1, partitionMaxBytes = MIB } = {}) {
    const topics = [{ name: this.name, partitions: [{ partition: this.partition, fetchOffset, partitionMaxBytes }] }];
    const answer = await this.kafka.ask(fetch, { maxWaitMs, minBytes, maxBytes: 16 * MIB, topics }, 12);
    const [partition] = answer.topics[0].partitions;
    const batches = [...readBatches(partition.records ?? Buffer.alloc(0))];
    const records = (await Promise.all(batches.map((batch) => recordsOf(batch)))).flat();
    return { ...partition, batches, records, values: records.map(({ value }) => value?.toString()) };
  }

  async offsetAt(timestamp: number): Promise<number> {
    return (await this.listOffset(timestamp)).offset;
  }

  async listOffset(timestamp: number) {
    const topics = [{ name: this.name, partitions: [{ partition: this.partition, timestamp }] }];
    return (await this.kafka.ask(listOffsets, { topics })).topics[0].partitions[0];
  }
}
