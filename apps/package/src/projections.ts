/** The part of `tideline/views` that needs no Nest. */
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
} from '#views';
export { topic, type DeclaredTopic, type EventTopic, type TopicOptions, type ValueTopic } from '#views';
export { fold, type Fold, type FoldOptions, type StateOf } from '#views';
export { DerivedView, Events, Groups, Table, TestViews } from '#views';
export { avg, count, countDistinct, events, max, min, sum, table, testViews, top } from '#views';
export { bytesOfKey, groupKey, textOfKey } from '#views';
export type { Aggregate, DerivedViewOptions, RowOf, ViewDeclaration, WindowOptions } from '#views';
