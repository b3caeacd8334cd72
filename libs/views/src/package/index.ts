/** The part of `tideline/views` that needs no Nest. Every name here is public. */
export {
  Apply,
  View,
  expiring,
  foldView,
  type FoldedEvent,
  type FoldedView,
  type IndexFunction,
  type IndexValue,
  type Migration,
  type Next,
  type ViewEvent,
  type ViewOptions,
  type ViewType,
} from '../index.js';
export type { PostgresBinding, PostgresEvents, PostgresRows } from '../index.js';
export {
  topic,
  type DeclaredTopic,
  type EventTopic,
  type TimedRecord,
  type TopicOptions,
  type ValueTopic,
} from '../index.js';
export { fold, type Fold, type FoldOptions, type StateOf } from '../index.js';
export { DerivedView, Events, Groups, Stream, Table, TestViews } from '../index.js';
export { avg, count, countDistinct, events, max, min, sum, table, testViews, top } from '../index.js';
export { asc, collect, desc, median, percentile, round } from '../index.js';
export type { DecimalOptions, DecimalText, JoinValue, NumericOrder, OrderBy, OrderValue, Ordered } from '../index.js';
export { bytesOfKey, groupKey, textOfKey } from '../index.js';
export type { Aggregate, Aggregated, DerivedViewOptions, RowOf, ViewDeclaration, WindowOptions } from '../index.js';
export type { TimeBounds } from '../index.js';
export type { Emit, FinalWindow, FinalWindowOptions, FoldEvent, FoldTimer, JoinOptions } from '../index.js';
export type { Session, StreamFoldOptions, StreamOptions, TestLateEvent, TestRecord, TimeOptions } from '../index.js';
export type { By, FieldOf, Operators, OrderFieldOf, OutputOf, SortBy, Where } from '../index.js';
