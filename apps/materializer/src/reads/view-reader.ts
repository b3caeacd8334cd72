import type { Target } from '#command-log';
import {
  TidelineError,
  asLogTime,
  asOffset,
  partitionOf,
  repartitioned,
  repeatWithin,
  type Clock,
  type Offset,
  type Scheduler,
  type TurnBudget,
} from '#kernel';
import { assertPlacement, placementOf } from '#view-reads';
import {
  StreamDefinition,
  isReservedKey,
  unknownIndex,
  type ArchivePage,
  type ArchiveRequest,
  type CopiedStates,
  type CopiesRequest,
  type MapView,
  type ReadPoint,
  type ReadCommandsRequest,
  type ViewQuery,
  type ViewStats,
  type WatchChunk,
  type KeyPlacesRequest,
} from '#views';
import { Observable } from 'rxjs';
import type { ArchiveReader } from '../archive/archive-reader.js';
import { derivedDescriptionOf } from '../derived/derived-reports.js';
import type { HostedViews } from '../partition/hosted-views.js';
import { placeOfKey } from '../partition/key-places.js';
import { REPLACED, type HostedPartition } from '../partition/hosted-partition.js';
import { AnswerPace } from './answer-pace.js';
import { watchPartition } from './partition-watch.js';
import {
  withStall,
  answersAt,
  assertCount,
  copiesAt,
  entryAt,
  foundAt,
  removedEntryAt,
  timeAt,
  type ReadablePartition,
} from './readable.js';
import { WatchBacklog } from './watch-backlog.js';

/** The offsets of a derived view's entries have no order, so a watch that resumes always starts afresh. */
const NO_RECENT_CHANGES = { read: () => () => undefined, since: () => null };

/** Keys sorted for a scan between two clock checks. */
const SCAN_STEP_KEYS = 100;

/** The keys that a read names, in one of the forms that requests have. */
interface Keyed {
  readonly key?: Buffer;
  readonly keys?: readonly Buffer[];
  readonly commands?: readonly { readonly key: Buffer }[];
}

/** Whether the read was routed by a count from before a fence that the view has passed. */
const isMisrouted = (
  hosted: HostedPartition,
  { key, keys, commands, at }: Keyed & { readonly at?: ReadPoint },
): boolean => {
  const { isSplit, partitions } = hosted.view;
  if (!isSplit) return false;
  const isLost = (each: Buffer): boolean => partitionOf(each, partitions) !== hosted.partition;
  if (key !== undefined) return isLost(key);
  return (
    keys?.some(isLost) ??
    commands?.some((command) => isLost(command.key)) ??
    (at?.partitions ?? partitions) < partitions
  );
};

type RequestOf<
  Method extends
    | 'get'
    | 'readCommands'
    | 'scanHashes'
    | 'getOrRemoved'
    | 'getMany'
    | 'scan'
    | 'results'
    | 'outcomes'
    | 'compacted'
    | 'effects'
    | 'nextExpiry'
    | 'lookup'
    | 'range'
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
export class ViewReader implements Omit<ViewQuery, 'untilTtlChanged'> {
  private readonly pace: AnswerPace;
  private readonly watchBacklog: WatchBacklog;

  constructor(
    readonly hosted: HostedViews,
    private readonly reading: ViewReaderOptions,
  ) {
    this.pace = new AnswerPace(reading.scheduler);
    this.watchBacklog = new WatchBacklog(reading.clock);
  }

  /** Calls `read` when a partition of any kind of view has reached the read point. */
  private readAt<T>(request: Omit<RequestOf<'get'>, 'key'>, read: (hosted: ReadablePartition) => T): Promise<T> {
    const derived = this.hosted.derived.byName.get(request.view);
    if (derived === undefined) return this.readWhenApplied(request, request.at.offset, read);
    return this.hosted.streams.upstream.after(derived, request, (timeoutMs) =>
      derived.read({ ...request, timeoutMs }, (projection) => {
        const { map: view, offset, logTime } = projection;
        return read({ view, projection, position: { offset, logTime } });
      }),
    );
  }

