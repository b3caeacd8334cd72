import type { LogTime, Offset, TopicReads, ViewSettings } from '#kernel';
import type { Appended, BarrierPoint, FetchResult, LogExtent, Tailed } from '#wire';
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

export interface LogTopic {
  readonly name: string;
  /** The id is never used again, not even for a topic of the same name. */
  readonly id: string;
  readonly partitions: number;
  readonly view: { readonly kind: 'map' | 'none' } & ViewSettings;
  /** The consistency of reads that name none; linearizable unless the topic says otherwise. */
  readonly reads?: TopicReads;
  /** Present if other programs write the topic by their own rules. */
  readonly shared?: SharedTopic;
}

/**
 * A topic that other programs write. Its log may begin at any offset and still counts as complete: the missing records were replaced,
 * deleted or too old. Its log time advances only with writes.
 */
export interface SharedTopic {
  /** Time after which tombstones leave the log, so that an older snapshot may hold deleted entries; null if they never leave. */
  readonly snapshotAgeMsMax: number | null;
  /** True if a key may be in any partition; else it is where `partitionOf` says. */
  readonly hasKeysInAnyPartition: boolean;
}

export type AppendResult = Omit<Appended, 'term' | 'node'>;
export type Barrier = Pick<BarrierPoint, 'offset' | 'time'>;

/** A piece of a tail. The source sends no more than the credit allows until chunks are released. */
export interface TailChunk extends Tailed {
  /** Returns the chunk's bytes as credit. Call it once the chunk is processed. */
  release(): void;
}

/** Errors of every call that names a partition: `unknown-topic` · `unknown-partition` · `shutting-down`. */
export interface CommandLog {
  /** The last known topics, without I/O; the list is empty before the first answer. */
  readonly topics: readonly LogTopic[];
  /** Emits `topics` now, and after each change. */
  readonly topicChanges: Observable<readonly LogTopic[]>;
  /** Refreshes the topics before it rejects with `unknown-topic`. */
  topic(name: string): Promise<LogTopic>;
  /**
   * Appends one encoded batch (see libs/wire), all of it or nothing, at consecutive offsets; resolves when it is committed. Rejects with
   * `method-not-allowed` where the log can only be read. After an outcome `unknown` it may be in the log.
   */
  append(target: Target, batch: Buffer, options?: { readonly timeoutMs?: number }): Promise<AppendResult>;
  /**
   * Reads committed batches, starting with the one that holds `from`. They may be divided differently than they were appended.
   * `offset-out-of-range` has the detail `logStartOffset`.
   */
  fetch(
    target: Target,
    from: Offset,
    options: { readonly maxBytes: number; readonly maxWaitMs: number },
  ): Promise<FetchResult>;
  /** Resumes after disconnects, without loss or duplicates. At most about `creditBytes` are unreleased. */
  tail(target: Target, from: Offset, options?: { readonly creditBytes?: number }): Observable<TailChunk>;
  /** Covers every append acknowledged before the call. */
  barrier(target: Target, options?: { readonly timeoutMs?: number }): Promise<Barrier>;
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
