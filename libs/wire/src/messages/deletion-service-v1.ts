import { bool, bytes, choice, list, message, offset, optional, text, varint, type Decoded } from '../codec.js';
import { requestCall, streamCall } from '../service-call.js';
import { jsonQuery } from './entry-v1.js';

/** The calls of a gateway about deletions that reach other rows, version 1. Gateways before 0.6.0 have none of them. */

const onDelete = choice('delete', 'null', 'refuse');

const progress = message({
  /** The counts of all steps of this call so far. */
  deleted: varint,
  dependents: list(message({ topic: optional(text), field: optional(text), onDelete, rows: optional(varint) })),
  /** The last offsets that the steps have written since the previous item. */
  written: list(message({ topic: text, partition: varint, offset })),
  isDone: bool,
});
export type DeletionProgress = Decoded<typeof progress>;

/** `prefix` and `keys` confine the rows to those that a user may read. */
const namingRowsRequest = message({
  topic: text,
  field: text,
  parents: list(text),
  prefix: text,
  keys: optional(list(text)),
});
export type NamingRowsRequest = Decoded<typeof namingRowsRequest>;
const namingRowsAnswer = optional(list(message({ key: bytes, offset, parent: text })));
export type NamingRowsAnswer = Decoded<typeof namingRowsAnswer>;

const readValuesRequest = message({
  topic: text,
  values: list(message({ key: bytes, value: bytes, nulled: list(text) })),
});
export type ReadValuesRequest = Decoded<typeof readValuesRequest>;
/** `value` is null if no field was to become null. `row` is JSON. */
const readValuesAnswer = list(message({ value: optional(bytes), row: text }));
export type ReadValuesAnswer = Decoded<typeof readValuesAnswer>;

export const deletionServiceV1 = {
  /** The steps end when the stream is cancelled. `headers` are those of the caller's trace. */
  deleteMany: streamCall(
    0x0450,
    message({ topic: text, query: jsonQuery, headers: list(message({ name: text, value: bytes })) }),
    progress,
  ),
  /** These three are described in apps/gateway/src/constraints/cascade-reads.ts. */
  referencesAbove: requestCall(
    0x0451,
    message({ topic: text }),
    list(message({ child: text, field: text, parent: text, onDelete })),
  ),
  namingRows: requestCall(0x0452, namingRowsRequest, namingRowsAnswer),
  readValues: requestCall(0x0453, readValuesRequest, readValuesAnswer),
} as const;
