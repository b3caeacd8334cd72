import type { LogTopic, Target } from '#command-log';
import { TidelineError, isTidelineError, partitionOf } from '#kernel';
import {
  InvalidRecords,
  REPLAY_TYPE,
  checkWrite,
  invalidValue,
  withinSchemas,
  type DeclaredTopic,
  type DeclaredTopics,
  type WrittenRecord,
} from '#views';
import { RecordCursor, batchSequence, batchSessionHigh, batchSessionLow, type RecordInput } from '#wire';
import type { TopicDirectory } from '../topic-directory.js';
import { checkObeys } from './constrained-records.js';
import { KAFKA_REMEDY, NATIVE_REMEDY, canMisplaceKeys } from './misplaced-keys.js';

/** The most sessions with a refused batch that are remembered. */
const SESSIONS_MAX = 10_000;

/** Consumers before 0.4.0 store their offset beside the effect of a record, under such a key. */
const POSITION_KEY = /^consumed\/.+\/\d+\/\d+(\/of-\d+)?(\/\d+)?$/;

const isPosition = ({ key, value, op }: RecordCursor): boolean =>
  op === undefined && POSITION_KEY.test(key?.toString() ?? '') && /^\d+$/.test(value?.toString() ?? '');

const checkRecord = (declared: DeclaredTopic, record: WrittenRecord): void => {
  if (record.key || record.op || record.type !== REPLAY_TYPE)
    withinSchemas(declared, record, () => checkWrite(declared, record));
};

/** A topic without a map view may have folds, so the key is checked whatever the topic's view. */
const checkPlace = (
  declared: DeclaredTopic,
  { key = null }: WrittenRecord,
  { topic, partition, remedy }: { readonly topic: LogTopic; readonly partition: number; readonly remedy: string },
): void => {
  // A writer may know of a split before this gateway does.
  if (!key || !canMisplaceKeys(topic) || partition >= topic.partitions) return;
  const own = partitionOf(key, topic.partitions);
  if (own === partition) return;
  const problem = `the key belongs in partition ${own}, and views would not find it in partition ${partition}: ${remedy}`;
  throw invalidValue(declared, { key, type: null }, { field: null, problem });
};

/** Checks the writes to declared topics against their schemas. It never changes a record. */
export class DeclaredWrites {
  /** The number of the refused batch, by its session. */
  private readonly refused = new Map<string, number>();

  constructor(
    private readonly declared: DeclaredTopics,
    private readonly topics: Pick<TopicDirectory, 'known'>,
  ) {}

  /** `takesRounds` tells whether the writer can obey constraints. @throws TidelineError `invalid-value` */
  check(topic: string, records: readonly RecordInput[], takesRounds = false): void {
    const declared = this.declared.checked(topic);
    if (declared === undefined) return;
    const constraints = this.declared.constrained.get(topic);
    for (const record of records) {
      if (constraints !== undefined) checkObeys(constraints, record, takesRounds);
      checkRecord(declared, record);
    }
  }

  /** Checks the keys of a Kafka producer, which has chosen their partition. @throws TidelineError `invalid-value` */
  checkPlaces(topic: LogTopic, partition: number, records: readonly WrittenRecord[]): void {
    const declared = this.declared.checked(topic.name);
    if (declared === undefined) return;
    for (const record of records) checkPlace(declared, record, { topic, partition, remedy: KAFKA_REMEDY });
  }

  /** Checks a well-formed batch that is not to be appended. Returns false if the topic is not checked. @throws TidelineError `invalid-value` */
  checkAhead(topic: string, batch: Buffer): boolean {
    const declared = this.declared.checked(topic);
    const constraints = this.declared.constrained.get(topic);
    const error =
      declared &&
      errorOfBatch(batch, (record) => {
        if (constraints !== undefined) checkObeys(constraints, record, true);
        checkRecord(declared, record);
      });
    if (error) throw error;
    return declared !== undefined;
  }

  /**
   * Checks a well-formed batch of a native client. The log would wait in vain for the number of a refused batch, so the batches behind it
   * are told that their session has ended, and the client sends them again in a new one.
   * @throws TidelineError `invalid-value`, as InvalidRecords makes it · `session-expired`
   */
  checkBatch({ topic, partition }: Target, batch: Buffer): void {
    const declared = this.declared.checked(topic);
    if (declared === undefined) return;
    const { refused } = this;
    const known = this.topics.known(topic);
    const constraints = this.declared.constrained.get(topic);
    const error = errorOfBatch(batch, (record) => {
      if (constraints !== undefined) checkObeys(constraints, record, true);
      checkRecord(declared, record);
      if (known !== null) checkPlace(declared, record, { topic: known, partition, remedy: NATIVE_REMEDY });
    });
    if (error === null && refused.size === 0) return;
    const isNumbered = batchSessionLow(batch) !== 0 && batchSessionHigh(batch) === 0;
    const session = `${known?.id ?? topic}/${partition}/${batchSessionLow(batch)}`;
    const isBehind = isNumbered && batchSequence(batch) > (refused.get(session) ?? Infinity);
    if (error === null) {
      if (isBehind) throw new TidelineError('session-expired', 'an earlier batch of the producer was refused');
      return;
    }
    if (isNumbered && !isBehind) refused.set(session, batchSequence(batch));
    if (refused.size > SESSIONS_MAX) refused.delete(refused.keys().next().value!);
    throw error;
  }
}

const errorOfBatch = (batch: Buffer, check: (record: RecordInput) => void): TidelineError | null => {
  const invalid = new InvalidRecords();
  const cursor = new RecordCursor().reset(batch);
  while (cursor.next()) {
    const { key, value, type, op, ttlMs } = cursor;
    try {
      check({ key, value, type, op, ttlMs: ttlMs < 0 ? undefined : ttlMs });
    } catch (error) {
      if (!isTidelineError(error, 'invalid-value')) throw error;
      if (!isPosition(cursor) && !invalid.add(cursor.index, error)) break;
      // The next record may hold up the node as well, so it waits for the client's next attempt.
      if (error.details['isStopped'] === true) break;
    }
  }
  return invalid.error;
};
