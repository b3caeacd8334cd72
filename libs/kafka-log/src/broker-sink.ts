import {
  GROUP_COORDINATOR,
  KafkaError,
  TOPIC_RESOURCE,
  TRANSACTION_COORDINATOR,
  addOffsetsToTxn,
  addPartitionsToTxn,
  createTopics,
  describeConfigs,
  endTxn,
  findCoordinator,
  initProducerId,
  offsetFetch,
  produce,
  txnOffsetCommit,
  type AnyApi,
  type BatchProperties,
  type ResponseOf,
} from '#kafka';
import { CLEANUP_POLICY, TidelineError, pause, policiesOf, retryDelayMs, type Scheduler } from '#kernel';
import type { BrokerAccess } from './broker-access.js';
import type { RequestFor } from './broker-connection.js';
import { Brokers } from './brokers.js';
import type { BatchAnswer, SinkNames, SinkPosition, SinkTopic, SinkWriter, TopicSink } from './topic-sink.js';

const REQUEST_TIMEOUT_MS = 15_000;
const TRANSACTION_TIMEOUT_MS = 60_000;
const ALL_IN_SYNC = -1;
const BROKERS_DEFAULT = -1;
const SEQUENCES = 2 ** 31;
const BATCH_BYTES_MAX = 'max.message.bytes';

/** These answers say that the request had no effect, because the last transaction is still being completed. */
const BUSY: readonly number[] = [KafkaError.concurrentTransactions, KafkaError.unstableOffsetCommit];
const BUSY_RETRY = { minMs: 10, maxMs: 500 };
const BUSY_ATTEMPTS_MAX = 15;

const REFUSALS: ReadonlyMap<number, string> = new Map([
  [KafkaError.messageTooLarge, `it is larger than ${BATCH_BYTES_MAX}`],
  [KafkaError.recordListTooLarge, 'it is larger than segment.bytes'],
  [KafkaError.invalidRecord, 'it is invalid there, as one without a key is in a compacted topic'],
  [KafkaError.invalidTimestamp, 'its timestamp is beyond message.timestamp.before.max.ms or .after.max.ms'],
]);

const within = <A extends AnyApi>(api: A, first: number, last: number): A => ({ ...api, versions: [first, last] });

/** Later versions of these belong to the second transaction protocol. */
const PRODUCE = within(produce, 3, 11);
const COMMIT_OFFSETS = within(txnOffsetCommit, 0, 3);
const END = within(endTxn, 0, 3);
/** Later versions of these ask for several ids at once. */
const FIND = within(findCoordinator, 1, 3);
const FETCH_OFFSETS = within(offsetFetch, 7, 7);

interface Answer {
  readonly errorCode?: number;
  readonly topics?: readonly { readonly partitions: readonly { readonly errorCode: number }[] }[];
}

/** A partition that was not attempted only points to the error of another one. */
const errorIn = ({ errorCode = KafkaError.none, topics = [] }: Answer): number => {
  const errors = [errorCode, ...topics.flatMap(({ partitions }) => partitions.map((each) => each.errorCode))].filter(
    (number) => number !== KafkaError.none,
  );
  return errors.find((number) => number !== KafkaError.operationNotAttempted) ?? errors[0] ?? KafkaError.none;
};

/** Writes a topic to real brokers. It has connections of its own, since a broker answers one connection's requests in turn. */
export class BrokerSink implements TopicSink {
  private readonly brokers: Brokers;
  /** The broker of each partition at the last `describe`. */
  leaders: ReadonlyMap<number, number> = new Map();

  constructor(
    readonly names: SinkNames,
    access: BrokerAccess,
    private readonly scheduler: Scheduler,
  ) {
    this.brokers = new Brokers(access, scheduler);
  }

