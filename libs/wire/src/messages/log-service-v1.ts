import { LEVEL_OF } from '#kernel';
import {
  bool,
  bytes,
  groupId,
  joined,
  list,
  logTime,
  message,
  nodeId,
  nothing,
  offset,
  optional,
  optionalField,
  optionalMember,
  rest,
  since,
  term,
  u32,
  u64,
  varint,
  text,
  type Codec,
  type Decoded,
  type FieldValues,
} from '../codec.js';
import { requestCall, streamCall } from '../service-call.js';
import { clusterDescription } from './cluster-description-v1.js';

/** The raft-log service, version 1: one node's partitions, addressed by Raft group. `batches` are whole record batches. */

/** The position of an appended batch. */
export const appended = {
  firstOffset: offset,
  lastOffset: offset,
  logTime,
  term,
  /** The leader that appended the batch. */
  node: nodeId,
  /** True if the batch was appended before (same session and sequence, or idempotency key). Offsets and term are the original's. */
  duplicate: bool,
};
export type Appended = FieldValues<typeof appended>;

/** The position that a view must have reached for a read that begins now, and the time at which the read judges expiry. */
export const barrier = message({
  offset,
  time: logTime,
  term,
  /** The leader that gave the barrier. */
  node: nodeId,
});

const openTransaction = {
  producerId: u64,
  epoch: u32,
  number: u64,
  transactionalId: text,
  isRound: bool,
  firstOffset: offset,
  bytes: u64,
  since: logTime,
};

/**
 * If an untimed barrier's time was held back, `unloggedTime` is the present one. A later leader may stamp batches below it. `held` is
 * present while a transaction has open records at or below the offset (transaction-table.ts).
 */
const logBarrier = joined(
  joined(barrier, optionalMember(LEVEL_OF.untimedBarriers, 'unloggedTime', logTime)),
  optionalMember(LEVEL_OF.transactions, 'held', message({ viewOffset: offset, transaction: message(openTransaction) })),
);
export type BarrierPoint = Decoded<typeof logBarrier>;

export const fetched = message({
  /** The offset at which to continue. */
  nextOffset: offset,
  /** The offset up to which the node can be read. */
  commitOffset: offset,
  logStartOffset: offset,
  /** Whole committed batches, control batches included; the first may begin before the offset asked for. Empty at the end of the log. */
  batches: rest,
});
export type FetchResult = Decoded<typeof fetched>;

export const tailed = message({ nextOffset: offset, commitOffset: offset, batches: rest });
export type Tailed = Decoded<typeof tailed>;

/** Offsets of the records that a partition has; `lastOffset` is below `firstOffset` when there are none. */
export const extent = message({ firstOffset: offset, lastOffset: offset });

/**
 * `trimmedRecordsEnd` is the offset after the last trimmed record. It is present only if that is below the first offset. `deletedBefore` is
 * present if the records below it were deleted on request. `now` is the log time by the answering node. `isUnsynced` is
 * present if that node does not sync its logs, so that a power failure may shorten them.
 */
const logExtent = joined(
  joined(extent, optionalMember(LEVEL_OF.logStateV2, 'trimmedRecordsEnd', offset)),
  joined(
    optionalMember(LEVEL_OF.compaction, 'deletedBefore', offset),
    joined(
      optionalMember(LEVEL_OF.compaction, 'now', logTime),
      optionalMember(LEVEL_OF.unsyncedLogs, 'isUnsynced', bool),
    ),
  ),
);
export type LogExtent = Decoded<typeof logExtent>;

/** See LogReadOptions in libs/command-log. */
const forReader = optionalMember(LEVEL_OF.logAdministration, 'isForReader', bool);
const stored = optionalMember(LEVEL_OF.transactions, 'isStored', bool);

/** A producer that numbers its records: the number of its last record, and the log time of its last batch. */
const producer = joined(
  message({ producerId: u64, epoch: u32, lastNumber: u32, logTime }),
  /** Milliseconds since the last of its batches was forwarded, if one was. */
  optionalField(LEVEL_OF.splits, 'forwardedAgoMs', u64),
);
export type ActiveProducer = Decoded<typeof producer>;

/** The last offset that a log has trimmed, and the Raft snapshot that stands for all up to it. The offset is 0 for a whole log. */
export const logBase = message({ offset, logTime, snapshot: rest });
export type LogBaseMessage = Decoded<typeof logBase>;

