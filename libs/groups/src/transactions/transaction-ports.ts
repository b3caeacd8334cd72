import type { Clock, Offset, OpenTransaction, Scheduler, TransactionMarker } from '#kernel';
import type { CommittedOffset, PartitionOfTopic } from '../group-store.js';

/** A partition that takes part in a transaction. */
export interface TransactionPlace extends PartitionOfTopic {
  readonly topic: string;
}

export interface StoredEntry {
  readonly key: string;
  readonly value: Buffer;
  /** The offset of the write that set the entry. */
  readonly version: Offset;
}

/** An offset of a transaction; see pending-offsets.ts. */
export interface SentOffset extends CommittedOffset {
  /** Higher for an offset of the partition that was sent later. Without it, as in a round or from 0.4.0, it is sent with its commit. */
  readonly order?: number;
  /** Set at the commit if another open transaction has an offset of the partition. */
  readonly overtakes?: boolean;
}

export interface GroupCommits {
  readonly group: string;
  readonly offsets: readonly SentOffset[];
}

/** Changes of the groups topic that take effect together or not at all. */
export interface StoreWrite {
  /** The versions that entries must have; 0 for an entry that must not exist. */
  readonly conditions?: readonly { readonly key: string; readonly version: Offset }[];
  readonly puts?: readonly { readonly key: string; readonly value: Buffer; readonly ttlMs?: number }[];
  readonly deletes?: readonly string[];
  /** Offsets that a transaction sends. Their partitions get a claim unless they have one. */
  readonly sent?: readonly GroupCommits[];
  /** Offsets to commit if they still count, whatever the groups' generations. A group that does not exist is created without members. */
  readonly commits?: readonly GroupCommits[];
  /** True if markers wait for this write. Full disks take it, since no log is trimmed beyond an open transaction. */
  readonly isUrgent?: boolean;
}

/**
 * The entries that transactions keep in the groups topic. Reads are linearizable, and find nothing while the topic does not exist.
 *
 *     c                   the coordinator's term (coordinator-term.ts)
 *     t/ID                a transactional id (producer-record.ts)
 *     p/LENGTH/GROUP/ID   the partitions in which the id's open transaction has offsets of the group (pending-offsets.ts)
 *     s/GROUP             the claims of the group's partitions (pending-offsets.ts)
 *     r/TERM/NUMBER       a round that has committed, until its partitions have their markers (the gateway's round-decisions.ts)
 *     k/KEY               the answer to a request of a round, by its idempotency key
 */
export interface TransactionStore {
  /** Prepares the store for writes. @throws (rejects) `unsupported-version` while a node does not know transactions */
  open(): Promise<void>;
  read(keys: readonly string[]): Promise<readonly (StoredEntry | null)[]>;
  list(prefix: string): Promise<readonly StoredEntry[]>;
  /** Resolves with the offset of the first change, which is the version of the first put. @throws (rejects) `condition-failed` … */
  write(write: StoreWrite): Promise<Offset>;
}

/** The logs of the partitions in which transactions write. */
export interface TransactionPartitions {
  /** Resolves when the partition has the marker, or when its topic is known to be deleted. */
  mark(place: TransactionPlace, marker: TransactionMarker): Promise<void>;
  /** Partitions that do not answer are left out. */
  open(): Promise<readonly (TransactionPlace & OpenTransaction)[]>;
}

export interface TransactionPorts {
  readonly store: TransactionStore;
  readonly partitions: TransactionPartitions;
  readonly time: { readonly clock: Clock; readonly scheduler: Scheduler };
}

export const placeName = ({ topicId, partition }: PartitionOfTopic): string => `${topicId}/${partition}`;
