export type { GroupState, Joined } from './consumer-group.js';
export { GroupCoordinator, type Leadership } from './group-coordinator.js';
export { NO_GROUP, decodeGroup, encodeGroup, groupKey, type GroupRecord } from './group-record.js';
export type { CommittedOffset, GroupChange, GroupStore, PartitionOfTopic, StoredGroup } from './group-store.js';
export { type SyncRequest, type Synced } from './consumer-group.js';
export { CoordinatorTerm } from './transactions/coordinator-term.js';
export { CoordinatorTerms, type TermLeadership } from './transactions/coordinator-terms.js';
export {
  ProducerCoordinator,
  type OffsetsRequest,
  type ProducerAt,
  type ProducerDescription,
} from './transactions/producer-coordinator.js';
export { PRODUCER_LIMITS, type ProducerLimits } from './transactions/producer-limits.js';
export type { ProducerEpoch, TransactionState } from './transactions/producer-record.js';
export { CLAIM_MS_MIN, pendingPrefixOf, stillCounts } from './transactions/pending-offsets.js';
export { placeName } from './transactions/transaction-ports.js';
export type { TermParticipant } from './transactions/sweep.js';
export type {
  GroupCommits,
  SentOffset,
  StoreWrite,
  StoredEntry,
  TransactionPartitions,
  TransactionPlace,
  TransactionStore,
} from './transactions/transaction-ports.js';
