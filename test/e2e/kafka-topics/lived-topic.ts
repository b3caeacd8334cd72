import {
  EARLIEST,
  KafkaError,
  LATEST,
  TOPIC_RESOURCE,
  createPartitions,
  createTopics,
  describeConfigs,
  compressBatch,
  initProducerId,
  type KafkaRecord,
} from '#kafka';
import { untilTrue } from '../../support/until-true.js';
import { RawKafka } from '../kafka/raw-kafka.js';
import { TopicRequests, batchOf } from '../kafka/requests.js';
import type { Configs, LifeRecord, Step } from './topic-life.js';

type StepOf<Does extends Step['does']> = Extract<Step, { readonly does: Does }>;

/** The timestamp of the record with id 0. Kafka's retention goes by timestamps, so it is a moment ago. */
const FIRST_TIMESTAMP = Date.now() - 10_000;
const TIMEOUT_MS = 60_000;
/** Kafka answers this while it has no producer ids. Tideline never does. */
const COORDINATOR_LOADING = 14;
/** The errors after which every client asks again, as a partition or a producer id is not ready. */
const PASSING: readonly number[] = [
  KafkaError.unknownTopicOrPartition,
  KafkaError.leaderNotAvailable,
  KafkaError.notLeaderOrFollower,
  // A child of a topic with a view turns a producer away for a second after the split.
  KafkaError.notEnoughReplicas,
  COORDINATOR_LOADING,
];
/** A config without an effect on consumers. */
const MARK = 'file.delete.delay.ms';

const idOf = ({ timestamp }: KafkaRecord): number => timestamp - FIRST_TIMESTAMP;

const textOf = (record: KafkaRecord): string => {
  const headers = record.headers.map(({ name, value }) => `${name}:${String(value)}`);
  return `${idOf(record)} ${String(record.key)}=${String(record.value)} ${headers.join()}`;
};

const kafkaRecordOf = ({ id, key, isTombstone }: LifeRecord): KafkaRecord => ({
  offset: 0,
  timestamp: FIRST_TIMESTAMP + id,
  key: key === null ? null : Buffer.from(key),
  value: isTombstone ? null : Buffer.from(`value-${id}-`.repeat(1 + (id % 7))),
  headers: id % 3 === 0 ? [{ name: 'id', value: Buffer.from(`${id}`) }] : [],
});

/** Returns the latest record of each key, without tombstones. */
const valuesOf = (records: readonly KafkaRecord[]): string[] => {
  const keyed = records.filter(({ key }) => key !== null).toSorted((a, b) => idOf(a) - idOf(b));
  const latest = new Map(keyed.map((record) => [String(record.key), record]));
  return keyed.filter((record) => record.value !== null && latest.get(String(record.key)) === record).map(textOf);
};

const answerOf = async <Answer extends { readonly errorCode: number }>(ask: () => Promise<Answer>): Promise<Answer> => {
  let answer: Answer;
  await untilTrue('an answer', async () => !PASSING.includes((answer = await ask()).errorCode), TIMEOUT_MS);
  return answer!;
};

/** Takes the steps of a topic's life on one broker, and notes what clients see. The notes have no offsets, since Tideline's have gaps. */
export class LivedTopic {
  readonly notes: { readonly step: string; readonly saw: unknown }[] = [];
  private kafka!: RawKafka;
  private count = 0;
  private configs: Configs = {};
  private producerId = -1;
  private readonly sequences = new Map<number, number>();
  /** The offset that the broker has acknowledged for each record, by id. */
  private readonly offsets = new Map<number, number>();
  /** The offset in each partition at which a consumer goes on that has read at every earlier step. */
  private readonly positions = new Map<number, number>();

  constructor(
    private readonly port: number,
    private readonly name: string,
  ) {}

  /** A step that fails is noted, and ends the call. */
  async take(steps: readonly Step[]): Promise<void> {
    this.kafka = await RawKafka.connect(this.port);
    for (const step of steps) {
      const saw = await this.outcomeOf(step).catch((error: Error) => error);
      this.notes.push({ step: JSON.stringify(step), saw });
      if (saw instanceof Error) break;
    }
    this.kafka.close();
  }

  get hasFailed(): boolean {
    return this.notes.some(({ saw }) => saw instanceof Error);
  }

  private get partitions(): TopicRequests[] {
    return Array.from({ length: this.count }, (_, partition) => new TopicRequests(this.kafka, this.name, partition));
  }

  private outcomeOf(step: Step): Promise<unknown> {
    switch (step.does) {
      case 'create':
        return this.create(step);
      case 'configure':
        return this.configure(step.configs);
      case 'grow':
        return this.grow(step.partitions);
      case 'produce':
        return this.produce(step);
      case 'delete':
        return this.delete(step);
      case 'expire':
        return this.expire();
      case 'read':
        return this.read(step);
    }
  }

  private async create({ partitions, configs }: StepOf<'create'>): Promise<number> {
    const given = Object.entries(configs).map(([name, value]) => ({ name, value }));
    const topics = [{ name: this.name, partitions, replicationFactor: 1, assignments: [], configs: given }];
    const [{ errorCode }] = (await this.kafka.ask(createTopics, { topics, timeoutMs: TIMEOUT_MS })).topics;
    const request = { transactionalId: null, transactionTimeoutMs: 0 };
    ({ producerId: this.producerId } = await answerOf(() => this.kafka.ask(initProducerId, request)));
    [this.count, this.configs] = [partitions, configs];
    await this.endsOfAll();
    return errorCode;
  }

