import type { Offset } from '#kernel';
import type { CommandState, ScanPage } from '#maps';
import type {
  Answers,
  ArchiveRequestMessage,
  Flushed,
  PartitionPlace,
  WatchEventMessage,
  Position,
  ReadPoint,
  RowChange,
  Appended,
  intakeServiceV1,
  projectionServiceV1,
  snapshotServiceV1,
  viewBackupServiceV1,
  viewServiceV1,
} from '#wire';
import type { Observable } from 'rxjs';
import type { Selection } from '../queries/selection.js';

export type {
  ArchiveResponse as ArchivePage,
  ArchivedEntryMessage as ArchivedEntry,
  RemovedEntry,
  EntryToArchive,
  ParkedEvent,
  PartitionHealth,
  PartitionPlace,
  PartitionProgress,
  ProjectionBuilding,
  ProjectionMessage as ProjectionDescription,
  ReadPoint,
  SnapshotInfo,
  SnapshotRestored,
  ViewPartitionStats,
  ViewStatsMessage as ViewStats,
  WatchEventMessage as WatchEvent,
} from '#wire';

/** A piece of a watch. The source sends no more than a few until they are released. */
export interface WatchChunk {
  readonly events: readonly WatchEventMessage[];
  /** The changes of a watch with `fields`, in place of events. */
  readonly changes?: readonly RowChange[];
  /** Set if a flush ends with these changes, and in the first chunk of a watch that can be flushed. */
  readonly flushed?: Flushed | undefined;
  /** The position at which a reader resumes after these events, if it asked for positions. */
  readonly position?: Offset;
  /** True in the first chunk if the changes since the reader's position are unknown here, so that the watch starts afresh. */
  readonly isRestart?: boolean;
  /** Must be called once when the chunk is consumed, so that another can follow. */
  release(): void;
}

export type PageRequest = Omit<Parameters<Answers<typeof viewServiceV1>['scan']>[0], 'prefix'> & {
  readonly selection: Selection;
};

type Reads = Answers<Omit<typeof viewServiceV1, 'watch' | 'resumableWatch' | 'archive' | 'scan'>> &
  Answers<Pick<typeof projectionServiceV1, 'parked'>>;
type Request<Name extends keyof Reads> = Parameters<Reads[Name]>[0];
type Answer<Name extends keyof Reads> = Awaited<ReturnType<Reads[Name]>>;

/** A request without `partition` covers all partitions. */
export type ArchiveRequest = Omit<ArchiveRequestMessage, 'partition' | 'newestFirst'> &
  Partial<Pick<ArchiveRequestMessage, 'partition' | 'newestFirst'>>;

export type ReadCommandsRequest = Omit<Request<'readCommands'>, 'timeoutMs'>;

export interface KeyPlacesRequest {
  readonly view: string;
  /** A point for each partition. */
  readonly points: readonly ReadPoint[];
  readonly timeoutMs: number;
}

export interface CopiesRequest extends Omit<ReadCommandsRequest, 'commands'> {
  readonly keys: readonly Buffer[];
}

export interface CopiedStates {
  /** The states in the order of the keys; null: there is no entry. */
  readonly states: readonly (CommandState | null)[];
  readonly position: Position;
}

/**
 * Operators' calls to view hosts: snapshots, rebuild progress, a copy of a view. They reject with the TidelineErrors `unknown-view`,
 * `unknown-partition`, `not-ready` and `not-found`.
 */
export type ViewUpkeep = Answers<Omit<typeof snapshotServiceV1, 'marks'>>;

interface KafkaWriteCalls {
  append(
    target: { readonly topic: string; readonly partition: number },
    batch: Buffer,
    timeoutMs: number,
  ): Promise<Omit<Appended, 'term' | 'node'>>;
}

/** The calls about the intake. They are absent where no topic can be bound. */
export type IntakeCalls = Answers<Pick<typeof intakeServiceV1, 'drainIntake' | 'changeIntake'>>;

/** The calls by which a backup reads snapshots and archives. */
export type ViewBackups = Answers<typeof viewBackupServiceV1>;

/**
 * The gateway's port to a materializer, remote or in process: the calls of view-service-v1.ts and projection-service-v1.ts in libs/wire.
 * They reject with the TidelineErrors `unknown-view`, `timeout` (the view did not reach the offset in time) and `not-ready`.
 */
export interface ViewQuery extends Reads, Partial<IntakeCalls> {
  /** Writes to a topic that follows Kafka. It is present on a node with `--kafka-follow` and `--kafka-write`. */
  readonly kafkaWrites?: KafkaWriteCalls | undefined;
  /** The calls of operators; absent where they are not offered. */
  readonly upkeep?: ViewUpkeep;
  readonly backups?: ViewBackups;
  /** Returns a page of one partition. A page with `more` is never empty. */
  page(
    request: PageRequest,
  ): Promise<Omit<ScanPage, 'passed'> & { readonly position: Position; readonly version?: number | undefined }>;
  /** A synchronous `get`, for a view in this process that has applied the offset. If it returns null, the caller uses `get`. */
  getNow?(request: Omit<Request<'get'>, 'timeoutMs'>): Answer<'get'> | null;
  /** A synchronous `readCommands`, under the conditions of `getNow`. If it returns null, the caller uses `readCommands`. */
  readCommandsNow?(request: ReadCommandsRequest): Answer<'readCommands'> | null;
  /**
   * For an external topic, whose partitions are all in this process: waits until each has reached its point. The result then gives the
   * partition with a key's latest record.
   */
  keyPlaces?(request: KeyPlacesRequest): Promise<(key: Buffer) => number>;
  /** Returns entries of any size for a script, under the conditions of `getNow`. On null, the caller reads them with `copy-entry`. */
  copiesNow?(request: CopiesRequest): CopiedStates | null;
  /**
   * Emits a partition's current entries, then `live`, then changes, as fast as chunks are released. It fails with `too-slow` when more
   * changes wait than the host keeps for a reader, and with a `retriable` error when the reader must subscribe again.
   *
   * With `after`, chunks have positions, and the first comes at once. A watch that resumes at a position first gets the removals since
   * then, and without `current` also the writes since then.
   */
  watch(request: {
    readonly view: string;
    readonly partition: number;
    readonly prefix: Buffer;
    /** If false, the watch begins with `live`, without the current entries. Default true. */
    readonly current?: boolean;
    /** Asks for `changes` with these fields of the rows. It needs `partitions`, no prefix and `current: false`. */
    readonly fields?: readonly string[];
    /** The name by which `getMany` flushes a watch with `fields`. */
    readonly streamId?: string | undefined;
    /** A position of the partition, or null for a new reader that wants positions. */
    readonly after?: Offset | null;
    /** The reader's count of partitions. A host with another one refuses with `not-ready`. */
    readonly partitions?: number;
    /** The watch opens when a read at this point would be answered. By default it opens at once. */
    readonly from?: { readonly at: ReadPoint; readonly timeoutMs: number };
  }): Observable<WatchChunk>;
  /** `places` restricts the figures to these partitions. By default they cover all partitions on the host. */
  projections(request?: {
    readonly places: readonly PartitionPlace[];
  }): ReturnType<Answers<typeof projectionServiceV1>['projections']>;
  archive(request: ArchiveRequest): ReturnType<Answers<typeof viewServiceV1>['archive']>;
}
