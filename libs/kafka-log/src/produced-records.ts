import type { KafkaRecord } from '#kafka';
import { checkExternalRecord, rejectOnExternalTopic } from '#command-log';
import { batchSessionHigh, checkBatch, decodeRecords, nullableHeaders, type LogRecord } from '#wire';
import { TYPE_HEADER } from './committed-records.js';

/**
 * Converts a Tideline batch to plain Kafka records, which mean the same to every consumer.
 * @throws TidelineError `malformed-batch` · `method-not-allowed` for features that only Tideline's views understand
 */
export const plainRecordsOf = (batch: Buffer): KafkaRecord[] => {
  checkBatch(batch);
  if (batchSessionHigh(batch) !== 0) rejectOnExternalTopic('an Idempotency-Key has no effect');
  return decodeRecords(batch).map(plainRecordOf);
};

const plainRecordOf = (record: LogRecord, index: number): KafkaRecord => {
  checkExternalRecord(record);
  const { key, value, headers, timestamp, type } = record;
  const shown = nullableHeaders(headers);
  if (type !== undefined) shown.push({ name: TYPE_HEADER, value: Buffer.from(type) });
  return { offset: index, timestamp, key, value, headers: shown };
};
