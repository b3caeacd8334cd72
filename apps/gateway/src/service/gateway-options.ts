import {
  HEADER_BYTES_MAX,
  JSON_DEPTH_MAX,
  KEY_BYTES_MAX,
  RECORD_BYTES_MAX,
  REQUEST_BYTES_MAX,
  REQUEST_MEMORY_BYTES,
  type Clock,
  type Scheduler,
} from '#kernel';
import { PRODUCER_LIMITS } from '#groups';

/** Size and time limits of requests. A request beyond a limit is rejected, not truncated, unless the limit's comment says otherwise. */
export interface GatewayLimits {
  readonly keyBytesMax: number;
  readonly recordBytesMax: number;
  readonly requestBytesMax: number;
  /** A transaction of more bytes is appended as several batches. */
  readonly batchBytesMax: number;
  readonly headerBytesMax: number;
  readonly jsonDepthMax: number;
  /** Records of one append request. */
  readonly recordsPerRequestMax: number;
  /** `limit` of a fetch. */
  readonly fetchRecordsMax: number;
  /** `maxBytes` of a fetch. */
  readonly fetchBytesMax: number;
  /** `waitMs` of a fetch. */
  readonly fetchWaitMsMax: number;
  /** `limit` of a scan. */
  readonly scanEntriesMax: number;
  /** A page of a scan ends once it is this large. */
  readonly scanBytesMax: number;
  /** Bytes of all requests in flight and their unread answers; see memory/request-memory.ts. */
  readonly requestMemory: number;
  /** Tails open at once, and as many watches; one more is `overloaded`. */
  readonly streamsMax: number;
  /** The flow-control credit that a tail grants the log. */
  readonly tailCreditBytes: number;
  /** Bytes waiting for one reader of a stream before the stream pauses. */
  readonly streamBufferBytesMax: number;
  /** A client that reads nothing for this long is disconnected. Its stream ends with `too-slow`. */
  readonly slowReaderMs: number;
  /** The interval of heartbeats on an idle stream. */
  readonly heartbeatMs: number;
  /** An append without an answer after this time ends with the outcome `unknown`. */
  readonly writeTimeoutMs: number;
  readonly readTimeoutMs: number;
  /** A page of a search or a history ends after reading the log for this long. */
  readonly searchMs: number;
  /** A Redis script is stopped when it has run for this long, not counting its pauses. */
  readonly scriptMsMax: number;
  /** The longest timeout that a Kafka producer may give its transactions. */
  readonly transactionTimeoutMsMax: number;
  /** Whether the live queries of 0.6.0's clients may hold writes. */
  readonly clientHolds: 'allow' | 'refuse';
  /** A group is stuck when its members commit nothing for this long in a partition where records wait. */
  readonly groupStuckMs: number;
  /** A group that only Kafka's clients have used is deleted when it has had no member and no commit for this long; 0: never. */
  readonly kafkaOffsetsRetentionMs: number;
  /** The groups that stay until they are deleted. A gateway counts those that others have created once a minute. */
  readonly keptGroupsMax: number;
  /** Replayed dead letters that wait for one group. Their names must fit one collection, also with the longest name of a topic. */
  readonly waitingLettersMax: number;
}

export const DEFAULT_LIMITS: GatewayLimits = {
  keyBytesMax: KEY_BYTES_MAX,
  recordBytesMax: RECORD_BYTES_MAX,
  requestBytesMax: REQUEST_BYTES_MAX,
  batchBytesMax: REQUEST_BYTES_MAX,
  headerBytesMax: HEADER_BYTES_MAX,
  jsonDepthMax: JSON_DEPTH_MAX,
  recordsPerRequestMax: 50_000,
  fetchRecordsMax: 10_000,
  fetchBytesMax: REQUEST_BYTES_MAX,
  fetchWaitMsMax: 60_000,
  scanEntriesMax: 10_000,
  scanBytesMax: 8 * 1024 * 1024,
  requestMemory: REQUEST_MEMORY_BYTES,
  streamsMax: 10_000,
  tailCreditBytes: 1024 * 1024,
  streamBufferBytesMax: 256 * 1024,
  slowReaderMs: 30_000,
  heartbeatMs: 15_000,
  writeTimeoutMs: 10_000,
  readTimeoutMs: 5_000,
  searchMs: 1_000,
  scriptMsMax: 5_000,
  transactionTimeoutMsMax: PRODUCER_LIMITS.timeoutMsMax,
  clientHolds: 'allow',
  groupStuckMs: 45_000,
  kafkaOffsetsRetentionMs: 7 * 86_400_000,
  keptGroupsMax: 100_000,
  waitingLettersMax: 40_000,
};

export interface GatewayTime {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
}
