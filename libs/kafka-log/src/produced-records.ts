import { KafkaError, produce, writeBatch, type KafkaRecord } from '#kafka';
import { checkSharedRecord, rejectOnSharedTopic, type AppendResult, type Target } from '#command-log';
import { TidelineError, asLogTime, type ErrorCode } from '#kernel';
import { USER_HEADER, batchSessionHigh, checkBatch, decodeRecords, type LogRecord } from '#wire';
import type { BrokerConnection } from './broker-connection.js';
import { errorOfPartition } from './brokers.js';
import { TYPE_HEADER, offsetOfKafka } from './committed-records.js';

/** The records are acknowledged when all replicas that are in sync have them. */
const ALL_IN_SYNC = -1;

/** Produce errors that a retry would not fix. */
const REFUSALS: ReadonlyMap<number, readonly [ErrorCode, string]> = new Map([
  [KafkaError.messageTooLarge, ['record-too-large', 'the records are larger than max.message.bytes of the topic']],
  [KafkaError.topicAuthorizationFailed, ['forbidden', 'Kafka does not let this node write: it needs WRITE']],
  [KafkaError.invalidRecord, ['bad-request', 'Kafka refuses the record: in a compacted topic each needs a key']],
]);

/** Numbers of errors after which the batch may be in the log. */
const IN_DOUBT: readonly number[] = [KafkaError.requestTimedOut, KafkaError.notEnoughReplicasAfterAppend];

/**
 * Converts a Tideline batch to plain Kafka records, which mean the same to every consumer.
 * @throws TidelineError `malformed-batch` · `method-not-allowed` for features that only Tideline's views understand
 */
export const plainRecordsOf = (batch: Buffer): KafkaRecord[] => {
  checkBatch(batch);
  if (batchSessionHigh(batch) !== 0) rejectOnSharedTopic('an Idempotency-Key has no effect');
  return decodeRecords(batch).map(plainRecordOf);
};

const plainRecordOf = (record: LogRecord, index: number): KafkaRecord => {
  checkSharedRecord(record);
  const { key, value, headers, timestamp, type } = record;
  const shown = headers
    .filter(({ name }) => name !== USER_HEADER)
    .map((header) => ({ name: header.name, value: Buffer.from(header.value) }));
  if (type !== undefined) shown.push({ name: TYPE_HEADER, value: Buffer.from(type) });
  return { offset: index, timestamp, key, value, headers: shown };
};

/** Sends the records once. @throws (rejects) TidelineError, whose outcome says whether they may be in the log */
export const sendRecords = async (
  connection: BrokerConnection,
  { topic, partition }: Target,
  records: readonly KafkaRecord[],
  timeoutMs: number,
): Promise<AppendResult> => {
  const partitions = [{ index: partition, records: writeBatch({ records }) }];
  const answer = await connection.ask(
    produce,
    { acks: ALL_IN_SYNC, timeoutMs, topics: [{ name: topic, partitions }] },
    { timeoutMs },
  );
  const [{ errorCode, baseOffset, logAppendTimeMs, errorMessage }] = answer.topics[0].partitions;
  const rejection = REFUSALS.get(errorCode);
  if (rejection !== undefined) throw new TidelineError(rejection[0], errorMessage ?? rejection[1]);
  const place = `partition ${partition} of topic ${topic}`;
  if (IN_DOUBT.includes(errorCode)) {
    throw new TidelineError('timeout', `Kafka does not say in time whether ${place} has the records`);
  }
  if (errorCode !== KafkaError.none) throw errorOfPartition(errorCode, place);
  const latest = Math.max(0, ...records.map(({ timestamp }) => timestamp));
  return {
    firstOffset: offsetOfKafka(baseOffset),
    lastOffset: offsetOfKafka(baseOffset + records.length - 1),
    logTime: asLogTime(logAppendTimeMs >= 0 ? logAppendTimeMs : latest),
    duplicate: false,
  };
};
