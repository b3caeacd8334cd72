/** `#client/internal`: the parts of the client that only Tideline's own programs need. A name that you add here stays private. */
export {
  recordToJson,
  withoutCondition,
  encodeOp,
  DATA_TYPE_HEADER,
  ViewExportReader,
  decodeOp,
  type ExportHead,
  type ExportedEntry,
} from '#wire';
export type { AppendTarget, AppendReceipt, BatchAcks, BatchOptions, AppendPort } from './producer/append-port.js';
export { type SentPart, BatchingProducer } from './producer/batching-producer.js';
export type { AppendCompletion } from './producer/producer-lane.js';
export { recordBytes, recordBytesMaxOf } from './producer/record-limits.js';
export { bytesOfRecord, contentBytesOf, recordInput } from './record-inputs.js';
export type { RecordNeeds } from './record-needs.js';
export { TAIL_CREDIT_BYTES, tailBatches } from './record-tail.js';
export { refillingRecords, restoredRecord } from './restored-record.js';
export { inTraceOf } from './trace-headers.js';
export type { ViewClient } from './typed-view.js';
export { keyBytes, passingKeyBytes, valueBytes } from './values.js';
export {
  type IdempotentWrite,
  type RequestPart,
  appendIdempotently,
  placeTogether,
  partsByPartition,
} from './producer/idempotent-parts.js';
export { TailLineage } from './tail-lineage.js';