  async describe(): Promise<SinkTopic | null> {
    const { topic } = this.names;
    const [{ errorCode, topicId, partitions }] = await this.brokers.metadata([topic]);
    if (errorCode === KafkaError.unknownTopicOrPartition) return null;
    this.check(errorCode);
    this.leaders = new Map(partitions.map(({ partition, leaderId }) => [partition, leaderId]));
    const configurationKeys = [CLEANUP_POLICY, BATCH_BYTES_MAX];
    const { results } = await this.brokers.askAny(describeConfigs, {
      resources: [{ resourceType: TOPIC_RESOURCE, resourceName: topic, configurationKeys }],
    });
    this.check(results[0].errorCode);
    const [policy, bytes] = configurationKeys.map((key) => results[0].configs.find(({ name }) => name === key)?.value);
    return {
      id: topicId.toString('base64url'),
      partitions: partitions.length,
      batchBytesMax: Number(bytes ?? Infinity),
      isCompacted: policiesOf(policy ?? '').includes('compact'),
    };
  }

  async create(partitions: number, given: Readonly<Record<string, string>>): Promise<void> {
    const configs = Object.entries(given).map(([name, value]) => ({ name, value }));
    const { topics } = await this.brokers.askAny(createTopics, {
      topics: [{ name: this.names.topic, partitions, replicationFactor: BROKERS_DEFAULT, assignments: [], configs }],
      timeoutMs: REQUEST_TIMEOUT_MS,
    });
    const [{ errorCode, errorMessage }] = topics;
    if (errorCode === KafkaError.none || errorCode === KafkaError.topicAlreadyExists) return;
    const way = `Create it there with ${partitions} partitions, or grant CREATE on it`;
    throw new TidelineError(
      'bad-request',
      `Kafka does not create it (${errorMessage ?? `error ${errorCode}`}). ${way}`,
    );
  }

  async claim(): Promise<SinkWriter> {
    const [transactions, group] = await Promise.all([this.find(TRANSACTION_COORDINATOR), this.find(GROUP_COORDINATOR)]);
    const transactionalId = this.names.id;
    const request = { transactionalId, transactionTimeoutMs: TRANSACTION_TIMEOUT_MS };
    const { producerId, producerEpoch: epoch } = await this.askCoordinator(transactions, initProducerId, request);
    return new TransactionWriter(this, { transactionalId, producerId, epoch }, { transactions, group });
  }

  async positions(count: number, { isStable }: { readonly isStable: boolean }): Promise<Map<number, SinkPosition>> {
    const { topics } = await this.askCoordinator(await this.find(GROUP_COORDINATOR), FETCH_OFFSETS, {
      groupId: this.names.id,
      topics: [{ name: this.names.topic, partitions: Array.from({ length: count }, (_, partition) => partition) }],
      requireStable: isStable,
    });
    const found = topics.flatMap(({ partitions }) => partitions).filter(({ committedOffset }) => committedOffset >= 0);
    return new Map(found.map((each) => [each.partition, { offset: each.committedOffset, text: each.metadata ?? '' }]));
  }

  close(): void {
    this.brokers.close();
  }

  async ask<A extends AnyApi>(broker: number, api: A, request: RequestFor<A>): Promise<ResponseOf<A>> {
    const connection = await this.brokers.connection(broker, 'writes');
    return connection.ask(api, request, { timeoutMs: REQUEST_TIMEOUT_MS });
  }

  /** Resolves only with an answer without errors. */
  async askCoordinator<A extends AnyApi>(broker: number, api: A, request: RequestFor<A>): Promise<ResponseOf<A>> {
    for (let attempt = 0; ; attempt++) {
      const answer = await this.ask(broker, api, request);
      const error = errorIn(answer as Answer);
      if (!BUSY.includes(error) || attempt >= BUSY_ATTEMPTS_MAX) {
        this.check(error);
        return answer;
      }
      await pause(this.scheduler, retryDelayMs(attempt, BUSY_RETRY));
    }
  }

