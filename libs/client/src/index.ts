export {
  CONTENT_TYPE_HEADER,
  TidelineError,
  isTidelineError,
  type ErrorCode,
  type GivenTopicSettings,
  type Outcome,
  type Retention,
  type GivenTopicChanges,
  type TopicChanges,
} from '#kernel';
export { ItemStream } from '#net';
export { fold, topic, type DeclaredTopic, type EventTopic, type Fold, type StateOf, type ValueTopic } from '#views';
export type {
  ClusterDescriptionMessage as ClusterDescription,
  NodeDescriptionMessage as NodeDescription,
  PartitionDescriptionMessage as PartitionDescription,
  TopicDescriptionMessage as TopicDescription,
} from '#wire';
export {
  recordToJson,
  withoutCondition,
  encodeOp,
  DATA_TYPE_HEADER,
  USER_HEADER,
  ViewExportReader,
  decodeOp,
  type LogRecord,
  type ExportHead,
  type ExportedEntry,
} from '#wire';
export * from './producer/append-port.js';
export * from './producer/batching-producer.js';
export * from './client-options.js';
export type { ConsumeOptions, ConsumedRecord, RecordHandler } from './group-consumer.js';
export type { FailureOptions } from './handler-failures.js';
export type { RecordTransaction } from './effect-positions.js';
export type * from './client-requests.js';
export type { AppendCompletion } from './producer/producer-lane.js';
export { recordBytes, recordBytesMaxOf } from './producer/record-limits.js';
export { bytesOfRecord, contentBytesOf, recordInput } from './record-inputs.js';
export type { RecordNeeds } from './record-needs.js';
export * from './record-tail.js';
export { refillingRecords, restoredRecord } from './restored-record.js';
export * from './tideline-client.js';
export type { By, FieldOf, Operators, QueryOptions, SortBy, Where } from '#views';
export type { DeleteManyOptions, DeletedMany, DependentRows } from './delete-many.js';
export type { FindOptions, Found } from './finds.js';
export type { LiveOptions } from './live/live-queries.js';
export type { Page, PageOptions } from './pages.js';
export { FoldedStates, type Decision } from './rounds/decide.js';
export type { RoundOptions, RoundResult } from './rounds/key-rounds.js';
export type { UpdateOptions, Updated } from './rounds/update.js';
export type { EventOf, RecordOf, TopicTransaction } from './topic-records.js';
export type { ConsumingTransaction } from './transactions/record-attempt.js';
export type * from './transactions/transaction-scope.js';
export { inTraceOf } from './trace-headers.js';
export { TypedEvents, TypedValues } from './typed-topic.js';
export * from './typed-view.js';
export * from './values.js';
export type { ViewWatchEvent, WatchOptions } from './view-watch.js';
export {
  type IdempotentWrite,
  type RequestPart,
  appendIdempotently,
  placeTogether,
  partsByPartition,
} from './producer/idempotent-parts.js';
export { TailLineage } from './tail-lineage.js';
export type { ListedLateEvent } from './late-events.js';
