import type { AppendResult, Target } from '#command-log';
import { KafkaError, compressBatch, initProducerId, produce, writeBatch, type KafkaRecord } from '#kafka';
import {
  ConcurrencyLimit,
  TidelineError,
  asLogTime,
  pause,
  toTidelineError,
  type Clock,
  type ErrorCode,
  type Scheduler,
} from '#kernel';
import type { BrokerAccess } from './broker-access.js';
import type { BrokerConnection } from './broker-connection.js';
import { errorOfPartition, nameOf, type Brokers } from './brokers.js';
import { offsetOfKafka } from './committed-records.js';
import type { Topics } from './topics.js';

/** The records are acknowledged when all replicas that are in sync have them. */
const ALL_IN_SYNC = -1;
const RETRY_MS = 100;
const SEQUENCES = 2 ** 31;

/** Produce errors that a retry would not fix. */
const REFUSALS: ReadonlyMap<number, readonly [ErrorCode, string]> = new Map([
  [KafkaError.messageTooLarge, ['record-too-large', 'the records are larger than max.message.bytes of the topic']],
  [KafkaError.topicAuthorizationFailed, ['forbidden', 'Kafka does not let this node write: it needs WRITE']],
  [KafkaError.invalidRecord, ['bad-request', 'Kafka refuses the record: in a compacted topic each needs a key']],
]);

/** Errors after which the batch may be in the log. A leader that is deposed while it waits for replicas says that it is no leader. */
const IN_DOUBT: readonly number[] = [
  KafkaError.notLeaderOrFollower,
  KafkaError.requestTimedOut,
  KafkaError.notEnoughReplicasAfterAppend,
  KafkaError.storageError,
  KafkaError.unknownServerError,
];

/** Errors by which a broker says that it has forgotten the producer, or some of its batches. */
const FORGOTTEN: readonly number[] = [KafkaError.outOfOrderSequence, KafkaError.unknownProducerId];

/** An idempotent producer, or with the id −1 a plain one, for a cluster that gives this node no id. */
interface Identity {
  readonly producerId: number;
  readonly producerEpoch: number;
  baseSequence: number;
}

export interface ProducerParts {
  readonly access: BrokerAccess;
  readonly brokers: Brokers;
  readonly topics: Topics;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
}

/** Writes to one partition, one batch at a time. A batch that may be in the log is sent again only if the broker would recognise it. */
export class PartitionProducer {
  private readonly turns = new ConcurrencyLimit(1);
  private identity: Identity | null = null;

  constructor(
    private readonly target: Target,
    private readonly parts: ProducerParts,
  ) {}

  /** @throws (rejects) TidelineError, whose outcome says whether the records may be in the log */
  append(records: readonly KafkaRecord[], timeoutMs: number): Promise<AppendResult> {
    const deadlineMs = this.parts.clock.monotonicMs() + timeoutMs;
    return this.turns.take(() => this.sendUntil(records, deadlineMs));
  }

  private async sendUntil(records: readonly KafkaRecord[], deadlineMs: number): Promise<AppendResult> {
    const { brokers, topics, clock, scheduler } = this.parts;
    let isInDoubt = false;
    for (;;) {
      let isSent = false;
      const leftMs = Math.ceil(deadlineMs - clock.monotonicMs());
      try {
        if (leftMs <= 0)
          throw new TidelineError('overloaded', `Kafka takes writes to ${nameOf(this.target)} too slowly`);
        const { leaders } = await topics.find(this.target);
        const connection = await brokers.connection(leaders[this.target.partition], 'writes');
        this.identity ??= await newIdentity(connection, leftMs);
        isSent = true;
        return await this.send(connection, this.identity, records, leftMs);
      } catch (thrown) {
        const { code, message, outcome } = toTidelineError(thrown);
        isInDoubt ||= isSent && outcome === 'unknown';
        const isSafe = !isInDoubt || (this.identity?.producerId ?? -1) >= 0;
        const isPassing = code === 'no-leader' || code === 'connection-lost' || code === 'timeout';
        if (!isSafe || !isPassing || deadlineMs - clock.monotonicMs() < 2 * RETRY_MS) {
          if (!isInDoubt) throw thrown;
          // With the same sequence number, the next batch could be taken for a repetition of this one.
          this.identity = null;
          throw new TidelineError('timeout', `the write may have taken effect: ${message}`, { cause: thrown });
        }
        await topics.refresh();
        await pause(scheduler, RETRY_MS);
      }
    }
  }

  private async send(
    connection: BrokerConnection,
    identity: Identity,
    records: readonly KafkaRecord[],
    timeoutMs: number,
  ): Promise<AppendResult> {
    const { topic: name, partition: index } = this.target;
    const batch = await compressBatch(writeBatch({ records, ...identity }), this.parts.access.codec);
    const partitions = [{ index, records: batch }];
    const request = { acks: ALL_IN_SYNC, timeoutMs, topics: [{ name, partitions }] };
    const answer = await connection.ask(produce, request, { timeoutMs });
    const [{ errorCode, baseOffset, logAppendTimeMs, errorMessage }] = answer.topics[0].partitions;
    const rejection = REFUSALS.get(errorCode);
    if (rejection !== undefined) throw new TidelineError(rejection[0], errorMessage ?? rejection[1]);
    const place = nameOf(this.target);
    if (IN_DOUBT.includes(errorCode))
      throw new TidelineError('timeout', `Kafka does not say whether ${place} has the records (error ${errorCode})`);
    if (FORGOTTEN.includes(errorCode)) this.identity = null;
    if (errorCode !== KafkaError.none) throw errorOfPartition(errorCode, place);
    if (identity.producerId >= 0) identity.baseSequence = (identity.baseSequence + records.length) % SEQUENCES;
    const latest = records.reduce((time, { timestamp }) => Math.max(time, timestamp), 0);
    return {
      firstOffset: offsetOfKafka(baseOffset),
      lastOffset: offsetOfKafka(baseOffset + records.length - 1),
      logTime: asLogTime(logAppendTimeMs >= 0 ? logAppendTimeMs : latest),
      duplicate: false,
    };
  }
}

const newIdentity = async (connection: BrokerConnection, timeoutMs: number): Promise<Identity> => {
  const request = { transactionalId: null, transactionTimeoutMs: timeoutMs };
  const { errorCode, producerId, producerEpoch } = await connection.ask(initProducerId, request, { timeoutMs });
  if (errorCode === KafkaError.none) return { producerId, producerEpoch, baseSequence: 0 };
  if (errorCode === KafkaError.clusterAuthorizationFailed)
    return { producerId: -1, producerEpoch: -1, baseSequence: -1 };
  throw new TidelineError('no-leader', `Kafka gives no producer id now (error ${errorCode})`);
};
