import type { GroupProgress, PartitionProgress } from '#api';
import type { Target } from '#command-log';
import { asOffset, isTidelineError } from '#kernel';
import { recordToJson, type LogRecord, type JsonCheck } from '#wire';
import { SYSTEM_USER } from '../access/user.js';
import type { RecordReader } from '../service/records/record-reader.js';

/** The bytes of records in one description of a group. A record that does not fit is left out. */
const RECORDS_BYTES_MAX = 1024 * 1024;

/** Returns a committed record, or null if its topic no longer has it. */
export const recordAt = async (records: RecordReader, target: Target, at: number): Promise<LogRecord | null> => {
  const offset = asOffset(at);
  const one = { limit: 1, maxBytes: 1, waitMs: 0, committedBelow: asOffset(at + 1) };
  try {
    const page = await records.read(SYSTEM_USER, target, { kind: 'offset', offset }, one);
    return page.records.find((record) => record.offset === offset) ?? null;
  } catch (error) {
    if (isTidelineError(error, 'offset-out-of-range')) return null;
    throw error;
  }
};

const withMember = (json: string, name: string, value: string): string => `${json.slice(0, -1)},"${name}":${value}}`;

interface FailedRecordsParts {
  readonly records: RecordReader;
  jsonCheckOf(name: string): JsonCheck;
}

/**
 * Returns a group's description as JSON text, with the record of each failure whose error the user may see. The record is inserted as text,
 * so that its numbers keep every digit.
 */
export const withFailedRecords = async (
  services: FailedRecordsParts,
  { partitions, ...group }: GroupProgress,
): Promise<string> => {
  let roomBytes = RECORDS_BYTES_MAX;
  const textOf = async (progress: PartitionProgress): Promise<string> => {
    const { failure, ...place } = progress;
    const { topic, partition, endOffset } = place;
    if (failure?.error === undefined || failure.offset >= (endOffset ?? 0)) return JSON.stringify(progress);
    const record = await recordAt(services.records, { topic, partition }, failure.offset).catch(() => null);
    if (record === null || (record.value?.length ?? 0) > roomBytes) return JSON.stringify(progress);
    const text = recordToJson(record, partition, services.jsonCheckOf(topic));
    roomBytes -= text.length;
    return withMember(JSON.stringify(place), 'failure', withMember(JSON.stringify(failure), 'record', text));
  };
  const texts: string[] = [];
  for (const progress of partitions) texts.push(await textOf(progress));
  return withMember(JSON.stringify(group), 'partitions', `[${texts.join()}]`);
};
