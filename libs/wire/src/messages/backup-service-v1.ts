import {
  bool,
  bytes,
  groupId,
  list,
  logTime,
  message,
  nothing,
  offset,
  optional,
  rest,
  text,
  u32,
  u64,
  varint,
  type Decoded,
} from '../codec.js';
import { requestCall } from '../service-call.js';
import { entryToArchive } from './archive-service-v1.js';
import { logBase } from './log-service-v1.js';
import { viewPart } from './snapshot-service-v1.js';

/** The calls that a backup makes, version 1. A gateway serves all of them to admins, and passes those about views on to their hosts. */

/** A partition of a topic. The topic's name selects the hosts, and its id tells it from a later topic of that name. */
const partition = { topic: text, topicId: text, partition: varint };

const offeredSnapshot = message({
  /** The host that has the file. Snapshots of different hosts differ in their bytes, even at one offset. */
  host: text,
  view: text,
  offset,
  logTime,
  digest: text,
  bytes: u64,
  createdAt: u64,
  hasArchive: bool,
  /** The table that the catalog keeps of the file. */
  slotTable: bytes,
});
export type OfferedSnapshot = Decoded<typeof offeredSnapshot>;

/** An offer may lapse, as when its host is lost or its version replaced. If all hosts then answer `unknown-view`, the backup asks for a new one. */
export const viewBackupServiceV1 = {
  /** Returns a snapshot of each view of the partition: the oldest at `from` or later, or else a new one. */
  offerSnapshots: requestCall(0x0a01, message({ ...partition, from: offset }), list(offeredSnapshot)),
  /** Reads SNAPSHOT_PIECE_BYTES_MAX of a file, or its rest. Any host but the named one answers `unknown-view`. */
  readSnapshot: requestCall(
    0x0a02,
    message({ topic: text, ...viewPart, host: text, offset, position: u64 }),
    message({ piece: rest }),
  ),
  /** Returns a page of a view's archive. A host whose archive is incomplete answers `not-ready`. */
  readArchive: requestCall(
    0x0a03,
    message({ ...partition, view: text, applied: offset, from: logTime, until: logTime, cursor: optional(text) }),
    message({ entries: list(entryToArchive), cursor: optional(text) }),
  ),
} as const;

/** Logs are named by their groups, so that the metadata's log is read like any other. A deleted one gives `unknown-topic`. */
export const logBackupServiceV1 = {
  logBase: requestCall(0x0a11, message({ group: groupId }), logBase),
  /** Returns a barrier: the offset covers every write that was acknowledged before the call. */
  logEnd: requestCall(0x0a12, message({ group: groupId }), message({ offset, time: logTime })),
  /** Returns whole batches as the log has them, from the one that contains the offset. */
  readLog: requestCall(0x0a13, message({ group: groupId, from: offset, maxBytes: u32 }), message({ batches: rest })),
} as const;

export const backupServiceV1 = {
  describeSource: requestCall(
    0x0a21,
    nothing,
    message({
      clusterId: text,
      hasJoinSecret: bool,
      /** Topics of an external Kafka, which no backup holds. */
      externalTopics: list(text),
    }),
  ),
  /** Tells the cluster that a complete backup of this log time is durable. Below the level `lastBackup` it gives `unsupported-version`. */
  recordBackup: requestCall(0x0a22, message({ time: logTime }), nothing),
  ...logBackupServiceV1,
  ...viewBackupServiceV1,
} as const;
