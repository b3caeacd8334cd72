import {
  TidelineError,
  asOffset,
  pause,
  repeatWithin,
  toTidelineError,
  shownViewOf,
  type Offset,
  type Scheduler,
  type ClusterProblem,
} from '#kernel';
import { ViewState, type MapViewOptions } from '#maps';
import type { SnapshotSource } from '#snapshots';
import {
  IndexedTable,
  isLasting,
  isRejection,
  projectionOf,
  type Projection,
  type PartitionHealth,
  type ProjectionDefinition,
} from '#views';
import type { ExternalTopic } from '#command-log';
import { Subject } from 'rxjs';
import type { ArchiveCopy } from '../../archive/archive-copy.js';
import { codeChangeText } from '../../host-events.js';
import type { Tally } from '../../memory/accounts.js';
import { buildIndexesOf, declareIndexes } from './index-building.js';
import { Build } from './build.js';
import { REPLACED, HostedPartition, type PartitionHalt, type PartitionHost } from '../hosted-partition.js';
import type { SnapshotStore } from '../../snapshots/snapshot-store.js';
import type { HostedView } from '../hosted-view.js';
import { StartSources, type Start, type StartRequest, type Wanted } from './start-sources.js';
import { restoreIndexes } from './stored-indexes.js';

/** Delay after a start has failed for lack of a source. A host with a snapshot may appear meanwhile. */
const RETRY_MS = 2_000;
const END_RETRY_MS = 200;

export interface PartitionedView {
  /** Null: a topic's map view. */
  readonly definition: ProjectionDefinition | null;
  readonly topic: string;
  readonly topicId: string;
  /** Null for a topic of this cluster. */
  readonly external: ExternalTopic | null;
  /** The served partitions. An element is null while that partition is being built, or is on other nodes. */
  readonly partitions: (HostedPartition | null)[];
  readonly settings: MapViewOptions;
  /** The shares that parents have made at their fences, until their children take them. */
  readonly shares: Map<number, ViewState>;
}

export interface PartitionStartOptions {
  readonly host: PartitionHost;
  readonly hosted: HostedView;
  readonly source: SnapshotSource;
  readonly sources: StartSources;
  /** Null: every start reads the log from its beginning. */
  readonly store: SnapshotStore | null;
  /** Null if the view has no archive, or the host keeps no snapshots. */
  readonly copy: ArchiveCopy | null;
}

export interface Rebuild {
  readonly wanted?: Wanted;
  /** A view that is known to be wrong. It stops serving at once, and its snapshots after `goodThrough` are not used again. */
  readonly fault?: { readonly partition: HostedPartition; readonly reason: string; readonly goodThrough?: Offset };
}

/**
 * Builds and rebuilds the view of a partition. A usable view keeps serving until the new one has applied as much. Only one build runs at a
 * time; a new one cancels it. The reasons for a rebuild are elsewhere: see the README of this app.
 */
export class PartitionStart {
  private build: Build | null = null;
  private problem: TidelineError | null = null;
  private closed = false;
  /** True while the partition is moving to this host. Other hosts answer meanwhile, so its lag does not affect readiness. */
  isMovingHere = false;
  /** Set until the next build begins. */
  halt: PartitionHalt | null = null;
  /** Emits each view that is about to apply its first batch. */
  readonly opened = new Subject<HostedPartition>();
  /** Emits when a build has ended or was given up, for those who must not cancel another one. */
  readonly settled = new Subject<void>();

  constructor(private readonly options: PartitionStartOptions) {}

  get source(): SnapshotSource {
    return this.options.source;
  }

  get sources(): StartSources {
    return this.options.sources;
  }

  get copy(): ArchiveCopy | null {
    return this.options.copy;
  }

  private get scheduler(): Scheduler {
    return this.options.host.scheduler;
  }

  get served(): HostedPartition | null {
    return this.options.hosted.partitions[this.source.partition];
  }

  private set served(partition: HostedPartition | null) {
    this.options.hosted.partitions[this.source.partition] = partition;
  }

  /** The served view and the one that is being built, as far as they apply the log. */
  get partitions(): HostedPartition[] {
    return [...new Set([this.served, this.build?.partition ?? null])].filter((each) => each !== null);
  }

