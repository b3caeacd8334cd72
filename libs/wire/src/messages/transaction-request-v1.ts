import { LEVEL_OF, TidelineError } from '#kernel';
import {
  bool,
  bytes,
  joined,
  list,
  message,
  offset,
  optional,
  optionalField,
  text,
  u32,
  u64,
  varint,
  type Codec,
  type Decoded,
} from '../codec.js';
import { decodeCondition, encodeCondition, type EntryCondition } from '../op-v1.js';
import type { RecordInput } from '../record-batch-v1.js';
import { jsonQuery, result } from './entry-v1.js';

/** A transaction across topics and its outcome, version 1. The fields are described in apps/gateway/src/transactions/transaction-request.ts. */

const anyBytes = bytes as Codec<Buffer, Uint8Array>;

const condition: Codec<EntryCondition> = {
  bytesMin: 2,
  write: (writer, value) => bytes.write(writer, encodeCondition(value)),
  read: (reader) => decodeCondition(bytes.read(reader)),
};

const recordFields = message({
  key: optional(anyBytes),
  value: optional(anyBytes),
  headers: list(message({ name: text, value: anyBytes })),
  ttlMs: optional(u64),
  type: optional(text),
  op: optional(anyBytes),
  timestamp: optional(u64),
});

/** Unlike a batch, it keeps an absent timestamp absent, so that a repeated request has the same records. */
export const record: Codec<RecordInput> = {
  bytesMin: recordFields.bytesMin,
  write: (writer, { key = null, value = null, headers = [], ttlMs = null, type = null, op = null, timestamp = null }) =>
    recordFields.write(writer, { key, value, headers, ttlMs, type, op, timestamp }),
  read(reader) {
    const { ttlMs, type, op, timestamp, ...always } = recordFields.read(reader);
    return {
      ...always,
      ...(ttlMs !== null && { ttlMs }),
      ...(type !== null && { type }),
      ...(op !== null && { op }),
      ...(timestamp !== null && { timestamp }),
    };
  },
};

export const groupPartition = { group: text, topic: text, partition: varint };

/** The log of a dead letter that is given again, as `nextReplay` names it. The offset is then the letter's. */
export const letterLog = optionalField(LEVEL_OF.groupFailures, 'letterLog', text);

/** The fields are described in libs/views/src/ranges/range-condition.ts. */
export const readRange = {
  query: jsonQuery,
  after: optional(bytes),
  through: optional(bytes),
  limit: varint,
  total: optional(varint),
};

const rangeCondition = joined(
  message({ topic: text, ...readRange, digest: bytes }),
  optionalField(LEVEL_OF.rangeConditions, 'isProvisional', bool),
);
const rangesField = optionalField(LEVEL_OF.rangeConditions, 'ranges', list(rangeCondition));

/** An earlier program would commit the transaction without the conditions that it has not received. */
const ranges: Codec<Decoded<typeof rangesField>> = {
  ...rangesField,
  write(writer, given) {
    if (given.ranges?.length && writer.level < LEVEL_OF.rangeConditions)
      throw new TidelineError('unsupported-version', 'a gateway before 0.5.0 knows no queries in transactions');
    rangesField.write(writer, given);
  },
};

const joinsRoundField = optionalField(LEVEL_OF.joinedRounds, 'joinsRound', bool);

/** An earlier program would take a batch, and so commit again what a round has committed. */
const joinsRound: typeof joinsRoundField = {
  ...joinsRoundField,
  write(writer, given) {
    if (given.joinsRound && writer.level < LEVEL_OF.joinedRounds)
      throw new TidelineError('unsupported-version', 'a gateway before 0.5.0 lets no transaction join a round');
    joinsRoundField.write(writer, given);
  },
};

const conditions = list(message({ topic: text, key: bytes, condition }));

export const transactionRequest = joined(
  message({
    conditions,
    writes: list(message({ topic: text, record })),
    consumed: optional(joined(message({ ...groupPartition, offset: u64 }), letterLog)),
    idempotencyKey: optional(text),
    retryForMs: optional(u32),
  }),
  joined(optionalField(LEVEL_OF.allOrNothing, 'allOrNothing', bool), joined(ranges, joinsRound)),
);

/** The terms that only a gateway can add to a request. The refusal's details are JSON. */
export const roundTerms = joined(
  optionalField(LEVEL_OF.constraints, 'guards', conditions),
  joined(
    optionalField(LEVEL_OF.constraints, 'partitions', varint),
    optionalField(LEVEL_OF.constraints, 'refusal', message({ code: text, message: text, details: text })),
  ),
);

export const transactionOutcome = message({
  isSkipped: bool,
  writes: list(message({ topic: text, partition: varint, offset, result: optional(result) })),
});
