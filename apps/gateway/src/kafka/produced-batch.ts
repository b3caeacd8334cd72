import { TidelineError } from '#kernel';
import { BATCH_HEAD_BYTES, type KafkaBatch, type KafkaRecord } from '#kafka';
import type { LogTopic } from '#command-log';
import { checkHeaders, type RecordInput } from '#wire';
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
  /**
   * The time of records without a timestamp. It is the time of the append only if the batch has no timestamp at all. Otherwise it is the
   * batch's first one, so that an idempotent producer's retry is the same batch.
   */
  readonly createTime: number;
}

/**
 * Checks a producer's batch by the rules of its topic, and converts its records.
 * @throws TidelineError `record-too-large` · `key-too-large` · `bad-request`
 */
export const producedBatch = (
  batch: KafkaBatch,
  given: readonly KafkaRecord[],
  { topic, limits, nowMs }: { readonly topic: LogTopic; readonly limits: GatewayLimits; readonly nowMs: number },
): ProducedBatch => {
  if (given.length === 0) throw new TidelineError('bad-request', 'a batch without records');
  checkSize(batch, given, topic, limits);
  const isAppendTime = usesAppendTime(topic);
  if (!isAppendTime) checkTimestamps(given, topic, nowMs);
  const records = given.map((record) => fromKafka(isAppendTime ? { ...record, timestamp: NO_TIMESTAMP } : record));
  // Only a view needs keys that it can store, and content types that it can send by HTTP.
  if (topic.view.kind !== 'none') {
    for (const { key } of given) if (key !== null) checkKey(key, limits);
    for (const { headers } of records) if (headers !== undefined) checkHeaders(headers);
  }
  const { baseTimestamp } = batch;
  if (!isAppendTime && baseTimestamp >= 0 && baseTimestamp < TIMESTAMP_END)
    return { records, createTime: baseTimestamp };
  return { records, createTime: records.find(({ timestamp }) => timestamp !== undefined)?.timestamp ?? nowMs };
};

/** As in Kafka, a batch counts as it was sent. Unless the topic has a limit, a larger batch passes if each of its records is small enough. */
const checkSize = (
  { payload }: KafkaBatch,
  records: readonly KafkaRecord[],
  { name, configs }: LogTopic,
  limits: GatewayLimits,
): void => {
  const bytes = BATCH_HEAD_BYTES + payload.length;
  const limit = configs?.[MESSAGE_BYTES_MAX];
  if (bytes <= Number(limit ?? limits.recordBytesMax + BATCH_PREFIX_BYTES)) return;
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

const checkTimestamps = (records: readonly KafkaRecord[], { configs = {} }: LogTopic, nowMs: number): void => {
  const first = Math.max(0, nowMs - Number(configs[TIMESTAMP_BEFORE_MS_MAX] ?? Infinity));
  const last = Math.min(TIMESTAMP_END - 1, nowMs + Number(configs[TIMESTAMP_AFTER_MS_MAX] ?? Infinity));
  for (const { timestamp } of records) {
    if (timestamp < 0 || (timestamp >= first && timestamp <= last)) continue;
    const message = `the timestamp ${timestamp} is not between ${first} and ${last}; timestamps are milliseconds since 1970`;
    throw new KafkaRefusal(KafkaError.invalidTimestamp, message);
  }
};
