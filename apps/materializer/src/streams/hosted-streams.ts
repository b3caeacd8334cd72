import type { Target } from '#command-log';
import { NO_OFFSET, TidelineError, repartitioned, toTidelineError } from '#kernel';
import {
  type FullHosts,
  type IntakeCalls,
  PlannedViews,
  StreamDefinition,
  lastingRefusal,
  type ProjectionDefinition,
  type TopicWriters,
  type ViewQuery,
} from '#views';
import {
  streamWriterOf,
  type DrainRequest,
  type IntakeDrainAnswer,
  type IntakeDrainRequest,
  type IntakeTimeAnswer,
  type IntakeTimeRequest,
  type TimeAnswer,
  type TimeRequest,
} from '#wire';
import { exhaustMap, filter, repeat } from 'rxjs';
import type { HostedViews } from '../partition/hosted-views.js';
import type { SnapshotRounds } from '../maintenance/snapshot-rounds.js';
import type { WriterIdentity } from '../partition/sending/bookmarked-writer.js';
import {
  REPLACED,
  isOfStream,
  type HostedPartition,
  type PartitionHost,
  type StreamPartition,
} from '../partition/hosted-partition.js';
import type { HostedView } from '../partition/hosted-view.js';
import type { PositionCallback } from '../partition/position-waiters.js';
import { after } from '../partition/scheduled.js';
import { Arrivals } from './arrivals.js';
import { Marks, type LocalStreams } from './marks.js';
import { SenderLead } from './sender-lead.js';
import { StreamSender } from './stream-sender.js';
import { TableRows } from './table-rows.js';
import { PATIENCE_MS, Timekeeper } from './timekeeper.js';
import { Upstream, type LocalWriters } from '../derived/upstream.js';
import { VersionTurn } from './version-turn.js';
import { WaitingLimit } from './waiting-limit.js';
import type { DerivedViews } from '../derived/derived-views.js';
import type { SourceHosts } from '../derived/source-hosts.js';
import type { HostPlacement } from '../partition/placement.js';
import type { HeldVersions } from '../projections/held-versions.js';

/** A stream that applies nothing learns of new records this often, for its lag. */
const LOG_END_POLL_MS = 1_000;
/** After this time a lookup reports the writer that it waits for, and tries again. */
const TABLES_TIMEOUT_MS = 5_000;

/** The part of ViewHost that streams work with. */
export interface StreamsHost {
  readonly hosted: HostedViews;
  readonly reader: ViewQuery & IntakeCalls;
  readonly intake: Pick<LocalStreams, 'intakeTime'> | null;
  readonly fullHosts: FullHosts;
  readonly placement: HostPlacement;
  readonly derived: DerivedViews;
  readonly held: HeldVersions;
}

/** Sends the records of a host's streams, and answers those who wait for them or for the changes of `publishTo`. */
export class HostedStreams implements LocalWriters {
  writers: TopicWriters = new PlannedViews([]).writers;
  readonly upstream: Upstream;
  readonly rows: TableRows;
  readonly fullHosts: FullHosts;
  readonly marks: Marks;
  readonly arrivals: Arrivals;
  /** A partition's first sender is that of its target. */
  private readonly running = new WeakMap<HostedPartition, { senders: StreamSender[]; time: Timekeeper }>();

  constructor(
    private readonly host: StreamsHost,
    private readonly parts: PartitionHost,
    hosts: SourceHosts,
  ) {
    this.rows = new TableRows(parts, host.reader, hosts);
    this.fullHosts = host.fullHosts;
    this.upstream = new Upstream(parts, hosts, this);
    this.marks = new Marks(parts, hosts, this);
    this.arrivals = new Arrivals(parts);
  }

  /** Returns the writer of a version for one partition of its source. A group's number outlasts a restore, and a topic's id does not. */
  writerOf(
    { name, version }: Pick<ProjectionDefinition, 'name' | 'version'>,
    { id = '', partition }: Target,
  ): WriterIdentity {
    const { placement } = this.host;
    const writer = streamWriterOf(name, version, partition, placement.described(id, partition)?.group ?? 0);
    return { writer, hostsBefore: () => placement.hostsBefore(id, partition) };
  }

  /** Whether this host loads or builds a view that is no stream. */
  get areOthersBuilding(): boolean {
    const { hosted, derived } = this.host;
    const isBuilding = ({ definition, starts }: HostedView): boolean =>
      !(definition instanceof StreamDefinition) &&
      [...starts.values()].some((start) => start.isBuilding && start.fault === null && !start.served?.haltedError);
    return derived.building.length > 0 || [...hosted.values()].some(isBuilding);
  }

  /** Equips a partition before it applies anything, if it is that of a stream. For `rounds`, see VersionTurn. */
  follow(hosted: HostedPartition, rounds: SnapshotRounds | null): void {
    const { parts } = this;
    if (!isOfStream(hosted)) return;
    const { stream, target, backlog } = hosted;
    hosted.streams = this;
    const identity = this.writerOf(stream.definition, target);
    const time = (hosted.streamTime = new Timekeeper(hosted, identity, parts, this));
    void new VersionTurn(hosted, parts, rounds, time).follow(this.host.held);
    new WaitingLimit(hosted, parts, this).follow();
    const lead = new SenderLead(hosted, time, parts, this);
    const senders = stream.definition.writtenTopics.map(
      (topic) => new StreamSender(hosted, { ...identity, topic }, parts, this, lead),
    );
    this.running.set(hosted, { senders, time });
    const ends = after(parts.scheduler, LOG_END_POLL_MS).pipe(
      repeat(),
      filter(() => backlog.isPaused.value || !backlog.isEmpty),
      exhaustMap(() => parts.log.extent(target).catch(() => ({ lastOffset: NO_OFFSET }))),
    );
    hosted.subscriptions.add(ends.subscribe(({ lastOffset }) => backlog.committed(lastOffset)));
  }

