export * from './api.js';
export * from './error-numbers.js';
export { FrameReader, frameOf } from './frame-reader.js';
export * from './messages/index.js';
export { skimProduce, type SkimmedProduce, type Skimming } from './oversized-produce.js';
export {
  BatchWriter,
  writeBatch,
  type BatchToWrite,
  type HeaderRanges,
  type RangeSource,
} from './records/batch-writer.js';
export { WRITTEN_CODECS, compressBatch, openRecords, recordsOf } from './records/codecs.js';
export type { KafkaRecordCursor } from './records/record-cursor.js';
export {
  BATCH_HEAD_BYTES,
  readBatches,
  type BatchProperties,
  type CodecName,
  type KafkaBatch,
  type KafkaHeader,
  type KafkaRecord,
} from './records/record-batch.js';
export * from './consumer-protocol.js';
export { UNPACKED_BYTES_MAX } from './records/unpacked-bytes.js';
