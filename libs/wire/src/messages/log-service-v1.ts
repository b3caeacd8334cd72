import {
  bool,
  groupId,
  list,
  logTime,
  message,
  nodeId,
  nothing,
  offset,
  rest,
  term,
  u32,
  u64,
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
export type BarrierPoint = Decoded<typeof barrier>;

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
export type LogExtent = Decoded<typeof extent>;

const group = message({ group: groupId });
const members = message({ voters: list(nodeId), learners: list(nodeId) });
export type GroupMembers = Decoded<typeof members>;

export const logServiceV1 = {
  describe: requestCall(0x0201, nothing, clusterDescription),
  /** The node's metrics of the last hour, as JSON (libs/platform metrics-history.ts). */
  history: requestCall(0x020c, nothing, message({ json: rest })),
  append: requestCall(0x0202, message({ group: groupId, batch: rest }), message(appended)),
  /** Sends one piece of an append that exceeds a frame. `appendPieces` appends all pieces with one id together. */
  sendPiece: requestCall(0x020a, message({ id: u64, bytes: rest }), nothing),
  appendPieces: requestCall(0x020b, message({ group: groupId, id: u64 }), message(appended)),
  fetch: requestCall(0x0203, message({ group: groupId, from: offset, maxBytes: u32, maxWaitMs: u32 }), fetched),
  barrier: requestCall(0x0204, group, barrier),
  openSession: requestCall(0x0205, group, u64),
  offsetAtTime: requestCall(0x0206, message({ group: groupId, time: logTime }), offset),
  transferLeadership: requestCall(0x0207, message({ group: groupId, to: nodeId }), nothing),
  extent: requestCall(0x0209, group, extent),
  /** Changes a group's members, given as copy names. Rejects with `condition-failed` if they are neither `from` nor `to`. */
  changeMembers: requestCall(0x0208, message({ group: groupId, from: members, to: members }), nothing),
  tail: streamCall(0x0210, message({ group: groupId, from: offset }), tailed),
} as const;