  /** Kafka applies configs after its answer, and in order. So a change is in force once a later one is described. */
  private async configure(configs: Configs): Promise<number> {
    const [topic] = this.partitions;
    const { errorCode, errorMessage } = await topic.configure(configs);
    // The number alone would not tell which step of the broker has timed out.
    if (errorCode === KafkaError.requestTimedOut) throw new Error(`the change has timed out: ${errorMessage}`);
    if (errorCode === KafkaError.none) this.configs = { ...this.configs, ...configs };
    const mark = String(this.notes.length);
    await topic.configure({ [MARK]: mark });
    await untilTrue('the configs', async () => (await this.described([MARK]))[MARK] === mark, TIMEOUT_MS);
    return errorCode;
  }

  private async described(configurationKeys: string[]): Promise<Record<string, string | null>> {
    const resources = [{ resourceType: TOPIC_RESOURCE, resourceName: this.name, configurationKeys }];
    const [{ configs }] = (await this.kafka.ask(describeConfigs, { resources })).results;
    return Object.fromEntries(configs.map(({ name, value }) => [name, value]));
  }

  private async grow(count: number): Promise<number> {
    const topics = [{ name: this.name, count, assignments: null }];
    const { results } = await this.kafka.ask(createPartitions, { topics, timeoutMs: TIMEOUT_MS, validateOnly: false });
    if (results[0].errorCode === KafkaError.none) this.count = count;
    await this.endsOfAll();
    return results[0].errorCode;
  }

  private async produce({ partition, records, isIdempotent, isCompressed }: StepOf<'produce'>): Promise<number> {
    const baseSequence = this.sequences.get(partition) ?? 0;
    const producer = isIdempotent ? { producerId: this.producerId, producerEpoch: 0, baseSequence } : {};
    const plain = batchOf(records.map(kafkaRecordOf), producer);
    const batch = isCompressed ? await compressBatch(plain, 'gzip') : plain;
    const { errorCode, baseOffset } = await answerOf(() => this.partitions[partition].sendBatch(batch));
    if (errorCode !== KafkaError.none) return errorCode;
    if (isIdempotent) this.sequences.set(partition, baseSequence + records.length);
    for (const [i, { id }] of records.entries()) this.offsets.set(id, baseOffset + i);
    return errorCode;
  }

  private async delete({ partition, through }: StepOf<'delete'>): Promise<number | 'not written'> {
    if (through !== 'all' && !this.offsets.has(through)) return 'not written';
    const before = through === 'all' ? -1 : this.offsets.get(through)! + 1;
    return (await answerOf(() => this.partitions[partition].deleteBefore(before))).errorCode;
  }

  private expire(): Promise<void> {
    const isEmpty = async (): Promise<boolean> => (await this.endsOfAll()).every(([start, end]) => start === end);
    return untilTrue('the records to expire', isEmpty, TIMEOUT_MS);
  }

  private endsOfAll(): Promise<(readonly [number, number])[]> {
    const endsOf = async (topic: TopicRequests): Promise<readonly [number, number]> => [
      (await answerOf(() => topic.listOffset(EARLIEST))).offset,
      (await answerOf(() => topic.listOffset(LATEST))).offset,
    ];
    return Promise.all(this.partitions.map(endsOf));
  }

  private async read({ compares }: StepOf<'read'>): Promise<unknown> {
    const configs = await this.described(Object.keys(this.configs));
    const all: KafkaRecord[] = [];
    const partitions = [];
    const shown = (records: KafkaRecord[] | number): unknown =>
      typeof records === 'number' ? records : compares === 'records' ? records.map(textOf) : valuesOf(records);
    for (const [partition, [start, end]] of (await this.endsOfAll()).entries()) {
      const topic = this.partitions[partition];
      const fromStart = await this.recordsIn(topic, start, end);
      // As the manual says, offset 0 stands for the earliest offset here.
      const fromPosition = await this.recordsIn(topic, this.positions.get(partition) || start, end);
      this.positions.set(partition, end);
      const records = typeof fromStart === 'number' ? [] : fromStart;
      // A marker, which has no timestamp, ends a partition whose last record was replaced in a child.
      all.push(...records.filter(({ timestamp }) => timestamp >= 0));
      const middle = records.at(records.length >> 1);
      partitions.push({
        startsAtZero: start === 0,
        isEmpty: start === end,
        fromStart: shown(fromStart),
        fromPosition: shown(fromPosition),
        misplaced: records.filter((record) => record.offset !== this.offsets.get(idOf(record))).map(textOf),
        ...(compares === 'records' && {
          findsByTime: middle && (await topic.offsetAt(middle.timestamp)) === middle.offset,
        }),
      });
    }
    return compares === 'topic-values' ? { configs, values: valuesOf(all) } : { configs, partitions };
  }

  /** Reads as a client does that ends at the record before `end`. Returns the error code of a fetch that fails. */
  private async recordsIn(topic: TopicRequests, from: number, end: number): Promise<KafkaRecord[] | number> {
    const found: KafkaRecord[] = [];
    let next = from;
    do {
      const { errorCode, records } = await answerOf(() => topic.read(next));
      if (errorCode !== KafkaError.none) return errorCode;
      const fresh = records.filter(({ offset }) => offset >= next);
      if (fresh.length === 0 && next < end)
        throw new Error(`partition ${topic.partition} has no record from ${next} on, and ends at ${end}`);
      found.push(...fresh);
      next = (fresh.at(-1)?.offset ?? next) + 1;
    } while (next < end);
    return found;
  }
}