  /** Builds the view, for the first time or again, and retries until that succeeds. Never rejects. */
  async rebuild({ wanted = {}, fault }: Rebuild = {}): Promise<void> {
    if (this.closed) return;
    if (fault !== undefined) {
      const { partition, reason, goodThrough } = fault;
      if (partition === this.served) this.served = null;
      partition.close(new TidelineError('not-ready', `${this.sources.name}: ${reason}`));
      this.abandon();
      if (goodThrough !== undefined)
        await this.options.store?.rejectAfter(this.source, goodThrough, reason).catch((error) => this.report(error));
    }
    await this.open(wanted);
  }

  private async open(wanted: Wanted): Promise<void> {
    const { sources, store, hosted, host } = this.options;
    const build = this.begin();
    try {
      const { inheritance, version } = sources;
      const needsRecord = version !== null && (version.beginsAtRecord || version.isRecordKnown);
      if (
        store === null &&
        hosted.external === null &&
        wanted.after === undefined &&
        inheritance === null &&
        !needsRecord
      )
        return this.feed(build, sources.empty(), null);
      const usesOf = host.cache?.usesOf.bind(host.cache, this.source);
      await this.prepare(build, await sources.best({ ...wanted, usesOf }, build));
    } catch (error) {
      if (build.cancelled) return;
      const problem = toTidelineError(error);
      if (this.problem?.message !== problem.message && !isRejection(problem)) this.report(error);
      this.problem = problem;
      this.scheduler.after(RETRY_MS, () => {
        if (!build.cancelled) void this.open(wanted);
      });
    }
  }

  /**
   * Builds a view from the start that `find` gives, while the present one serves. It resolves with that start once the view is being built
   * from it, and with null if there is none. @throws (rejects) TidelineError `not-ready` if another build has cancelled this one
   */
  async replace(find: (request: StartRequest) => Promise<Start | null>): Promise<Start | null> {
    const build = this.begin();
    const giveUp = (error: unknown): null => {
      if (build.cancelled) return null;
      this.abandon();
      this.report(error);
      return null;
    };
    const start = await find(build).catch((error: unknown) => {
      giveUp(error);
      throw error;
    });
    if (build.cancelled) throw new TidelineError('not-ready', `${this.sources.name} is being restored from elsewhere`);
    if (start === null) this.abandon();
    else this.prepare(build, start).catch(giveUp);
    return start;
  }

  get isBuilding(): boolean {
    return this.build !== null;
  }

  /** Names the open transaction because of which no view is served; null if there is none. */
  get heldBy(): TidelineError | null {
    return this.served === null ? (this.build?.heldBy ?? null) : null;
  }

  /** The start of the view that is being built, once it has been found. */
  get buildStart(): Start | null {
    return this.build?.start ?? null;
  }

  /** Whether the view is open, and no other is being built to replace it. */
  isNewest(partition: HostedPartition): boolean {
    return !partition.isClosed && (this.build === null || this.build.partition === partition);
  }

  /** Drops the view and its build. The log and the snapshots stay, so a later build loses nothing. */
  haltWith(halt: PartitionHalt): void {
    const { served } = this;
    const built = this.build?.partition;
    this.halt = halt;
    this.served = this.problem = null;
    if (built !== served) built?.close(halt.error);
    served?.close(halt.error);
    this.abandon();
  }

  private begin(): Build {
    this.abandon();
    this.halt = null;
    this.build = new Build(this.options.host.clock);
    this.build.cancelled = this.closed;
    return this.build;
  }

  private abandon(): void {
    const { build } = this;
    if (build === null) return;
    build.cancelled = true;
    this.build = null;
    if (build.partition !== this.served) build.partition?.close(REPLACED);
    // A build that begins in this turn comes first.
    this.scheduler.defer(() => this.closed || this.settled.next());
  }

