import { LEVEL_OF } from '#kernel';
import {
  bool,
  joined,
  optionalField,
  list,
  message,
  nothing,
  optional,
  text,
  u64,
  varint,
  type Decoded,
  type FieldValues,
} from '../codec.js';
import { requestCall } from '../service-call.js';

/** Bytes of all the host's views, and its `--memory-max`. */
const memoryUse = { bytes: u64, bytesMax: u64 };
export type MemoryUse = FieldValues<typeof memoryUse>;

const fullness = message({
  ...memoryUse,
  /** The estimated growth from records that are committed and not applied yet. */
  pendingBytes: u64,
  /** The partitions from which the host builds views. */
  topics: list(message({ topic: text, partitions: list(varint) })),
});
/**
 * `transactionBytes` is the part of `bytes` that open records and aborted ranges take. With `isHeap`, both sizes are those of V8's heap.
 * `waitingBytes` is the part of `bytes` and `pendingBytes` that waits in streams. It is present only if it is a large one.
 */
const fullHost = joined(
  joined(fullness, optionalField(LEVEL_OF.transactions, 'transactionBytes', u64)),
  joined(optionalField(LEVEL_OF.memoryBudget, 'isHeap', bool), optionalField(LEVEL_OF.eventTimes, 'waitingBytes', u64)),
);
export type FullHost = Decoded<typeof fullHost>;

export const memoryServiceV1 = {
  /** The answer is null while the host's views have room. Hosts before 0.3.0 do not know this call. */
  fullness: requestCall(0x03a0, nothing, optional(fullHost)),
  /** The answer is null if the host has no limit. It needs LEVEL_OF.memoryUse. */
  use: requestCall(0x03a1, nothing, optional(message(memoryUse))),
} as const;
