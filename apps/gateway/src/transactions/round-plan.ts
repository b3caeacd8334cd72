import { recordBytes } from '#client/internal';
import type { LogTopic } from '#command-log';
import { placeName, type PartitionOfTopic, type TransactionPlace } from '#groups';
import { checkSpreadQuery, TRANSACTION_PARTITIONS_MAX, TidelineError, partitionOf, repartitioned } from '#kernel';
import { otherKeysOf } from '#maps';
import { keysOfWhere, type RangeCondition } from '#views';
import { decodeOp, partitionOfIdempotencyKey, type RecordInput } from '#wire';
import { placeOfLetters } from '../groups/group-offsets.js';
import type { TopicCondition, TransactionRequest } from './transaction-request.js';
import { entryName } from './request-names.js';

/** A part has the conditions and records of one request in one partition. */
export interface PlannedPart {
  readonly place: TransactionPlace;
  /** The topic's count of partitions by which the keys were placed. */
  readonly partitions: number;
  readonly conditions: TopicCondition[];
  /** The ranges that may have entries here, by their indexes among the request's. */
  readonly ranges: Map<number, RangeCondition>;
  readonly records: RecordInput[];
  /** The index of each record among the request's writes. */
  readonly indexes: number[];
  /** Whether the part has a command whose failure rejects the request. */
  needsTrial: boolean;
}

export interface RoundPlan {
  /** The keys are the partitions' names, as `placeName` makes them. */
  readonly parts: ReadonlyMap<string, PlannedPart>;
  /** The names of the partitions and of the group's offset, which no other round may have meanwhile. */
  readonly locks: readonly string[];
  /** The names of the entries, and of the group's offset, on which the request depends. */
  readonly reads: readonly string[];
  readonly writes: readonly string[];
  /** The partition of the consumed record, or null. */
  readonly source: PartitionOfTopic | null;
  readonly bytes: number;
  /** The error of a request that must not commit, or null. */
  readonly refusal: TidelineError | null;
}

/** Returns the names of all topics of a request. */
export const topicNamesOf = ({ conditions, ranges = [], writes, consumed }: TransactionRequest): string[] => [
  ...new Set([...conditions, ...ranges, ...writes, ...(consumed ? [consumed] : [])].map(({ topic }) => topic)),
];

const bytesOfRange = ({ query, after, through }: RangeCondition): number =>
  Buffer.byteLength(JSON.stringify(query)) + (after?.length ?? 0) + (through?.length ?? 0);

export const bytesOf = ({ conditions, ranges = [], writes }: TransactionRequest): number =>
  ranges.reduce((sum, range) => sum + bytesOfRange(range), 0) +
  writes.reduce((sum, { record }) => sum + recordBytes(record), 0) +
  conditions.reduce((sum, { key }) => sum + key.length, 0);

/** @throws TidelineError `cross-partition` */
const partitionOfRecord = ({ key, op }: RecordInput, partitions: number, idempotencyKey: string | null): number => {
  if (!key) return partitionOfIdempotencyKey(idempotencyKey ?? '', partitions);
  const partition = partitionOf(key, partitions);
  if (op === undefined) return partition;
  const { name, args } = decodeOp(op);
  if (otherKeysOf(name, args).every((other) => partitionOf(other, partitions) === partition)) return partition;
  throw new TidelineError('cross-partition', `the keys of one ${name} are in different partitions`);
};

/** A query may have matches in every partition, unless it names its keys. @throws TidelineError `request-too-large` */
const partitionsOfRange = ({ query }: RangeCondition, { name, partitions }: LogTopic): number[] => {
  const keys = keysOfWhere(query.where);
  if (keys !== null) return keys.map((key) => partitionOf(Buffer.from(key), partitions));
  const limit = TRANSACTION_PARTITIONS_MAX;
  if (partitions <= limit) return Array.from({ length: partitions }, (_, partition) => partition);
  const message = `a query reads all ${partitions} partitions of topic ${name}, and a transaction has at most ${limit}`;
  throw new TidelineError('request-too-large', message, { details: { topic: name, limit } });
};

/** Divides a request among partitions. @throws TidelineError `request-too-large` · `cross-partition` · `unknown-partition` */
export const planOf = (request: TransactionRequest, topicOf: (name: string) => LogTopic): RoundPlan => {
  const { conditions, ranges = [], writes, consumed, idempotencyKey } = request;
  const parts = new Map<string, PlannedPart>();
  const partAt = ({ name: topic, id: topicId, partitions }: LogTopic, partition: number): PlannedPart => {
    const place = { topic, topicId, partition };
    let part = parts.get(placeName(place));
    if (!part)
      parts.set(
        placeName(place),
        (part = { place, partitions, conditions: [], ranges: new Map(), records: [], indexes: [], needsTrial: false }),
      );
    return part;
  };
  for (const condition of conditions) {
    const topic = topicOf(condition.topic);
    partAt(topic, partitionOf(condition.key, topic.partitions)).conditions.push(condition);
  }
  let spreadBytes = 0;
  for (const [index, range] of ranges.entries()) {
    const topic = topicOf(range.topic);
    const partitions = new Set(partitionsOfRange(range, topic));
    checkSpreadQuery((spreadBytes += partitions.size * bytesOfRange(range)));
    for (const partition of partitions) partAt(topic, partition).ranges.set(index, range);
  }
  for (const [index, { topic: name, record }] of writes.entries()) {
    const topic = topicOf(name);
    const part = partAt(topic, partitionOfRecord(record, topic.partitions, idempotencyKey));
    part.records.push(record);
    part.indexes.push(index);
    part.needsTrial ||= request.allOrNothing === true && record.op !== undefined;
  }
  if (parts.size > TRANSACTION_PARTITIONS_MAX) {
    const limit = TRANSACTION_PARTITIONS_MAX;
    const message = `a transaction reads and writes at most ${limit} partitions, and this one has ${parts.size}`;
    throw new TidelineError('request-too-large', message, { details: { limit } });
  }
  const read = consumed && sourceOf(topicOf(consumed.topic), consumed.partition);
  const source = consumed?.letterLog === undefined ? read : placeOfLetters(read!, consumed.letterLog);
  // A topic's name has no space, so this is the name of no entry.
  const offset = source === null ? [] : [` ${placeName(source)}/${consumed!.group}`];
  return {
    parts,
    locks: [...parts.keys(), ...offset],
    reads: [...conditions.map(({ topic, key }) => entryName(topic, key)), ...offset],
    writes: [...writes.flatMap(({ topic, record: { key } }) => (key ? [entryName(topic, key)] : [])), ...offset],
    source,
    bytes: bytesOf(request),
    refusal: request.refusal ?? misplacedBy(request, topicOf),
  };
};

const misplacedBy = (
  { writes, partitions }: TransactionRequest,
  topicOf: (name: string) => LogTopic,
): TidelineError | null => {
  if (partitions === undefined) return null;
  const present = topicOf(writes[0].topic).partitions;
  return present > partitions ? repartitioned(present) : null;
};

const sourceOf = ({ name, id: topicId, partitions }: LogTopic, partition: number): PartitionOfTopic => {
  if (partition < partitions) return { topicId, partition };
  throw new TidelineError('unknown-partition', `topic ${name} has partitions 0 to ${partitions - 1}`);
};
