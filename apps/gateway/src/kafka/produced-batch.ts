import { TidelineError, isHiddenKey } from '#kernel';
import { BATCH_HEAD_BYTES, KafkaRecordCursor, type KafkaBatch, type KafkaRecord } from '#kafka';
import type { LogTopic } from '#command-log';
import { BATCH_HEADER_BYTES, BatchBuilder, checkHeaders, type BatchSession, type RecordInput } from '#wire';
import type { GatewayLimits } from '../service/gateway-options.js';
import { checkKey, checkRecordBytes } from '../service/records/record-json.js';
import { MESSAGE_BYTES_MAX, TIMESTAMP_AFTER_MS_MAX, TIMESTAMP_BEFORE_MS_MAX, usesAppendTime } from './config-table.js';
import { KafkaError, KafkaRefusal } from './errors.js';
import { fromKafka } from './records.js';

/** A record stores the difference to its batch's time, which is exact only below this. It is the year 144,683, or 2112 in microseconds. */
const TIMESTAMP_END = 2 ** 52;
/** Kafka's default limit is a power of two plus the offset and length with which a batch begins. */
const BATCH_PREFIX_BYTES = 12;
const NO_TIMESTAMP = -1;

export interface ProducedBatch {
  readonly records: readonly RecordInput[];
  /** The time of records without a timestamp. Whenever a record has one, a retry gets the same time. */
  readonly createTime: number;
}

export interface BatchRules {
  readonly topic: LogTopic;
  readonly limits: GatewayLimits;
  readonly nowMs: number;
}

/**
 * Converts the usual batch straight to one of the log, without an object per record. Its records have their own timestamps, and neither
 * headers nor hidden keys. Returns null for any other batch, and for one beyond a limit: `producedBatch` then converts or refuses it.
 * Both ways lead to the same bytes, so a retry may take the other one.
 * @throws TidelineError `bad-request`
 */
export const plainBatch = (
  batch: KafkaBatch,
  unpacked: Buffer,
  { topic, limits, nowMs }: BatchRules,
  session: BatchSession,
): Buffer | null => {
  if (batch.count === 0 || usesAppendTime(topic) || !hasBaseTime(batch) || !isSmall(batch, topic, limits)) return null;
  const { first, last } = allowedTimes(topic, nowMs);
  // Kafka's form of a record is the longer one.
  const builder = new BatchBuilder(() => batch.baseTimestamp, BATCH_HEADER_BYTES + unpacked.length);
  for (const cursor = new KafkaRecordCursor(batch, unpacked); cursor.next();) {
    const { headerCount, timestamp, keyStart, keyEnd } = cursor;
    if (headerCount > 0 || timestamp < first || timestamp > last) return null;
    if (keyStart >= 0 && (keyEnd - keyStart > limits.keyBytesMax || isHiddenKey(unpacked, keyStart, keyEnd)))
      return null;
    builder.addPlaced(cursor);
  }
  return builder.finish(session);
};

/**
 * Checks a producer's batch by the rules of its topic, and converts its records.
 * @throws TidelineError `record-too-large` · `key-too-large` · `bad-request`
 */
export const producedBatch = (
  batch: KafkaBatch,
  unpacked: Buffer,
  { topic, limits, nowMs }: BatchRules,
): ProducedBatch => {
  const given: KafkaRecord[] = [];
  for (const cursor = new KafkaRecordCursor(batch, unpacked); cursor.next();) given.push(cursor.record);
  if (given.length === 0) throw new TidelineError('bad-request', 'a batch without records');
  if (!isSmall(batch, topic, limits)) checkLarge(batch, given, topic, limits);
  const isAppendTime = usesAppendTime(topic);
  if (!isAppendTime) checkTimestamps(given, topic, nowMs);
  const records = given.map((record) => fromKafka(isAppendTime ? { ...record, timestamp: NO_TIMESTAMP } : record));
  // Only a view needs keys that it can store, and content types that it can send by HTTP.
  if (topic.view.kind !== 'none') {
    for (const { key } of given) if (key !== null) checkKey(key, limits);
    for (const { headers } of records) if (headers !== undefined) checkHeaders(headers);
  }
  if (!isAppendTime && hasBaseTime(batch)) return { records, createTime: batch.baseTimestamp };
  return { records, createTime: records.find(({ timestamp }) => timestamp !== undefined)?.timestamp ?? nowMs };
};

const hasBaseTime = ({ baseTimestamp }: KafkaBatch): boolean => baseTimestamp >= 0 && baseTimestamp < TIMESTAMP_END;

/** A batch counts as it was sent, as it does in Kafka. */
const isSmall = ({ payload }: KafkaBatch, { configs }: LogTopic, limits: GatewayLimits): boolean =>
  BATCH_HEAD_BYTES + payload.length <=
  Number(configs?.[MESSAGE_BYTES_MAX] ?? limits.recordBytesMax + BATCH_PREFIX_BYTES);

/** Unless the topic has a limit, a larger batch passes if each of its records is small enough. */
const checkLarge = (
  { payload }: KafkaBatch,
  records: readonly KafkaRecord[],
  { name, configs }: LogTopic,
  limits: GatewayLimits,
): void => {
  const bytes = BATCH_HEAD_BYTES + payload.length;
  const limit = configs?.[MESSAGE_BYTES_MAX];
  if (limit !== undefined)
    throw new TidelineError(
      'record-too-large',
      `the batch has ${bytes} bytes, ${MESSAGE_BYTES_MAX} of ${name} is ${limit}`,
    );
  for (const { key, value, headers } of records) {
    const headerBytes = headers.reduce((sum, header) => sum + header.name.length + (header.value?.length ?? 0), 0);
    checkRecordBytes((key?.length ?? 0) + (value?.length ?? 0) + headerBytes, limits);
  }
};

const allowedTimes = (
  { configs = {} }: LogTopic,
  nowMs: number,
): { readonly first: number; readonly last: number } => ({
  first: Math.max(0, nowMs - Number(configs[TIMESTAMP_BEFORE_MS_MAX] ?? Infinity)),
  last: Math.min(TIMESTAMP_END - 1, nowMs + Number(configs[TIMESTAMP_AFTER_MS_MAX] ?? Infinity)),
});

const checkTimestamps = (records: readonly KafkaRecord[], topic: LogTopic, nowMs: number): void => {
  const { first, last } = allowedTimes(topic, nowMs);
  for (const { timestamp } of records) {
    if (timestamp < 0 || (timestamp >= first && timestamp <= last)) continue;
    const message = `the timestamp ${timestamp} is not between ${first} and ${last}; timestamps are milliseconds since 1970`;
    throw new KafkaRefusal(KafkaError.invalidTimestamp, message);
  }
};
