import {
  asOffset,
  type Compaction,
  type TtlChange,
  type LogTime,
  type Offset,
  type OpenTransaction,
  type TopicReads,
  type ViewSettings,
  type WithConfigs,
  type WithSplits,
} from '#kernel';
import type { Appended, BarrierPoint, Bookmark, FetchResult, LogExtent, Tailed, ReadPoint } from '#wire';
import type { Observable } from 'rxjs';

export type { FetchResult, LogExtent } from '#wire';

/**
 * The ports that everything above the log uses. `CommandLog` covers any ordered, partitioned log. `ProducerSessions` exists if the log has
 * sessions, and `ClusterAdmin` (cluster-admin.ts) if it is a Tideline cluster. RoutingCommandLog implements all three over local and remote
 * log nodes. Tests use MemoryCommandLog (all three) and PlainLog (only `CommandLog`).
 */

export interface Target {
  readonly topic: string;
  /** The topic's id. If set, a later topic of the same name gives `unknown-topic`. Otherwise the name is resolved as the call begins. */
  readonly id?: string;
  readonly partition: number;
}

export interface LogTopic extends WithConfigs, WithSplits {
  readonly name: string;
  /** The id is never used again, not even for a topic of the same name. */
  readonly id: string;
  readonly partitions: number;
  /** Present while the topic grows to this count. */
  readonly nextPartitions?: number;
  readonly view: { readonly kind: 'map' | 'none' } & ViewSettings;
  /** The consistency of reads that name none; linearizable unless the topic says otherwise. */
  readonly reads?: TopicReads;
  /** Present if the map view stands in for the older part of the log. */
  readonly compaction?: Compaction;
  /** Present if the TTL in `view` has been changed. */
  readonly ttlChange?: TtlChange;
  /** The kind of source whose intake alone writes the topic. Default reads wait for that intake. */
  readonly intake?: string;
  /** Present if other programs write the topic by their own rules. */
  readonly external?: ExternalTopic;
}

/**
 * A topic that other programs write. Its log may begin at any offset, and for its map view it is still complete: the missing records were replaced,
 * deleted or too old. Its log time advances only with writes.
 */
export interface ExternalTopic {
  /** Time after which tombstones leave the log, so that an older snapshot may hold deleted entries; null if they never leave. */
  readonly snapshotAgeMsMax: number | null;
  /** True if records leave the log once their keys have later ones. */
  readonly compacts?: boolean;
  /** True if a key may be in any partition; else it is where `partitionOf` says. */
  readonly hasKeysInAnyPartition: boolean;
  readonly findings: readonly ExternalFinding[];
}

/**
 * A fact that an external topic's records have shown: a key in another partition than `partitionOf` gives, a record that was decoded, a change
 * whose key is JSON without a schema, any change of a table, or a timestamp ahead of the clock, after which nodes have different log times.
 * They also show whether the keys and the values have schemas of a registry, or are binary data that only looks so.
 * A log learns this only from the records that it reads, so snapshots keep it.
 */
export type ExternalFinding =
  | 'misplaced-keys'
  | 'decoded'
  | 'bare-keys'
  | 'changes'
  | 'early-times'
  | `${'key' | 'value'}-schemas`
  | `binary-${'key' | 'value'}s`;

export interface TailOptions {
  readonly creditBytes?: number;
  /**
   * Lets the reader choose when new commits are read, by calling `read` at once or later. `records` counts the records that the tail has
   * not read yet. Only a log in the same process calls it.
   */
  readonly onCommit?: ((read: () => void, records: number) => void) | undefined;
  /**
   * For an external topic: the term of the batch before the tail's start, and what was found up to there. If the log has lost that batch,
   * the tail fails with `offset-out-of-range` and the detail `divergedAfter`. It also fails if deletions may have left the log since
   * `heardAtMs`.
   */
  readonly resumed?: {
    readonly term: number;
    readonly findings: readonly ExternalFinding[];
    readonly heardAtMs?: number;
  };
  /** For an external topic: the tail goes on even if compaction may have removed unread deletions. */
  readonly passesGaps?: boolean;
}

export interface AppendOptions {
  readonly timeoutMs?: number;
  /** The count of partitions by which the batch was made. If the topic has more, the batch is only answered as a repeat of an earlier one. */
  readonly partitions?: number | undefined;
  /** True if the writer has chosen the partition by a rule of its own. The keys are then checked only if a view needs that. */
  readonly keepsPartition?: boolean;
  /** True if the batch is worth storing compressed. Readers get it back as it was given. */
  readonly packs?: boolean;
  /** True if full disks take the batch, because trimming waits for it. It needs LEVEL_OF.transactions. */
  readonly usesReserve?: boolean;
}

export interface LogPage extends FetchResult, Pick<TailChunk, 'hasGaps'> {
  /** Present if some of the batches are stored compressed. */
  readonly wasPacked?: true;
}

export type AppendResult = Omit<Appended, 'term' | 'node'>;
export type Barrier = Pick<BarrierPoint, 'offset' | 'time' | 'unloggedTime' | 'held'>;

/**
 * Returns the offset that a view must reach for a read after this barrier. It is below the barrier's own while only open transactions
 * follow. Batches after it may have a log time before the barrier's.
 */
