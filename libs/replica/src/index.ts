export type { AppendCallback } from './group/append-waiters.js';
export type { MembersChange } from './group/members.js';
export { SCRUB_PACE, type ScrubPace } from './group/log-scrub.js';
export { LOG_TIME_LEAD_MS } from './log-state/log-time.js';
export type { PeerNetwork } from './peers/peer-network.js';
export type { BarrierCallback } from './group/read-barriers.js';
export { LogState, configurationOf } from './log-state/log-state.js';
export { decodeCheckpoint, encodeCheckpoint } from './log-state/checkpoint-v1.js';
export { OfflineLog } from './log-state/offline-log.js';
export { Group, REVIVAL_OFFSETS, REVIVAL_TERMS } from './group/group.js';
export type { GroupStatus } from './group/group-status.js';
export type { GroupCounters } from './group/group-counters.js';
export type { DamageState } from './group/peer-repair.js';
export { REPLICA_LIMITS, type ReplicaLimits } from './group/replica-limits.js';
export {
  ELECTION_TIMEOUT_MS,
  HEARTBEAT_MS,
  ReplicaNode,
  TICK_MS,
  type NodeCounters,
  type OpenGroup,
  type ReplicaNodeOptions,
} from './replica-node.js';
export { SESSION_BATCHES_KEPT, SESSION_LIMITS, type SessionLimits } from './log-state/session-table.js';
export {
  TcpPeerNetwork,
  type PeerAddress,
  type PeerReceiver,
  type TcpPeerNetworkOptions,
} from './peers/tcp-peer-network.js';
export type { Bookmarks } from './log-state/bookmarks.js';
