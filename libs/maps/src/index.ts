export type { KeyChangeListener, ViewChange, ViewChangeListener } from './map/change-listeners.js';
export { READER_HOLD_MS } from './map/compacted-log.js';
export { COLLECTION_TYPE_PREFIX, consumedValueOf, expiryRecordOf } from './map/expiry-record.js';
export { FillingPage, PASSED_ENTRIES_MAX, type PageBounds } from './map/filling-page.js';
export { HASH_POSITIONS, hashPositionOf, type HashScanItems, type HashScanRequest } from './map/hash-scan.js';
export { cutCollections } from './map/huge-collections.js';
export { SCANNED_NOTE, type ScanRequest } from './map/key-scans.js';
export * from './map/map-view.js';
export { PrefixTree } from './map/prefix-tree.js';
export { orderUses } from './map/use-ordering.js';
export { ViewShares, sharePartitionOf, type SharePlace } from './map/view-shares.js';
export { BlockedValue } from './memory/blocked-value.js';
export * from './memory/frozen-state.js';
export { keyStartOf, prefixOf } from './memory/index-items.js';
export { ItemChecksums } from './memory/item-checksums.js';
export { LargeMap } from './memory/large-map.js';
export { SORTABLE_NUMBER_CHARS, numberOfSortable, sortableBitsOf, sortableNumber } from './memory/sortable-numbers.js';
export { isHuge } from './memory/blocked-value.js';
export { SortedBytes } from './memory/sorted-bytes.js';
export { SortedLoad } from './memory/sorted-load.js';
export { latin1Of } from './memory/sorted-page.js';
export type { StoredEntry } from './memory/stored-entry.js';
export { TEXT_END, isAscii, sortedBytesOf, textOfSortedBytes } from './memory/text-bytes.js';
export { DUE_STEP_ITEMS } from './removal/due-entries.js';
export { ERASURE_TYPE, encodeErasure, isErasureIn, type Erasure } from './removal/erasure.js';
export type { Removal, RemovalOutbox, RemovalRound } from './removal/removal-outbox.js';
export { comparePlaces, type RemovalPlace } from './removal/removal-place.js';
export { CACHE_BLOCK_BYTES, FrameReader, blocksOfFrames } from './snapshots/cache-frames.js';
export { DIGEST_MARK_RECORDS, type DigestMark } from './snapshots/digest-marks.js';
export { SnapshotEntries, SnapshotReader } from './snapshots/snapshot-reader.js';
export { SnapshotChecksums, summarizeSnapshot, type SnapshotSummary } from './snapshots/snapshot-summary.js';
export { decodeSnapshotTable } from './snapshots/snapshot-v2.js';
export { snapshotVersionAt } from './snapshots/snapshot-v3.js';
export { SNAPSHOT_BLOCK_BYTES, SnapshotWriter } from './snapshots/snapshot-writer.js';
export { answerBytesOf, isCutShort } from './state/answer-bytes.js';
export type * from './state/entries.js';
export { assertHasValue, withoutHugeValue } from './state/omitted-value.js';
export { RESULTS_BYTES_MAX, RESULTS_MAX, RESULT_AWAITED_MS } from './state/result-ring.js';
export { retimeState } from './state/retimed-state.js';
export { ViewState, blocksOf } from './state/view-state.js';
export {
  BUILT_IN_COMMANDS,
  BUILT_IN_TYPES,
  flaggedCommand,
  hasLongResult,
  isLargeCommand,
  isOnSeveralKeys,
  isReadCommand,
  levelOfCommand,
  otherKeysOf,
  validateCommand,
} from './types/built-in-types.js';
export { commandsOfCollection } from './types/collection-commands.js';
export { collectionPage } from './types/collection-page.js';
export { CommandTable } from './types/command-table.js';
export { conditionHolds, failedConditionText } from './types/conditions.js';
export * from './types/data-type.js';
export { elementAt, elementEnd, elementStart } from './types/elements.js';
export { WorstCost, costOf, isCostlyCommand, sizedKeysOf, type Cost } from './types/command-costs.js';
export { mayGrowView, paddedBytesOf } from './types/growth.js';
export { depthOfText, isSafeMember, mayBeTooDeep, parseJson } from './types/json/json-text.js';
export {
  BLOCK_SIZES,
  HASH_ROW,
  editedRow,
  placesOf,
  rowOf,
  type Edit,
  type Row,
  type RowPosition,
} from './types/row.js';
export { EntryCopies, MissingCopy, copiedState, hugeLengthOf, type CopiesSize } from './types/steps/entry-copies.js';
export { decodeStep } from './types/steps/step.js';
export { wordsOfUsage } from './types/usage.js';
export { mapOptionsOfTopic } from './topic-options.js';
