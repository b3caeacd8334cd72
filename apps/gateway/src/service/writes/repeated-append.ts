import { LEVEL_OF, RECORD_BYTES_MAX, isTidelineError } from '#kernel';
import { flaggedCommand } from '#maps';
import {
  batchCreateTime,
  batchSequence,
  batchSessionHigh,
  batchSessionLow,
  decodeOp,
  encodeBatch,
  encodeOp,
  recordInputsOf,
  type RecordInput,
} from '#wire';

/*
 * The log recognises a retry by its bytes, and these depend on one thing besides the request: commands carry the flags of the level that
 * their sender knew. An upgrade, or a gateway that has just started, changes that between two attempts. So a request that conflicts with its
 * idempotency key is sent again with the flags of each other level. If it is a retry, it gets the first answer.
 * A few commands also carry their sender's `--record-bytes-max`. Of that, only this gateway's value and the default are tried.
 */

/** The levels before LEVEL_OF.largeValues at which `flaggedOp` changes. */
const LEVELS_OF_FLAGS = [LEVEL_OF.firstRelease, LEVEL_OF.largeCollections, LEVEL_OF.largeStreams];

/** Returns each level and limit that an earlier attempt may have had. */
const sendersOf = (recordBytesMax: number): (readonly [level: number, recordBytesMax: number])[] => [
  ...LEVELS_OF_FLAGS.map((level) => [level, recordBytesMax] as const),
  ...[LEVEL_OF.largeValues, LEVEL_OF.hugeCollections].flatMap((level) =>
    [...new Set([recordBytesMax, RECORD_BYTES_MAX])].map((limit) => [level, limit] as const),
  ),
];

type Append<Appended> = (records: readonly RecordInput[]) => Promise<Appended>;

/** Appends records under an idempotency key. @throws (rejects) `idempotency-conflict` if the key was used for another request */
export const appendRepeated = <Appended>(
  records: readonly RecordInput[],
  recordBytesMax: number,
  append: Append<Appended>,
): Promise<Appended> =>
  append(records).catch((error: unknown) => appendWithOtherFlags(() => records, recordBytesMax, append, error));

/** Appends a batch that a client has encoded, and handles a conflict as `appendRepeated` does. */
export const appendRepeatedBatch = <Appended>(
  batch: Buffer,
  recordBytesMax: number,
  append: (batch: Buffer) => Promise<Appended>,
): Promise<Appended> =>
  append(batch).catch((error: unknown) => {
    const session = { low: batchSessionLow(batch), high: batchSessionHigh(batch), sequence: batchSequence(batch) };
    const header = { createTime: batchCreateTime(batch), session };
    return appendWithOtherFlags(
      () => recordInputsOf(batch),
      recordBytesMax,
      (records) => append(encodeBatch(records, header)),
      error,
    );
  });

/** @throws (rejects) the error, unless it is a conflict that the flags explain */
const appendWithOtherFlags = async <Appended>(
  sent: () => readonly RecordInput[],
  recordBytesMax: number,
  append: Append<Appended>,
  error: unknown,
): Promise<Appended> => {
  const records = isTidelineError(error, 'idempotency-conflict') ? sent() : [];
  for (const [level, limit] of sendersOf(recordBytesMax)) {
    const others = records.map((record) => withFlagsOf(level, limit, record));
    if (others.every((other, i) => other === records[i])) continue;
    try {
      return await append(others);
    } catch (thrown) {
      if (!isTidelineError(thrown, 'idempotency-conflict')) throw thrown;
    }
  }
  throw error;
};

/** Returns the record itself if it has no command, or has these flags already. */
const withFlagsOf = (level: number, recordBytesMax: number, record: RecordInput): RecordInput => {
  if (record.op === undefined) return record;
  const { name, args } = decodeOp(record.op);
  const op = flaggedCommand(encodeOp(name, args), level, recordBytesMax);
  return Buffer.compare(op, record.op) === 0 ? record : { ...record, op };
};
