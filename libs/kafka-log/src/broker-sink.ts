import {
  EARLIEST,
  GROUP_COORDINATOR,
  KafkaError,
  LATEST,
  TOPIC_RESOURCE,
  TRANSACTION_COORDINATOR,
  addOffsetsToTxn,
  addPartitionsToTxn,
  compressBatch,
  createTopics,
  describeConfigs,
  endTxn,
  findCoordinator,
  initProducerId,
  listGroups,
  listOffsets,
  offsetFetch,
  produce,
  txnOffsetCommit,
  type AnyApi,
  type BatchProperties,
  type ResponseOf,
} from '#kafka';
import { TidelineError, pause, retryDelayMs, type Scheduler } from '#kernel';
import type { BrokerAccess } from './broker-access.js';
import type { RequestFor } from './broker-connection.js';
import { Brokers } from './brokers.js';
import { BATCH_BYTES_MAX, LIMIT_CONFIGS, limitsOf } from './sink-topic.js';
import type {
  BatchAnswer,
  SinkNames,
  SinkPosition,
  SinkTopic,
  SinkWriter,
  TopicSink,
  WriteAnswer,
} from './topic-sink.js';

const REQUEST_TIMEOUT_MS = 15_000;
const TRANSACTION_TIMEOUT_MS = 60_000;
const ALL_IN_SYNC = -1;
const BROKERS_DEFAULT = -1;
const SEQUENCES = 2 ** 31;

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

/** A batch has one error number, although its records may be refused for different reasons. Only their messages tell them apart. */
const refusalOfRecord = (message: string): string =>
  REFUSALS.get(/^timestamp/i.test(message) ? KafkaError.invalidTimestamp : KafkaError.invalidRecord)!;