  /** Starts the archive copy, reads the stored indexes, and builds those of a projection's functions, before the view applies records. */
  private async prepare(build: Build, start: Start): Promise<void> {
    const { host, copy, source, hosted } = this.options;
    const { view, archive } = start;
    if (build.cancelled) return;
    if (copy !== null && archive !== undefined) {
      await copy.resume(archive, { offset: view.offset, logTime: view.logTime });
      if (build.cancelled) return;
    }
    build.start = start;
    const projection = hosted.definition && projectionOf(hosted.definition, view, source.partition);
    const content = projection?.table ?? new IndexedTable(view);
    if (projection === null) declareIndexes(content, host.declared?.byName.get(hosted.topic));
    const goesOn = (): boolean => ++build.steps > 0 && !build.cancelled;
    const indexed = { source, content, definition: hosted.definition };
    if (content.allIndexes.length > 0)
      await restoreIndexes(indexed, { isOwnSnapshot: start.isFetched === false, goesOn }, host);
    const steps = projection?.buildIndexes();
    const step = (): boolean => !build.cancelled && steps?.next().done === false;
    for (let isLeft = step(); isLeft; build.steps++) {
      isLeft = repeatWithin(await host.share.next(), step);
      // A halt cancels the build.
      host.memory.check();
    }
    if (!build.cancelled) this.feed(build, start, projection, content);
  }

  private feed(
    build: Build,
    { view, name, isShare, isFetched, isNew }: Start,
    prepared: Projection | null,
    content?: IndexedTable,
  ): void {
    const { host, hosted, source, copy } = this.options;
    const projection = prepared ?? (hosted.definition && projectionOf(hosted.definition, view, source.partition));
    const target = { topic: hosted.topic, id: hosted.topicId, partition: source.partition };
    const partition = new HostedPartition(host, target, source, view, projection, copy, hosted.external, content);
    this.problem = null;
    if (isShare || isFetched || isNew) partition.snapshotOffset = asOffset(0);
    if (isNew) partition.startOffset = asOffset(0);
    build.feeding(name, partition);
    buildIndexesOf(partition, host);
    partition.applied.subscribe(() => this.applied(partition));
    partition.broken.subscribe((halt) => this.haltWith(halt));
    host.cache?.follow(partition);
    this.opened.next(partition);
    partition.open();
    if (build.cancelled) return;
    if (hosted.external !== null) void this.askEnd(build, partition);
    else this.serveIfReady(build);
  }

  /** Polls for the end of an external topic's log. Even stale reads are not served until the view has reached it. */
  private async askEnd(build: Build, { target }: HostedPartition): Promise<void> {
    const { log } = this.options.host;
    // The view may catch up by its tail first. Its build is then over, and nothing would ever cancel it.
    while (this.build === build && !build.isEndKnown) {
      const end = await log.barrier(target).catch(() => null);
      if (end !== null) build.logEnds(end.offset);
      else await pause(this.scheduler, END_RETRY_MS);
    }
    if (this.build === build) this.serveIfReady(build);
  }

  /** Handles a view's progress, or a new commit offset. */
  private applied(partition: HostedPartition): void {
    const { build } = this;
    if (build !== null && (build.partition === partition || partition === this.served)) this.serveIfReady(build);
  }

  private serveIfReady(build: Build): void {
    const { served } = this;
    const { partition } = build;
    if (partition === null) return;
    if (partition !== served) {
      if (served === null && this.options.hosted.external !== null && !build.hasCaughtUp) return;
      if (served !== null && partition.view.offset < served.view.offset) {
        // At the memory limit both views have stopped, and only the served one's memory lets the new one go on.
        if (partition.memoryError === null) return;
        this.served = null;
        return served.close(partition.memoryError);
      }
      this.served = partition;
      if (served !== null) {
        served.close(REPLACED);
        // This host's older snapshots may contain the fault, so a new one is due.
        partition.snapshotOffset = asOffset(0);
      }
      this.options.host.served.next(partition);
    }
    if (!build.hasCaughtUp) return;
    this.build = null;
    this.settled.next();
  }

  private report(error: unknown): void {
    const { view, partition } = this.source;
    this.options.host.events.next({ type: 'snapshot-failed', view, partition, error: toTidelineError(error) });
  }

  /** Whether the view is not served, because the last attempt found neither its log nor a snapshot. */
  get lacksSource(): boolean {
    return this.served === null && this.problem !== null && isLasting(this.problem);
  }

  /** Why the projection's version cannot begin in this partition as its code says; null if it can, or has begun. */
  get rejection(): string | null {
    return this.lacksSource && isRejection(this.problem!) ? this.problem!.message : null;
  }

