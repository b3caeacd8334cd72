import {
  TidelineError,
  repeatWithin,
  type Clock,
  type TurnBudget,
  type MsLeft,
  type Offset,
  type Scheduler,
} from '#kernel';
import {
  unknownIndex,
  type ArchivePage,
  type ArchiveRequest,
  type CopiedStates,
  type CopiesRequest,
  type ReadPoint,
  type ReadCommandsRequest,
  type ViewQuery,
  type ViewStats,
  type WatchChunk,
} from '#views';
import { Observable } from 'rxjs';
import type { ArchiveReader } from '../archive/archive-reader.js';
import type { HostedViews } from '../hosted-views.js';
import { REPLACED, type HostedPartition } from '../partition/hosted-partition.js';
import { watchPartition } from './partition-watch.js';
import { answersAt, copiesAt, removedEntryAt, entryAt, foundAt, noDataTypes } from './readable.js';

/** Keys sorted for a scan between two clock checks. */
const SCAN_STEP_KEYS = 100;

type RequestOf<
  Method extends
    | 'get'
    | 'readCommands'
    | 'scanHashes'
    | 'getOrRemoved'
    | 'getMany'
    | 'scan'
    | 'results'
    | 'lookup'
    | 'parked'
    | 'watch',
> = Parameters<ViewQuery[Method]>[0];

export interface ViewReaderOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** The share of the event loop that reads may take. */
  readonly share: TurnBudget;
  readonly archive: ArchiveReader;
}

/** Answers from the views of a host, as soon as they have applied what the reader must see. */
export class ViewReader implements ViewQuery {
  constructor(
    readonly hosted: HostedViews,
    private readonly reading: ViewReaderOptions,
  ) {}

  /** Calls `read` when the partition has applied `offset`, synchronously if it has already. */
  private readWhenApplied<T>(
    request: {
      readonly view: string;
      readonly partition: number;
      readonly timeoutMs: number;
      readonly at?: ReadPoint;
    },
    offset: Offset,
    read: (hosted: HostedPartition) => T,
  ): Promise<T> {
    const { hosted: views } = this;
    const { clock } = this.reading;
    return new Promise((resolve, reject) => {
      let untilMs: number | null = null;
      const attempt = (): void => {
        const hosted = views.partition(request.view, request.partition);
        const { haltedError } = hosted;
        // Only a barrier has a time, and its offset is the end of the log.
        if (request.at && request.at.time !== null) hosted.logEnd ??= offset;
        if (
          offset === 0 &&
          hosted.projection !== null &&
          haltedError === null &&
          views.isFirstBuild(request.view, hosted)
        )
          reject(new TidelineError('not-ready', `view ${request.view} is being built from the log`));
        else if (hosted.view.offset >= offset) resolve(read(hosted));
        else if (haltedError !== null) reject(haltedError);
        else {
          const now = clock.monotonicMs();
          untilMs ??= now + request.timeoutMs;
          hosted.waiters.add(offset, untilMs - now, (error) => {
            if (error !== null && error !== REPLACED) reject(error);
            else attemptOrReject();
          });
        }
      };
      const attemptOrReject = (): void => {
        try {
          attempt();
        } catch (error) {
          reject(error as Error);
        }
      };
      attemptOrReject();
    });
  }

  get(request: RequestOf<'get'>): ReturnType<ViewQuery['get']> {
    return this.readWhenApplied(request, request.at.offset, (hosted) => entryAt(hosted, request));
  }

  async getOrRemoved(request: RequestOf<'getOrRemoved'>): ReturnType<ViewQuery['getOrRemoved']> {
    const { source, isArchiveComplete, ...read } = await this.readWhenApplied(request, request.at.offset, (hosted) => {
      const { entry, position } = entryAt(hosted, request);
      const removed = entry === null ? removedEntryAt(hosted, request) : null;
      return { source: hosted.source, isArchiveComplete: hosted.isArchiveComplete, entry, removed, position };
    });
    if (read.entry !== null || read.removed !== null) return read;
    // Memory is read before the archive, because an entry that leaves memory in between is archived by then.
    return { ...read, removed: await this.reading.archive.latest(source, request.key, isArchiveComplete) };
  }

  getMany(request: RequestOf<'getMany'>): ReturnType<ViewQuery['getMany']> {
    return this.readWhenApplied(request, request.at.offset, (hosted) => foundAt(hosted, request));
  }

  getNow(request: Omit<RequestOf<'get'>, 'timeoutMs'>): ReturnType<NonNullable<ViewQuery['getNow']>> {
    const hosted = this.readyFor(request);
    return hosted === null ? null : entryAt(hosted, request);
  }

