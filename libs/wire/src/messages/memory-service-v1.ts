import { list, message, nothing, optional, text, u64, varint, type Decoded } from '../codec.js';
import { requestCall } from '../service-call.js';

const fullHost = message({
  /** Bytes of all the host's views, and its `--memory-max`. */
  bytes: u64,
  bytesMax: u64,
  /** The estimated growth from records that are committed and not applied yet. */
  pendingBytes: u64,
  /** The partitions from which the host builds views. */
  topics: list(message({ topic: text, partitions: list(varint) })),
});
export type FullHost = Decoded<typeof fullHost>;

export const memoryServiceV1 = {
  /** The answer is null while the host's views have room. Hosts before 0.3.0 do not know this call. */
  fullness: requestCall(0x03a0, nothing, optional(fullHost)),
} as const;