export const viewOffsetOf = ({ offset, held }: Pick<Barrier, 'offset' | 'held'>): Offset => held?.viewOffset ?? offset;

/** Returns the last offset that readers of the log got at this barrier. Views get no further until the oldest open transaction ends. */
export const stableOffsetOf = ({ offset, held }: Pick<Barrier, 'offset' | 'held'>): Offset =>
  held === undefined ? offset : asOffset(held.transaction.firstOffset - 1);

/**
 * Returns the point at which a view has every acknowledged write, and judges expiry by the barrier's time. An open record may have an earlier
 * time than that. When it commits, it may bring back an entry, or continue a projection's state, that such a read has seen expired.
 */
export const readPointOf = (barrier: Barrier): ReadPoint => ({ offset: viewOffsetOf(barrier), time: barrier.time });

export interface BarrierOptions {
  readonly timeoutMs?: number;
  /** True if the caller can do without the present time. An idle log then appends no time record, which would take an offset. */
  readonly isUntimed?: boolean;
}

/** A piece of a tail. The source sends no more than the credit allows until chunks are released. */
export interface TailChunk extends Tailed {
  /** True if an external topic's compaction has removed records of this range. */
  readonly hasGaps?: boolean;
  /** Returns the chunk's bytes as credit. Call it once the chunk is processed. */
  release(): void;
}

export interface LogReadOptions {
  /**
   * True for a reader of records, and not for a view, which needs every offset. Such a reader gets no deleted records. If it reads from
   * below the log's start, and only control batches were trimmed in between, it begins at the start.
   */
  readonly isForReader?: boolean;
  /** True if a fetch asks the leader first, because its caller takes the answer's end for the end of the partition. */
  readonly prefersLeader?: boolean;
  /** True if the offset is known to be committed. A fetch then passes over replicas that lack it, and rejects with `not-ready` if all do. */
  readonly isCommitted?: boolean;
  /** True if a fetch gets the log as it is stored. Other reads stop before open transactions, and get no aborted records. */
  readonly isStored?: boolean;
}

/** Errors of every call that names a partition: `unknown-topic` · `unknown-partition` · `shutting-down`. */
export interface CommandLog {
  /** The last known topics, without I/O; the list is empty before the first answer. */
  readonly topics: readonly LogTopic[];
  /** Emits `topics` now, and after each change. */
  readonly topicChanges: Observable<readonly LogTopic[]>;
  /** Refreshes the topics before it rejects with `unknown-topic`. */
  topic(name: string): Promise<LogTopic>;
  /** Resolves when `topics` has this count or a higher one. It is absent if the log has no splits. A timeout rejects with `not-ready`. */
  untilPartitions?(topic: string, partitions: number, timeoutMs?: number): Promise<void>;
  /**
   * Appends one encoded batch (see libs/wire), all of it or nothing, at consecutive offsets; resolves when it is committed. Rejects with
   * `repartitioned` if its keys belong in other partitions since a split; `topics` then has the new count. Rejects with
   * `method-not-allowed` where the log can only be read. After an outcome `unknown` it may be in the log.
   */
  append(target: Target, batch: Buffer, options?: AppendOptions): Promise<AppendResult>;
  /**
   * Reads committed batches, starting with the one that holds `from`. They may be divided differently than they were appended.
   * `offset-out-of-range` has the detail `logStartOffset`.
   */
  fetch(
    target: Target,
    from: Offset,
    options: { readonly maxBytes: number; readonly maxWaitMs: number } & LogReadOptions,
  ): Promise<LogPage>;
  /** Resumes after disconnects, without loss or duplicates. At most about `creditBytes` are unreleased. */
  tail(target: Target, from: Offset, options?: TailOptions & LogReadOptions): Observable<TailChunk>;
  /** Covers every append acknowledged before the call. */
  barrier(target: Target, options?: BarrierOptions): Promise<Barrier>;
  /** Fetches the partition's current first and last offsets. */
  extent(target: Target, options?: { readonly timeoutMs?: number }): Promise<LogExtent>;
  /** Returns the offset of the first batch not before `time`, else one past the end. */
  offsetAtTime(target: Target, time: LogTime): Promise<Offset>;
  close(): Promise<void>;
}

/** A log that recognises a repeated batch by the session in its header. */
export interface ProducerSessions {
  openSession(target: Target): Promise<number>;
}

/** A log that keeps the bookmarks of the cluster's own writers (libs/wire bookmark.ts). */
export interface BookmarkedLog {
  /**
   * Returns the writer's committed bookmark. It may be outdated, and an append after it then fails with `condition-failed`. With `fencedAt`,
   * it is no older than the fence that gave the topic this count of partitions.
   */
  bookmark(target: Target, writer: number, fencedAt?: number): Promise<Bookmark>;
}

/** A transaction that is open in a partition. */
export interface PlacedTransaction extends OpenTransaction {
  readonly topic: string;
  readonly topicId: string;
  readonly partition: number;
}

/** A log that hides the records of transactions until a marker commits them (libs/wire transaction-batches.ts). */
export interface TransactionLog {
  /** Asks each log node about the partitions that it leads. Those of a node that does not answer in time are left out. */
  openTransactions(): Promise<readonly PlacedTransaction[]>;
}