  /** Returns the memory of the waiting events in all partitions that this host has of the stream. */
  waitingBytesOf({ stream }: StreamPartition): number {
    const own = [...this.host.hosted.values()].filter(({ definition }) => definition === stream.definition);
    const partitions = own.flatMap((view) => view.partitions.filter(isOfStream));
    return partitions.reduce((sum, each) => sum + each.stream.waiting.totalBytes, 0);
  }

  /** See SenderViews. */
  async drainTables(stream: StreamDefinition): Promise<void> {
    const drains = this.writers.awaitedByLookups(stream).map((topic) =>
      this.upstream.drain([topic], TABLES_TIMEOUT_MS).catch((cause: unknown) => {
        const { code, message, details } = toTidelineError(cause);
        throw new TidelineError(code, `the lookup waits for the writers of ${topic}: ${message}`, { cause, details });
      }),
    );
    await Promise.all(drains);
  }

  /** Returns the newest version that has the partition. It has begun only after those before it had sent everything. */
  private newest({ view: name, partition }: Pick<DrainRequest, 'view' | 'partition'>): StreamPartition | undefined {
    const open = [...this.host.hosted.values()].flatMap(({ definition, partitions }) =>
      definition?.name === name ? [partitions[partition]].filter(isOfStream) : [],
    );
    return open.toSorted((a, b) => a.stream.definition.version - b.stream.definition.version).at(-1);
  }

  /** Like `newest`. @throws TidelineError with the reason why this host does not serve the partition */
  private served(request: Pick<DrainRequest, 'view' | 'partition'>): StreamPartition {
    const hosted = this.newest(request) ?? this.host.hosted.partition(request.view, request.partition);
    if (isOfStream(hosted)) return hosted;
    throw new TidelineError('internal', `view ${request.view} is no stream on this host`);
  }

  isDrained(request: DrainRequest): boolean {
    const hosted = this.newest(request);
    return (
      hosted !== undefined && hosted.stream.sentOffset >= request.offset && hosted.view.partitions <= request.partitions
    );
  }

  drainIntake(request: IntakeDrainRequest): Promise<IntakeDrainAnswer> {
    return this.host.reader.drainIntake(request);
  }

  intakeTime(request: IntakeTimeRequest): Promise<IntakeTimeAnswer> {
    return this.host.intake!.intakeTime(request);
  }

  /** See `feedServiceV1.drain`. */
  async drain(request: DrainRequest): Promise<void> {
    const { partitions, offset, timeoutMs } = request;
    const published = this.host.derived.drain(request);
    if (published !== undefined) return published;
    const hosted = this.served(request);
    const untilMs = this.parts.clock.monotonicMs() + timeoutMs;
    const wait = (add: (leftMs: number, done: PositionCallback) => void): Promise<void> =>
      new Promise((resolve, reject) => {
        if (hosted.haltedError !== null) return reject(reasonOf(hosted));
        // The cause of an earlier failure may be gone, as when the target was just created. So only a new failure refuses the read.
        const earlier = hosted.sendProblem;
        const retry =
          earlier?.retriable === false ? hosted.failingSender!.retryNow(() => reject(reasonOf(hosted))) : undefined;
        add(untilMs - this.parts.clock.monotonicMs(), (error) => {
          retry?.unsubscribe();
          if (error === null) resolve();
          else reject(reasonOf(hosted, earlier) ?? error);
        });
      });
    if (hosted.view.offset < offset) await wait((leftMs, done) => hosted.waiters.add(offset, leftMs, done));
    if (hosted.view.partitions > partitions) throw repartitioned(hosted.view.partitions);
    const { senders, time } = this.running.get(hosted)!;
    await time.release(offset, untilMs - this.parts.clock.monotonicMs());
    if (hosted.isClosed) throw REPLACED;
    if (hosted.stream.sentOffset < offset)
      await Promise.all(senders.map((sender) => wait((leftMs, done) => sender.drain(leftMs, done))));
  }

  /** See `feedServiceV1.time`. */
  async time(request: TimeRequest): Promise<TimeAnswer> {
    const { wanted } = request;
    const hosted = this.served(request);
    if (hosted.haltedError !== null) throw hosted.haltedError;
    const { senders, time } = this.running.get(hosted)!;
    const { clock, outbox } = hosted.stream;
    if (clock !== null) await time.advance(request);
    if (outbox.earliest <= wanted) await new Promise((resolve) => senders[0].drain(PATIENCE_MS, resolve));
    const { partitions } = hosted.view;
    if (partitions > request.partitions) throw repartitioned(partitions);
    const before = time.sentBefore();
    const { reason, awaitsProducers } = time.holdup;
    return { before, partitions, reason: before > wanted ? '' : (hosted.lastingStall ?? reason), awaitsProducers };
  }
}

/** Returns why a stream does not go on, or null if it does. The failure `earlier` may be outdated, so it is no lasting refusal. */
const reasonOf = (
  { source, haltedError, sendProblem, lastingStall }: HostedPartition,
  earlier: TidelineError | null = null,
): TidelineError | null => {
  if (haltedError !== null) return haltedError;
  if (lastingStall === null) return null;
  const message = `view ${source.view}, partition ${source.partition}: ${lastingStall}`;
  return sendProblem === null || sendProblem.retriable || sendProblem === earlier
    ? new TidelineError('not-ready', message)
    : lastingRefusal(message);
};