const group = message({ group: groupId });

/** The count of partitions that the keys of an append were checked against; 0 for a topic that was never split. */
const statedCount = since(LEVEL_OF.splits, varint, 0);
/** Whether full disks take the batch. */
const usesReserve = since(LEVEL_OF.transactions, bool, false);

/** A writer's number exceeds 32 bits only in a cluster of the later level. */
const writerNumber: Codec<number> = {
  bytesMin: u32.bytesMin,
  write: (to, value) => (to.level >= LEVEL_OF.splitTargets ? u64 : u32).write(to, value),
  read: (from) => (from.level >= LEVEL_OF.splitTargets ? u64 : u32).read(from),
};

const fencePoint = message({ offset, logTime });
export type FencePoint = Decoded<typeof fencePoint>;

/** Without `after`, the group is a parent and gets a fence. With it, the group is a child that begins after this fence. */
const splitStep = message({ from: varint, to: varint, after: optional(fencePoint) });
export type SplitStep = Decoded<typeof splitStep>;
const members = message({ voters: list(nodeId), learners: list(nodeId) });
export type GroupMembers = Decoded<typeof members>;

export const logServiceV1 = {
  describe: requestCall(0x0201, nothing, clusterDescription),
  /** The node's metrics of the last hour, as JSON (libs/platform metrics-history.ts). */
  history: requestCall(0x020c, nothing, message({ json: rest })),
  append: requestCall(
    0x0202,
    message({ group: groupId, partitions: statedCount, usesReserve, batch: rest }),
    message(appended),
  ),
  /** Sends one piece of an append that exceeds a frame. `appendPieces` appends all pieces with one id together. */
  sendPiece: requestCall(0x020a, message({ id: u64, bytes: rest }), nothing),
  appendPieces: requestCall(0x020b, message({ group: groupId, id: u64, partitions: statedCount }), message(appended)),
  fetch: requestCall(
    0x0203,
    joined(message({ group: groupId, from: offset, maxBytes: u32, maxWaitMs: u32 }), joined(forReader, stored)),
    fetched,
  ),
  barrier: requestCall(0x0204, joined(group, optionalMember(LEVEL_OF.untimedBarriers, 'isUntimed', bool)), logBarrier),
  openSession: requestCall(0x0205, group, u64),
  offsetAtTime: requestCall(0x0206, message({ group: groupId, time: logTime }), offset),
  /** The committed bookmark of a writer (bookmark.ts). A node that has not committed the fence of the count `fencedAt` answers `not-ready`. */
  bookmark: requestCall(
    0x020d,
    message({ group: groupId, writer: writerNumber, fencedAt: since(LEVEL_OF.splitTargets, varint, 0) }),
    message({ sequence: u32, time: u64, rank: u64 }),
  ),
  transferLeadership: requestCall(0x0207, message({ group: groupId, to: nodeId }), nothing),
  extent: requestCall(0x0209, group, logExtent),
  /** Returns once the deletion is committed. */
  deleteBefore: requestCall(0x020f, message({ group: groupId, offset }), nothing),
  /** Returns the fence or the birth once it is committed. A repeated call gets the same answer. */
  split: requestCall(0x0220, joined(group, splitStep), fencePoint),
  /** Begins or ends a hold on the group's appends (libs/command-log append-holds.ts). It needs LEVEL_OF.scriptReceipts. */
  holdAppends: requestCall(
    0x0221,
    joined(message({ group: groupId, key: bytes, isHeld: bool }), optionalField(LEVEL_OF.pins, 'msMax', varint)),
    nothing,
  ),
  producers: requestCall(0x020e, group, list(producer)),
  /** The open transactions of the groups that the node leads. It needs LEVEL_OF.transactions. */
  openTransactions: requestCall(0x0222, nothing, list(message({ group: groupId, ...openTransaction }))),
  base: requestCall(0x0a10, group, logBase),
  /** Changes a group's members, given as copy names. Rejects with `condition-failed` if they are neither `from` nor `to`. */
  changeMembers: requestCall(0x0208, message({ group: groupId, from: members, to: members }), nothing),
  tail: streamCall(0x0210, joined(message({ group: groupId, from: offset }), forReader), tailed),
} as const;