/** A coordinator needs an internal topic, which Kafka does not create with fewer brokers than this setting asks for. */
const COORDINATORS: Readonly<Record<number, { readonly of: string; readonly setting: string }>> = {
  [TRANSACTION_COORDINATOR]: {
    of: 'transactions',
    setting: 'transaction.state.log.replication.factor and transaction.state.log.min.isr',
  },
  [GROUP_COORDINATOR]: { of: 'groups', setting: 'offsets.topic.replication.factor' },
};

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
    readonly access: BrokerAccess,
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
    const { results } = await this.brokers.askAny(describeConfigs, {
      resources: [{ resourceType: TOPIC_RESOURCE, resourceName: topic, configurationKeys: LIMIT_CONFIGS }],
    });
    this.check(results[0].errorCode);
    const configs = Object.fromEntries(results[0].configs.map(({ name, value }) => [name, value]));
    return { id: topicId.toString('base64url'), partitions: partitions.length, ...limitsOf(configs) };
  }

  async create(partitions: number, given: Readonly<Record<string, string>>): Promise<void> {
    const configs = Object.entries(given).map(([name, value]) => ({ name, value }));
    await this.brokers.metadata([]);
    const { topics } = await this.ask(this.brokers.controller, createTopics, {
      topics: [{ name: this.names.topic, partitions, replicationFactor: BROKERS_DEFAULT, assignments: [], configs }],
      timeoutMs: REQUEST_TIMEOUT_MS,
    });
    const [{ errorCode, errorMessage }] = topics;
    if (errorCode === KafkaError.none || errorCode === KafkaError.topicAlreadyExists) return;
    if (errorCode === KafkaError.notController || errorCode === KafkaError.requestTimedOut) this.check(errorCode);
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

  positions(count: number, { isStable }: { readonly isStable: boolean }): Promise<Map<number, SinkPosition>> {
    return this.positionsOf(this.names.id, count, isStable);
  }

  async hasRecords(): Promise<boolean> {
    const sumOfOffsets = async (broker: number, timestamp: number): Promise<number> => {
      const partitions = [...this.leaders].flatMap(([partition, leader]) =>
        leader === broker ? { partition, timestamp } : [],
      );
      const answer = await this.ask(broker, listOffsets, { topics: [{ name: this.names.topic, partitions }] });
      this.check(errorIn(answer));
      return answer.topics[0].partitions.reduce((sum, { offset }) => sum + offset, 0);
    };
    for (const broker of new Set(this.leaders.values()))
      if ((await sumOfOffsets(broker, LATEST)) > (await sumOfOffsets(broker, EARLIEST))) return true;
    return false;
  }

  async positionsOfOthers(matches: (id: string) => boolean): Promise<SinkPosition[]> {
    const lists = await Promise.all(this.brokers.ids.map((broker) => this.askCoordinator(broker, listGroups, {})));
    const found: SinkPosition[] = [];
    for (const { groupId } of lists.flatMap(({ groups }) => groups))
      if (groupId !== this.names.id && matches(groupId))
        found.push(...(await this.positionsOf(groupId, 1, false)).values());
    return found;
  }

  private async positionsOf(groupId: string, count: number, isStable: boolean): Promise<Map<number, SinkPosition>> {
    const { topics } = await this.askCoordinator(await this.find(GROUP_COORDINATOR, groupId), FETCH_OFFSETS, {
      groupId,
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
    // Over a quota, a broker mutes the connection that has brought the records. A commit must not wait there until it expires.
    const connection = await this.brokers.connection(broker, api.key === produce.key ? 'writes' : 'immediate');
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

  private async find(keyType: number, key: string = this.names.id): Promise<number> {
    const { errorCode, nodeId } = await this.brokers.askAny(FIND, { key, keyType });
    if (errorCode === KafkaError.coordinatorNotAvailable) {
      const { of, setting } = COORDINATORS[keyType];
      const way = `Start its missing brokers, or lower its ${setting} to the number of brokers, which is ${this.brokers.ids.length}`;
      throw new TidelineError('not-ready', `Kafka has no coordinator of ${of}. ${way}`);
    }
    this.check(errorCode);
    return nodeId;
  }
}

class TransactionWriter implements SinkWriter {
  private readonly sequences = new Map<number, number>();
  /** The sequence numbers after the stamped batches. They count once Kafka has taken those. */
  private readonly stamped = new Map<number, number>();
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
    this.stamped.set(partition, (baseSequence + count) % SEQUENCES);
    return { producerId, producerEpoch, baseSequence, isTransactional: true };
  }

  async write(batches: ReadonlyMap<number, Buffer>): Promise<WriteAnswer> {
    const { sink, producer } = this;
    await this.add([...batches.keys()].filter((partition) => !this.added.has(partition)));
    const all = await Promise.all(
      Array.from(batches, async ([index, plain]) => {
        return { index, records: await compressBatch(plain, sink.access.codec), leader: sink.leaders.get(index) ?? -1 };
      }),
    );
    const answers = new Map<number, BatchAnswer>();
    const writeTo = async (broker: number): Promise<number> => {
      const { topics, throttleTimeMs } = await sink.ask(broker, PRODUCE, {
        transactionalId: producer.transactionalId,
        acks: ALL_IN_SYNC,
        timeoutMs: REQUEST_TIMEOUT_MS,
        topics: [{ name: sink.names.topic, partitions: all.filter(({ leader }) => leader === broker) }],
      });
      for (const { index, errorCode, baseOffset, recordErrors } of topics[0].partitions) {
        const refusal = REFUSALS.get(errorCode);
        if (refusal === undefined) {
          sink.check(errorCode);
          this.sequences.set(index, this.stamped.get(index)!);
          answers.set(index, { offset: baseOffset });
        } else {
          const culprits = new Map(
            recordErrors.map(({ batchIndex, message }) => [batchIndex, message ? refusalOfRecord(message) : refusal]),
          );
          answers.set(index, { refusal, culprits });
        }
      }
      return throttleTimeMs;
    };
    const throttlesMs = await Promise.all(Array.from(new Set(all.map(({ leader }) => leader)), writeTo));
    return { answers, throttleMs: Math.max(0, ...throttlesMs) };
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
