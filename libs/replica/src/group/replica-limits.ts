import { BATCH_BYTES_MAX } from '#kernel';
import { SESSION_LIMITS, type SessionLimits } from '../log-state/session-table.js';

/** Bounds of one group on one node. Bytes unless the name says otherwise. */
export interface ReplicaLimits {
  /** A larger batch is refused with `request-too-large`. */
  readonly batchBytesMax: number;
  /** Entries in one append message. */
  readonly messageBytesMax: number;
  /** Bytes sent to one follower and not yet acknowledged. */
  readonly inflightBytesMax: number;
  /** Bytes in flight to all learners on one node. An intercontinental connection carries no more in one round trip. */
  readonly learnersInflightBytesMax: number;
  /** Bytes of cached entries of all groups of a node, and as many again of uncommitted ones. Each group has an equal share. */
  readonly nodeBytesMax: number;
  /** Bytes appended and not yet committed. Beyond this, or beyond the group's share, appends fail with `overloaded`. */
  readonly uncommittedBytesMax: number;
  /** Memory for committed entries, kept for followers that are a little behind and for readers at the end. */
  readonly recentBytesMax: number;
  /** A checkpoint is saved after this much log. */
  readonly checkpointBytes: number;
  /** Bytes of entries that a full disk still accepts, meant for those in flight when it became full. */
  readonly fullDiskBytesMax: number;
  /** Appends waiting for an answer; beyond it `overloaded`. */
  readonly pendingAppendsMax: number;
  /** Barriers waiting for an answer; beyond it `overloaded`. */
  readonly pendingBarriersMax: number;
  /** Disk reads for readers of records that a node makes at a time. Further ones wait. */
  readonly readerReadsMax: number;
  /** Idempotency keys (40 bytes each) in a snapshot, which must fit one message. Less of the log is trimmed if necessary. */
  readonly snapshotKeysMax: number;
  readonly sessions: SessionLimits;
}

/** Shares the memory of a node among its groups. */
export class GroupMemory {
  constructor(
    private readonly limits: ReplicaLimits,
    private readonly groups: { readonly size: number },
  ) {}

  get recentBytesMax(): number {
    return Math.min(this.limits.recentBytesMax, this.share);
  }

  get uncommittedBytesMax(): number {
    return Math.min(this.limits.uncommittedBytesMax, this.share);
  }

  private get share(): number {
    return this.limits.nodeBytesMax / Math.max(1, this.groups.size);
  }
}

export const REPLICA_LIMITS: ReplicaLimits = {
  batchBytesMax: BATCH_BYTES_MAX,
  messageBytesMax: 1024 * 1024,
  inflightBytesMax: 16 * 1024 * 1024,
  learnersInflightBytesMax: 16 * 1024 * 1024,
  nodeBytesMax: 256 * 1024 * 1024,
  uncommittedBytesMax: 64 * 1024 * 1024,
  recentBytesMax: 4 * 1024 * 1024,
  checkpointBytes: 32 * 1024 * 1024,
  fullDiskBytesMax: 32 * 1024 * 1024,
  pendingAppendsMax: 100_000,
  pendingBarriersMax: 100_000,
  readerReadsMax: 6,
  snapshotKeysMax: 200_000,
  sessions: SESSION_LIMITS,
};
