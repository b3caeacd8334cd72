/** The client as applications use it. A name here becomes public only when apps/package/src/index.ts lists it too. */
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
export { USER_HEADER, type LogRecord } from '#wire';
export type { ProducerAcks } from './producer/append-port.js';
export type { ProducerOptions } from './producer/batching-producer.js';
export type { TidelineClientOptions } from './client-options.js';
export type { ConsumeOptions, ConsumedRecord, RecordHandler } from './group-consumer.js';
export type { FailureOptions } from './handler-failures.js';
export type { RecordTransaction } from './effect-positions.js';
export type {
  ViewDescription,
  ArgumentInput,
  RecordToAppend,
  AppendOptions,
  AppendedRange,
  Written,
  SetOptions,
  DeleteOptions,
  Consistency,
  ReadOptions,
  SortedBounds,
  RangeOptions,
  ScanOptions,
  ArchiveOptions,
  ScanPage,
  CommandResult,
  Transaction,
  TransactionResult,
  SentCallback,
} from './client-requests.js';
export {
  type TailFrom,
  type TailOptions,
  type TailRecord,
  positionOf,
  type TailBatches,
  RecordTail,
} from './record-tail.js';
export { TidelineClient } from './tideline-client.js';
export type { By, FieldOf, Operators, QueryOptions, SortBy, Where } from '#views';
export type { DeleteManyOptions, DeletedMany, DependentRows } from './delete-many.js';
export type { FindOptions, Found } from './finds.js';
export { op } from './marked-operators.js';
export type { LiveOptions } from './live/live-queries.js';
export type { AtOneMomentOptions } from './live/one-moment.js';
export type { Page, PageOptions } from './pages.js';
export { FoldedStates, type Decision } from './rounds/decide.js';
export type { RoundOptions, RoundResult } from './rounds/key-rounds.js';
export type { UpdateOptions, Updated } from './rounds/update.js';
export type { EventOf, RecordOf, TopicTransaction } from './topic-records.js';
export type { ConsumingTransaction } from './transactions/record-attempt.js';
export type {
  TransactionEntry,
  TransactionMatch,
  TransactionSetOptions,
  PendingCommand,
  TransactionScope,
  TransactionFunction,
  TransactionOptions,
} from './transactions/transaction-scope.js';
export { TypedEvents, TypedValues } from './typed-topic.js';
export {
  type TypedEntry,
  type TypedWatchEvent,
  type InvalidEntry,
  TypedView,
  ComputedView,
  type ViewOfRows,
} from './typed-view.js';
export { type ValueInput, type KeyInput, TypedValue, json, ViewEntry, ArchivedViewEntry } from './values.js';
export type { ViewWatchEvent, WatchOptions } from './view-watch.js';
export type { ListedLateEvent } from './late-events.js';
