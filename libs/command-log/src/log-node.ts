import type { GroupId, LogTime, NodeId, Offset, OpenTransaction } from '#kernel';
import type { ActiveProducer, Bookmark, FencePoint, GroupMembers, LogBaseMessage, SplitStep } from '#wire';
import type { Observable } from 'rxjs';
import type { ChannelCalls } from './channels.js';
import type { GroupCalls } from './groups.js';
import type { RecoveryCalls } from './recovery.js';
import type { RosterCalls } from './roster.js';
import type { ScriptCalls } from './scripts.js';
import type { ClusterDescription, ControllerCalls, PartitionLeader } from './cluster-admin.js';
import type {
  AppendResult,
  Barrier,
  FetchResult,
  LogExtent,
  LogReadOptions,
  TailChunk,
  TailOptions,
} from './command-log.js';

/** `node` is the leader of `term`. For a duplicate, `term` is the term in which the batch was first appended. */
export type NodeAppendResult = AppendResult & PartitionLeader;
export type NodeBarrier = Barrier & PartitionLeader;

export interface NodeBarrierOptions extends Pick<NodeAppendOptions, 'notifyFollowers'> {
  /** See `BarrierOptions`. */
  readonly isUntimed?: boolean | undefined;
}

export interface NodeAppendOptions {
  /** True if the caller is on another node and may read there. All followers then get the records and their commit at once. */
  readonly notifyFollowers?: boolean;
  /** The count of partitions that the batch's keys were checked against; 0 or absent if the topic was never split. */
  readonly partitions?: number;
  /** See `AppendOptions`. */
  readonly usesReserve?: boolean;
}

/**
 * A log node, addressed by group. A raft-log process offers this, in process or over TCP (methods in libs/wire log-service-v1.ts).
 * Errors are TidelineErrors; `not-leader` carries details {leader: NodeId}.
 */
export interface LogNode {
  readonly id: NodeId;
  append(group: GroupId, batch: Buffer, options?: NodeAppendOptions): Promise<NodeAppendResult>;
  /** Committed batches from any replica; waits up to maxWaitMs for the first. */
  fetch(
    group: GroupId,
    from: Offset,
    options: { readonly maxBytes: number; readonly maxWaitMs: number } & LogReadOptions,
  ): Promise<FetchResult>;
  tail(
    group: GroupId,
    from: Offset,
    options: { readonly creditBytes: number } & Pick<TailOptions, 'onCommit'> & LogReadOptions,
  ): Observable<TailChunk>;
  barrier(group: GroupId, options?: NodeBarrierOptions): Promise<NodeBarrier>;
  /** Opens a session; resolves with its id when that is committed. */
  openSession(group: GroupId): Promise<number>;
  /** The writer's bookmark as of the batches that are committed on this node. Rejects with `not-ready` if they lack the fence of this count. */
  bookmark(group: GroupId, writer: number, fencedAt?: number): Promise<Bookmark>;
  extent(group: GroupId): Promise<LogExtent>;
  base(group: GroupId): Promise<LogBaseMessage>;
  offsetAtTime(group: GroupId, time: LogTime): Promise<Offset>;
  deleteBefore(group: GroupId, offset: Offset): Promise<void>;
  /** Appends a fence or a birth, unless the log has it, and resolves once it is committed. */
  split(group: GroupId, step: SplitStep): Promise<FencePoint>;
  /** Begins or ends a hold, as `HoldCalls` describes. */
  holdAppends(group: GroupId, key: Buffer, isHeld: boolean, msMax?: number): Promise<void>;
  producers(group: GroupId): Promise<readonly ActiveProducer[]>;
  /** The open transactions of the groups that this node leads. */
  openTransactions(): Promise<readonly (OpenTransaction & { readonly group: GroupId })[]>;
  transferLeadership(group: GroupId, to: NodeId): Promise<void>;
  /**
   * Changes the group's members, given as copy names. Resolves once they are `to`, also if they were already.
   * Errors: `condition-failed` (they are neither `from` nor `to`) · `learner-lagging` · `membership-change-pending` …
   */
  changeMembers(group: GroupId, change: { readonly from: GroupMembers; readonly to: GroupMembers }): Promise<void>;
  describe(): Promise<ClusterDescription>;
  /** The last hour of the node's metrics, as JSON. */
  history(): Promise<Buffer>;
  /** Answers `not-leader` unless this node leads group 0. */
  readonly controller: ControllerCalls;
  /** Answers `not-leader` unless this node leads group 0. */
  readonly channels: ChannelCalls;
  /** Answers `not-leader` unless this node leads the topic of consumer groups. */
  readonly groups: GroupCalls;
  /** `announce` answers `not-leader` unless this node leads group 0. */
  readonly roster: RosterCalls;
  readonly scripts: ScriptCalls;
  /** Any node answers these calls. */
  readonly recovery: RecoveryCalls;
}