  /** The reason why the view is not served, does not follow its log or may be wrong, with a code for the cluster's status. */
  get fault(): ClusterProblem | null {
    const { served, problem, sources, halt } = this;
    // A projection reports its halts with its versions.
    if (halt !== null && this.options.hosted.definition === null)
      return { code: 'view-halted', detail: halt.error.message };
    if (served === null && problem !== null) {
      const { message } = problem;
      return {
        code: 'view-unbuildable',
        detail: message.startsWith('view ') ? message : `${sources.name}: ${message}`,
      };
    }
    const stall =
      (this.build?.partition ?? served)?.memoryError?.message ?? served?.lastingStall ?? served?.conversionWait ?? null;
    if (stall !== null) return { code: 'view-stalled', detail: `${sources.name}: ${stall}` };
    const ofQueries = served?.content.fields?.haltReason ?? served?.content.readRow.failure ?? null;
    if (ofQueries !== null) return { code: 'view-stalled', detail: `${sources.name} refuses queries: ${ofQueries}` };
    const change = served?.codeChange;
    return change?.isReported ? { code: 'view-code-changed', detail: codeChangeText(this.source, change) } : null;
  }

  /** The problems of the snapshots and of the archive, which leave the view's answers as they are. */
  get storageProblems(): ClusterProblem[] {
    const { served, sources, copy } = this;
    const problems: ClusterProblem[] = [];
    if (served?.snapshotFailure) {
      const detail = `${sources.name} gets no snapshot, so its log is not trimmed and a restart takes longer: ${served.snapshotFailure}`;
      problems.push({ code: 'snapshot-failing', detail });
    }
    if (copy?.gap) {
      const [from, until] = [copy.gap.from, copy.gap.until].map((time) => new Date(time).toISOString());
      const detail =
        `the archive of ${sources.name} lacks any entries that expired ${copy.gap.from === 0 ? 'before' : `between ${from} and`} ${until}, ` +
        'because its database was replaced or restored, and no other node has them. A restored database also has the entries that were erased since its dump, so erase those keys again';
      problems.push({ code: 'archive-gap', detail });
    }
    return problems;
  }

  /** A number that changes while the view is loaded or catches up. Attempts that keep failing do not count. */
  get progress(): number {
    const { build, problem } = this;
    if (problem !== null) return 0;
    return build === null ? -1 : build.steps + (build.partition?.view.offset ?? 0);
  }

  /** Whether the view is served, has its indexes and is close to the end of the log. */
  get isReady(): boolean {
    const { served, build } = this;
    if (served === null || served.content.fields?.isBuilding === true) return false;
    return build?.partition !== served || build.isNearEnd;
  }

  /** Counts the served view and the one that is being built. */
  count(tally: Tally): void {
    const { served, build } = this;
    served?.count(tally);
    if (build?.partition === null && build.start !== null) tally.addMap(build.start.view);
    else if (build?.partition !== served) build?.partition?.count(tally);
  }

  /** Whether the view is being prepared, or has committed records to apply. */
  get isBehind(): boolean {
    if (this.build?.partition === null) return this.problem === null && this.build.heldBy === null;
    return this.partitions.some(({ backlog, view }) => backlog.commitOffset > view.offset && !backlog.isPaused.value);
  }

  /** Null if the view is served, with no build and no problem. */
  get health(): PartitionHealth | null {
    // A stream that has given way never reaches the end of its log.
    const restoring = this.build?.partition?.stream?.hasGivenWay ? null : (this.build?.progress ?? null);
    const { view, partition } = this.source;
    const memoryError = (this.build?.partition ?? this.served)?.memoryError ?? null;
    const loaded = restoring === null ? '' : ` (${restoring.percent} % loaded)`;
    const full =
      memoryError === null
        ? null
        : `view ${shownViewOf(view)}, partition ${partition}${loaded}: ${memoryError.message}`;
    const problem = this.problem?.message ?? full;
    return restoring === null && problem === null ? null : { view, partition, restoring, problem };
  }

  close(): void {
    this.closed = true;
    this.abandon();
    this.options.copy?.close();
  }
}