  /** Returns the partition if it can answer synchronously. Returns null for projections, and for partitions that lag or are being built. */
  private readyFor({ view, partition, at }: Omit<RequestOf<'get'>, 'timeoutMs' | 'key'>): HostedPartition | null {
    const hosted = this.hosted.get(view)?.partitions[partition] ?? null;
    return hosted === null || hosted.projection !== null || hosted.view.offset < at.offset ? null : hosted;
  }

  readCommands(request: RequestOf<'readCommands'>): ReturnType<ViewQuery['readCommands']> {
    return this.readWhenApplied(request, request.at.offset, (hosted) => answersAt(hosted, request));
  }

  readCommandsNow(request: ReadCommandsRequest): ReturnType<NonNullable<ViewQuery['readCommandsNow']>> {
    const hosted = this.readyFor(request);
    return hosted === null ? null : answersAt(hosted, request);
  }

  copiesNow(request: CopiesRequest): CopiedStates | null {
    const hosted = this.readyFor(request);
    return hosted && copiesAt(hosted, request);
  }

  async scan(request: RequestOf<'scan'>): ReturnType<ViewQuery['scan']> {
    await this.prepareScan(request);
    return this.readWhenApplied(request, request.at.offset, (hosted) => {
      const { view, projection, position } = hosted;
      const { entries, more } = (projection ?? view).scan({ ...request, time: request.at.time ?? view.logTime });
      return { entries, more, position };
    });
  }

  scanHashes(request: RequestOf<'scanHashes'>): ReturnType<ViewQuery['scanHashes']> {
    return this.readWhenApplied(request, request.at.offset, ({ view, projection, position }) => {
      if (projection !== null) throw noDataTypes(request.view);
      return { ...view.scanHashes({ ...request, time: request.at.time ?? view.logTime }), position };
    });
  }

  /** Sorts a view's keys in slices before its first scan, which takes seconds for a large view. */
  private async prepareScan({ view: name, partition }: RequestOf<'scan'>): Promise<void> {
    const prepare = (): boolean => {
      const { view, projection } = this.hosted.partition(name, partition);
      return (projection ?? view).prepareScan(SCAN_STEP_KEYS);
    };
    if (prepare()) return;
    while (await this.inTurnBudget((left) => repeatWithin(left, () => !prepare())));
  }

  /** Runs the step in a turn that has time for it, and returns its result. */
  private inTurnBudget<T>(step: (left: MsLeft) => T): Promise<T> {
    return new Promise((resolve, reject) => {
      this.reading.share.run((left) => {
        try {
          resolve(step(left));
        } catch (error) {
          reject(error as Error);
        }
      });
    });
  }

  results(request: RequestOf<'results'>): ReturnType<ViewQuery['results']> {
    return this.readWhenApplied(request, request.lastOffset, ({ view, position }) => ({
      results: view.results(request),
      position,
    }));
  }

  lookup(request: RequestOf<'lookup'>): ReturnType<ViewQuery['lookup']> {
    const { at, index } = request;
    return this.readWhenApplied(request, at.offset, ({ view, projection, position }) => {
      if (projection === null) throw unknownIndex([], index);
      const { entries, more } = projection.lookup({ ...request, time: at.time ?? view.logTime });
      return { entries, more, position };
    });
  }

  parked(request: RequestOf<'parked'>): ReturnType<ViewQuery['parked']> {
    return this.readWhenApplied(request, request.at.offset, ({ projection, position }) => {
      const page = projection?.parkedEvents(request) ?? { events: [], more: false };
      return { ...page, position };
    });
  }

  projections(request?: Parameters<ViewQuery['projections']>[0]): ReturnType<ViewQuery['projections']> {
    return Promise.resolve(this.hosted.projected.descriptions(request?.places));
  }

  watch({ view: name, partition, prefix, current, after }: RequestOf<'watch'>): Observable<WatchChunk> {
    return new Observable((subscriber) => {
      const { view, projection, watches, recentChanges: recent } = this.hosted.partition(name, partition);
      const opened = (end: (why: TidelineError) => void): (() => void) => {
        watches.add(end);
        return () => watches.delete(end);
      };
      const { scheduler } = this.reading;
      const resume = after === undefined ? undefined : { recent, after };
      const options = { partition, prefix, current, scheduler, opened, resume };
      return watchPartition(projection ?? view, options).subscribe(subscriber);
    });
  }

  stats(): Promise<readonly ViewStats[]> {
    return Promise.resolve(this.hosted.stats());
  }

  async archive(request: ArchiveRequest): Promise<ArchivePage> {
    const { name, topicId, partitions } = this.hosted.named(request.view);
    const { partition = null } = request;
    const asked = partition === null ? [...partitions.keys()] : [partition];
    const isComplete = asked.every((each) => this.hosted.partition(name, each).isArchiveComplete);
    return this.reading.archive.page({ view: name, topicId }, request, isComplete);
  }
}
