import { nodeOfCopy, type GroupId, type LogTime, type NodeId, type Offset, type Term } from '#kernel';
import type { Configuration, PeerStatus, Role } from '#raft';
import type { Group } from './group.js';

export interface GroupStatus {
  readonly group: GroupId;
  readonly role: Role;
  readonly term: Term;
  /** The node that leads. */
  readonly leader: NodeId;
  readonly commitOffset: Offset;
  /** The last offset that is committed and durable on this node, and so served to readers. */
  readonly readableOffset: Offset;
  readonly durableOffset: Offset;
  readonly lastOffset: Offset;
  readonly logStartOffset: Offset;
  readonly logTime: LogTime;
  /** Members and peers are copies. */
  readonly configuration: Configuration;
  readonly peers: readonly PeerStatus[];
  readonly pendingAppends: number;
  readonly sessions: number;
  readonly idempotencyKeys: number;
  readonly segments: number;
  readonly bytes: number;
  readonly damaged: boolean;
  /** Why the last checkpoint could not be saved; another attempt follows. */
  readonly checkpointError: Error | null;
}

export const statusOf = (group: Group): GroupStatus => {
  const { log, state } = group;
  const core = group.core.status();
  return {
    group: group.id,
    role: core.role,
    term: core.term,
    leader: nodeOfCopy(core.leader),
    commitOffset: group.commitOffset,
    readableOffset: group.readableOffset,
    durableOffset: core.durableOffset,
    lastOffset: core.lastOffset,
    logStartOffset: group.logStartOffset,
    logTime: state.logTime,
    configuration: core.configuration,
    peers: core.peers,
    pendingAppends: group.appends.pending,
    sessions: state.sessions.sessionCount,
    idempotencyKeys: state.sessions.idempotencyKeyCount,
    segments: log.segmentCount,
    bytes: log.byteLength,
    damaged: log.damaged.length > 0,
    checkpointError: group.checkpoints.saveError,
  };
};