  /** @throws TidelineError `forbidden` · `not-ready` */
  check(error: number): void {
    if (error === KafkaError.none) return;
    const { topic, id } = this.names;
    const rights: Readonly<Record<number, string>> = {
      [KafkaError.topicAuthorizationFailed]: `WRITE, READ and DESCRIBE_CONFIGS on the topic ${topic}`,
      [KafkaError.groupAuthorizationFailed]: `READ on the group ${id}`,
      [KafkaError.transactionalIdAuthorizationFailed]: `WRITE on the transactional id ${id}`,
    };
    if (error in rights) throw new TidelineError('forbidden', `Kafka denies a right. Grant ${rights[error]}`);
    const name = Object.entries(KafkaError).find(([, number]) => number === error)?.[0];
    throw new TidelineError('not-ready', `Kafka answers with error ${error}${name ? ` (${name})` : ''}`);
  }

  private async find(keyType: number): Promise<number> {
    const { errorCode, nodeId } = await this.brokers.askAny(FIND, { key: this.names.id, keyType });
    this.check(errorCode);
    return nodeId;
  }
}

class TransactionWriter implements SinkWriter {
  private readonly sequences = new Map<number, number>();
  /** The partitions of the open transaction. */
  private readonly added = new Set<number>();

  constructor(
    private readonly sink: BrokerSink,
    private readonly producer: {
      readonly transactionalId: string;
      readonly producerId: number;
      readonly epoch: number;
    },
    private readonly coordinators: { readonly transactions: number; readonly group: number },
  ) {}

  stamp(partition: number, count: number): BatchProperties {
    const { producerId, epoch: producerEpoch } = this.producer;
    const baseSequence = this.sequences.get(partition) ?? 0;
    this.sequences.set(partition, (baseSequence + count) % SEQUENCES);
    return { producerId, producerEpoch, baseSequence, isTransactional: true };
  }

  async write(batches: ReadonlyMap<number, Buffer>): Promise<ReadonlyMap<number, BatchAnswer>> {
    const { sink, producer } = this;
    await this.add([...batches.keys()].filter((partition) => !this.added.has(partition)));
    const all = Array.from(batches, ([index, records]) => ({ index, records, leader: sink.leaders.get(index) ?? -1 }));
    const answers = new Map<number, BatchAnswer>();
    const writeTo = async (broker: number): Promise<void> => {
      const { topics } = await sink.ask(broker, PRODUCE, {
        transactionalId: producer.transactionalId,
        acks: ALL_IN_SYNC,
        timeoutMs: REQUEST_TIMEOUT_MS,
        topics: [{ name: sink.names.topic, partitions: all.filter(({ leader }) => leader === broker) }],
      });
      for (const { index, errorCode, baseOffset } of topics[0].partitions) {
        const refusal = REFUSALS.get(errorCode);
        if (refusal === undefined) sink.check(errorCode);
        answers.set(index, refusal === undefined ? { offset: baseOffset } : { refusal });
      }
    };
    await Promise.all(Array.from(new Set(all.map(({ leader }) => leader)), writeTo));
    return answers;
  }

  async commit(positions: ReadonlyMap<number, SinkPosition>): Promise<void> {
    const { sink, producer } = this;
    const { transactions, group } = this.coordinators;
    const { topic: name, id: groupId } = sink.names;
    const partitions = Array.from(positions, ([partition, { offset, text }]) => {
      return { partition, committedOffset: offset, committedMetadata: text };
    });
    await sink.askCoordinator(transactions, addOffsetsToTxn, { ...producer, groupId });
    await sink.askCoordinator(group, COMMIT_OFFSETS, { ...producer, groupId, topics: [{ name, partitions }] });
    await sink.askCoordinator(transactions, END, { ...producer, commits: true });
    this.added.clear();
  }

  private async add(partitions: readonly number[]): Promise<void> {
    if (partitions.length === 0) return;
    const request = { ...this.producer, topics: [{ name: this.sink.names.topic, partitions }] };
    await this.sink.askCoordinator(this.coordinators.transactions, addPartitionsToTxn, request);
    for (const partition of partitions) this.added.add(partition);
  }
}