  /** Calls `read` when the partition has applied `offset`, synchronously if it has already. */
  private readWhenApplied<T>(
    request: Keyed & {
      readonly view: string;
      readonly partition: number;
      readonly timeoutMs: number;
      readonly at?: ReadPoint;
    },
    offset: Offset,
    read: (hosted: HostedPartition) => T,
  ): Promise<T> {
    const { hosted: views } = this;
    const { clock, scheduler } = this.reading;
    return new Promise((resolve, reject) => {
      let untilMs: number | null = null;
      const attempt = (): void => {
        if (request.at?.placement !== undefined)
          assertPlacement(request.view, request.at, placementOf(views.named(request.view).topicId, false));
        const pollMs = views.beginningPollMs(request.view, request.partition);
        if (pollMs !== null && clock.monotonicMs() < (untilMs ??= clock.monotonicMs() + request.timeoutMs))
          return void scheduler.after(pollMs, attemptOrReject);
        const hosted = views.partition(request.view, request.partition);
        const { haltedError } = hosted;
        if (isMisrouted(hosted, request)) return reject(repartitioned(hosted.view.partitions));
        // Until a parent has passed its fence, it still has the keys of its children.
        const isBeforeFence = hosted.shared === null && (request.at?.partitions ?? 0) > hosted.view.partitions;
        const awaited = isBeforeFence ? asOffset(Math.max(offset, hosted.view.offset + 1)) : offset;
        // Only a barrier has a time, and its offset is the end of the log.
        if (request.at && request.at.time !== null) hosted.logEnd ??= offset;
        if (
          offset === 0 &&
          hosted.projection !== null &&
          haltedError === null &&
          views.isFirstBuild(request.view, hosted)
        )
          reject(new TidelineError('not-ready', `view ${request.view} is being built from the log`));
        else if (this.pace.isSpent) this.pace.later(attemptOrReject);
        else if (hosted.view.offset >= awaited) resolve(this.pace.built(read(hosted)));
        else if (haltedError !== null) reject(haltedError);
        else {
          const now = clock.monotonicMs();
          untilMs ??= now + request.timeoutMs;
          hosted.waiters.add(awaited, untilMs - now, (error) => {
            if (error !== null && error !== REPLACED) reject(withStall(error, hosted));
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
    return this.readAt(request, (hosted) => entryAt(hosted, request));
  }

  async getOrRemoved(request: RequestOf<'getOrRemoved'>): ReturnType<ViewQuery['getOrRemoved']> {
    if (this.hosted.derived.byName.has(request.view)) return { ...(await this.get(request)), removed: null };
    const { source, isArchiveComplete, ...read } = await this.readWhenApplied(request, request.at.offset, (hosted) => {
      const { entry, position } = entryAt(hosted, request);
      const removed = entry === null ? removedEntryAt(hosted, request) : null;
      return { source: hosted.source, isArchiveComplete: hosted.isArchiveComplete, entry, removed, position };
    });
    if (read.entry !== null || read.removed !== null) return read;
    // Memory is read before the archive, because an entry that leaves memory in between is archived by then.
    return { ...read, removed: await this.reading.archive.latest(source, request.key, isArchiveComplete) };
  }

  async keyPlaces({ view, points, timeoutMs }: KeyPlacesRequest): Promise<(key: Buffer) => number> {
    const partitions = await Promise.all(
      points.map((at, partition) =>
        this.readWhenApplied({ view, partition, at, timeoutMs }, at.offset, (hosted) => hosted),
      ),
    );
    return (key) => placeOfKey(partitions, key);
  }

  getMany(request: RequestOf<'getMany'>): ReturnType<ViewQuery['getMany']> {
    const { view, partition, versionMin } = request;
    const outdated = versionMin === undefined ? null : this.hosted.outdatedFor(view, partition, versionMin);
    return outdated === null ? this.readAt(request, (hosted) => foundAt(hosted, request)) : Promise.reject(outdated);
  }

  getNow(request: Omit<RequestOf<'get'>, 'timeoutMs'>): ReturnType<NonNullable<ViewQuery['getNow']>> {
    const hosted = this.readyFor(request);
    return hosted === null || this.pace.isSpent ? null : this.pace.built(entryAt(hosted, request));
  }

  /** Returns the partition if it can answer synchronously. Returns null for projections, and for partitions that lag or are being built. */
  private readyFor(request: Keyed & Omit<RequestOf<'get'>, 'timeoutMs' | 'key'>): HostedPartition | null {
    const { view, partition, at } = request;
    const found = this.hosted.get(view);
    const hosted = found !== undefined && this.hosted.isLoaded(found) ? (found.partitions[partition] ?? null) : null;
    return hosted === null ||
      hosted.projection !== null ||
      hosted.view.offset < at.offset ||
      isMisrouted(hosted, request)
      ? null
      : hosted;
  }

  readCommands(request: RequestOf<'readCommands'>): ReturnType<ViewQuery['readCommands']> {
    return this.readAt(request, (hosted) => answersAt(hosted, request));
  }

  readCommandsNow(request: ReadCommandsRequest): ReturnType<NonNullable<ViewQuery['readCommandsNow']>> {
    const hosted = this.readyFor(request);
    return hosted === null || this.pace.isSpent ? null : this.pace.built(answersAt(hosted, request));
  }

  copiesNow(request: CopiesRequest): CopiedStates | null {
    const hosted = this.readyFor(request);
    return hosted && copiesAt(hosted, request);
  }

  async scan(request: RequestOf<'scan'>): ReturnType<ViewQuery['scan']> {
    // The read below reports why a partition cannot be prepared, after it has checked that the request belongs here.
    await this.prepareScan(request).catch(() => undefined);
    return this.readAt(request, (hosted) => {
      const { view, projection, position } = hosted;
      const { entries, more } = (projection ?? view).scan({ ...request, time: timeAt(view, request.at) });
      return { entries, more, position };
    });
  }

  scanHashes(request: RequestOf<'scanHashes'>): ReturnType<ViewQuery['scanHashes']> {
    return this.readAt(request, ({ view, projection, position }) => {
      const { keys, next } = view.scanHashes({ ...request, time: timeAt(view, request.at) });
      return { keys: projection === null ? keys : keys.filter(({ key }) => !isReservedKey(key)), next, position };
    });
  }

  /** Sorts a view's keys in slices before its first scan, which takes seconds for a large view. */
  private async prepareScan({ view: name, partition }: RequestOf<'scan'>): Promise<void> {
    const prepare = (): boolean => {
      const derived = this.hosted.derived.byName.get(name)?.viewOf(partition);
      const rows = derived?.dataflow.result.partitions.get(partition) ?? this.hosted.partition(name, partition).content;
      return rows.prepareScan(SCAN_STEP_KEYS);
    };
    if (prepare()) return;
    while (repeatWithin(await this.reading.share.next(), () => !prepare()));
  }

  results(request: RequestOf<'results'>): ReturnType<ViewQuery['results']> {
    return this.readWhenApplied(request, request.lastOffset, ({ view, position }) => ({
      results: view.results(request),
      position,
    }));
  }

  async outcomes(request: RequestOf<'outcomes'>): ReturnType<ViewQuery['outcomes']> {
    const { view: topic, partition, topicId: id, to, timeoutMs } = request;
    const { outcomes, offset, logTime } = await this.mapAt({ topic, partition, id }, to, timeoutMs);
    return { ...outcomes.of(request), position: { offset, logTime } };
  }

  async compacted(request: RequestOf<'compacted'>): ReturnType<ViewQuery['compacted']> {
    const { view: topic, partition, topicId: id, below, timeoutMs } = request;
    const view = await this.mapAt({ topic, partition, id }, asOffset(below - 1), timeoutMs);
    if (view.isSplit && (request.partitions ?? Infinity) < view.partitions) throw repartitioned(view.partitions);
    if (!view.compacted.isReadable) {
      const why = this.hosted.get(topic)?.partitions[partition]?.conversionWait ?? 'is being rebuilt for compaction';
      throw new TidelineError('not-ready', `view ${topic}, partition ${partition} ${why}`);
    }
    const isPrepared = (): boolean => view.compacted.prepare(request, this.reading.clock.monotonicMs());
    // Another reader may begin a new order between two turns, so the page is made in the turn of the last step.
    while (!isPrepared()) repeatWithin(await this.reading.share.next(), () => !isPrepared());
    return { ...view.compacted.page(request), position: { offset: view.offset, logTime: view.logTime } };
  }

  async effects(request: RequestOf<'effects'>): ReturnType<ViewQuery['effects']> {
    const { view: topic, partition, topicId: id, commands, bytesMax, timeoutMs } = request;
    const last = commands.at(-1)?.offset ?? asOffset(0);
    const { compacted, offset, logTime, isSplit, partitions } = await this.mapAt(
      { topic, partition, id },
      last,
      timeoutMs,
    );
    if (isSplit && (request.partitions ?? partitions) < partitions) throw repartitioned(partitions);
    const effects = compacted.effects(commands, bytesMax, this.reading.clock.monotonicMs());
    return { effects, position: { offset, logTime } };
  }

  async nextExpiry(request: RequestOf<'nextExpiry'>): ReturnType<ViewQuery['nextExpiry']> {
    const { view: topic, partition, topicId, offset, timeoutMs } = request;
    const { hosted } = this;
    // A stream may be paused for long, and asks for the time of its timers itself.
    const views = [...hosted.values()].filter(
      (view) =>
        view.topicId === topicId &&
        !hosted.projected.isBuilding(view) &&
        !(view.definition instanceof StreamDefinition),
    );
    if (views.length === 0) throw new TidelineError('not-ready', `this host serves no view of topic ${topic}`);
    const answers = await Promise.all(
      views.map(({ name }) =>
        this.readWhenApplied({ view: name, partition, timeoutMs }, offset, ({ view, position }) => ({
          due: view.nextExpiry() ?? Infinity,
          position,
        })),
      ),
    );
    const due = Math.min(...answers.map((answer) => answer.due));
    const { position } = answers.reduce((last, each) => (each.position.offset > last.position.offset ? each : last));
    return { nextExpiry: due === Infinity ? null : asLogTime(due), position };
  }

  /** Resolves with the map view of a topic's partition once it has applied the offset. */
  async mapAt({ topic, partition, id }: Target, offset: Offset, timeoutMs: number): Promise<MapView> {
    // The view is wrapped, since whatever a read returns is measured as an answer.
    const { map } = await this.readWhenApplied({ view: topic, partition, timeoutMs }, offset, ({ view, source }) => {
      if (source.topicId === id) return { map: view };
      throw new TidelineError('not-ready', `this host has the view of another topic named ${topic}`);
    });
    return map;
  }

  lookup(request: RequestOf<'lookup'>): ReturnType<ViewQuery['lookup']> {
    const { at, index } = request;
    return this.readAt(request, ({ view, projection, position }) => {
      if (projection === null) throw unknownIndex([], index);
      const { entries, more } = projection.lookup({ ...request, time: timeAt(view, at) });
      return { entries, more, position };
    });
  }

  range(request: RequestOf<'range'>): ReturnType<ViewQuery['range']> {
    const { at, index } = request;
    return this.readAt(request, ({ view, projection, position }) => {
      if (projection === null) throw unknownIndex([], index);
      return { ...projection.range({ ...request, time: timeAt(view, at) }), position };
    });
  }

  parked(request: RequestOf<'parked'>): ReturnType<ViewQuery['parked']> {
    const derived = this.hosted.derived.byName.get(request.view);
    if (derived !== undefined) {
      return derived.read({ ...request, ignoresHalt: true }, ({ offset, logTime }, { dataflow }) => ({
        ...dataflow.deadRows.page(request),
        position: { offset, logTime },
      }));
    }
    return this.readWhenApplied(request, request.at.offset, ({ projection, position }) => {
      const page = projection?.parkedEvents(request) ?? { events: [], more: false };
      return { ...page, position };
    });
  }

  projections(request?: Parameters<ViewQuery['projections']>[0]): ReturnType<ViewQuery['projections']> {
    const { projected, derived } = this.hosted;
    const ofDerived = [...derived.byName.values()].map((view) => derivedDescriptionOf(view, request?.places));
    return Promise.resolve([...projected.descriptions(request?.places), ...ofDerived]);
  }

  watch({ view: name, partition, prefix, current, after, partitions }: RequestOf<'watch'>): Observable<WatchChunk> {
    return new Observable((subscriber) => {
      const { content, watches, recentChanges: recent } = this.watched(name, partition, partitions);
      const opened = (end: (why: TidelineError) => void): (() => void) => {
        watches.add(end);
        return () => watches.delete(end);
      };
      const { scheduler } = this.reading;
      const resume = after === undefined ? undefined : { recent, after };
      const backlog = this.watchBacklog.open(watches);
      subscriber.add(backlog.close);
      const options = { partition, prefix, current, scheduler, opened, resume, backlog };
      return watchPartition(content, options).subscribe(subscriber);
    });
  }

  /** @throws TidelineError `not-ready` | `view-halted` and the errors of `HostedViews.partition` */
  private watched(name: string, partition: number, stated: number | undefined) {
    const versions = this.hosted.derived.byName.get(name);
    if (versions === undefined) {
      const hosted = this.hosted.partition(name, partition);
      if (hosted.shared === null) assertCount(name, stated, hosted.view.partitions);
      return hosted;
    }
    assertCount(name, stated, versions.partitions);
    const derived = versions.viewOf(partition);
    const { dataflow, watches, haltedError } = derived;
    if (haltedError !== null) throw haltedError;
    if (!derived.isLive) throw new TidelineError('not-ready', `view ${name} is being built`);
    return { content: dataflow.result.partitions.get(partition)!, watches, recentChanges: NO_RECENT_CHANGES };
  }

  stats(): Promise<readonly ViewStats[]> {
    return Promise.resolve(this.hosted.stats());
  }

  async archive(request: ArchiveRequest): Promise<ArchivePage> {
    if (this.hosted.derived.byName.has(request.view)) return { entries: [], cursor: null };
    const { name, topicId, partitions } = this.hosted.named(request.view);
    const { partition = null } = request;
    const asked = partition === null ? [...partitions.keys()] : [partition];
    const isComplete = asked.every((each) => this.hosted.partition(name, each).isArchiveComplete);
    return this.reading.archive.page({ view: name, topicId }, request, isComplete);
  }
}
