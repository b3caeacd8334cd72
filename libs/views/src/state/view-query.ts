import type { Offset } from '#kernel';
import type {
  Answers,
  ArchiveRequest as ArchiveRequestMessage,
  PartitionPlace,
  WatchEventMessage,
  Position,
  projectionServiceV1,
  snapshotServiceV1,
  viewServiceV1,
} from '#wire';
import type { Observable } from 'rxjs';
import type { CommandState } from '../types/data-type.js';

export type {
  ApplyResultMessage as ApplyResult,
  ArchiveResponse as ArchivePage,
  ArchivedEntryMessage as ArchivedEntry,
  RemovedEntry,
  EntryMessage as Entry,
  KeyCommand,
  EntryToArchive,
  ParkedEvent,
  PartitionHealth,
  PartitionPlace,
  PartitionProgress,
  Position,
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
  /** Where a reader that has these events goes on, if it asked for positions. */
  readonly position?: Offset;
  /** With the first chunk: what changed since the position that the reader gave is not known here. It is a new reader's watch. */
  readonly isRestart?: boolean;
  /** Call once when done with it: another may follow. */
  release(): void;
}

type Reads = Answers<Omit<typeof viewServiceV1, 'watch' | 'resumableWatch' | 'archive'>> &
  Answers<Omit<typeof projectionServiceV1, 'projections'>>;
type Request<Name extends keyof Reads> = Parameters<Reads[Name]>[0];
type Answer<Name extends keyof Reads> = Awaited<ReturnType<Reads[Name]>>;

export type ScanPage = Omit<Answer<'scan'>, 'position'>;
export type HashScanPage = Omit<Answer<'scanHashes'>, 'position'>;
/** Without `partition` the request is for all of them. */
export type ArchiveRequest = Omit<ArchiveRequestMessage, 'partition' | 'newestFirst'> &
  Partial<Pick<ArchiveRequestMessage, 'partition' | 'newestFirst'>>;

export type ReadCommandsRequest = Omit<Request<'readCommands'>, 'timeoutMs'>;

export interface CopiesRequest extends Omit<ReadCommandsRequest, 'commands'> {
  readonly keys: readonly Buffer[];
}

export interface CopiedStates {
  /** The states in the order of the keys; null: there is no entry. */
  readonly states: readonly (CommandState | null)[];
  readonly position: Position;
}

/**
 * What operators ask of the hosts of views: snapshots, how far a rebuild is, a copy of a view. Rejects with TidelineErrors: `unknown-view`,
 * `unknown-partition`, `not-ready`, `not-found`.
 */
export type ViewUpkeep = Answers<Omit<typeof snapshotServiceV1, 'marks'>>;

/**
 * How the gateway asks a materializer: by the calls of libs/wire (view-service-v1.ts, projection-service-v1.ts), which the materializer implements in
 * process, too. Rejects with TidelineErrors: `unknown-view`, `timeout` (did not reach the offset in time), `not-ready`.
 */
export interface ViewQuery extends Reads {
  /** The calls of operators; absent where they are not offered. */
  readonly upkeep?: ViewUpkeep;
  /** Answers as `get`, where the view is in this process and has applied the offset already; null: ask `get`, which waits, or says what is wrong. */
  getNow?(request: Omit<Request<'get'>, 'timeoutMs'>): Answer<'get'> | null;
  /** Answers as `readCommands`, when `getNow` could answer; null: ask `readCommands`. */
  readCommandsNow?(request: ReadCommandsRequest): Answer<'readCommands'> | null;
  /** Returns entries for commands to be tried on, however large, when `getNow` could answer; null: ask `readCommands` for `copy-entry`. */
  copiesNow?(request: CopiesRequest): CopiedStates | null;
  /**
   * Per partition: entries, live, changes, at the pace at which chunks are released. Ends with `too-slow` when more changes wait than the host
   * keeps for a reader, and with an error that is `retriable` when it is to be begun anew.
   *
   * With `after`, chunks have positions, and the first comes at once. A position that was given goes on there: what was removed since comes first, and
   * without `current` what was written since.
   */
  watch(request: {
    readonly view: string;
    readonly partition: number;
    readonly prefix: Buffer;
    /** False: `live` at once, without the current entries. Default true. */
    readonly current?: boolean;
    /** A position of the partition, or null for a new reader that wants positions. */
    readonly after?: Offset | null;
  }): Observable<WatchChunk>;
  /** `places`: numbers are those of these partitions alone; of all that the host has if it is not said. */
  projections(request?: {
    readonly places: readonly PartitionPlace[];
  }): ReturnType<Answers<typeof projectionServiceV1>['projections']>;
  archive(request: ArchiveRequest): ReturnType<Answers<typeof viewServiceV1>['archive']>;
}
