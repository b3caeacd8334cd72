export type { GroupState, Joined } from './consumer-group.js';
export { GroupCoordinator, type Leadership } from './group-coordinator.js';
export { NO_GROUP, decodeGroup, encodeGroup, type GroupRecord } from './group-record.js';
export type { CommittedOffset, GroupChange, GroupStore, PartitionOfTopic, StoredGroup } from './group-store.js';
export { type SyncRequest, type Synced } from './consumer-group.js';
