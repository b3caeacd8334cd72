import type { CommandLog } from '#command-log';
import { TidelineError, viewNameOf, type Clock } from '#kernel';
import { lastingRefusal, versionRejection, type PartitionHealth, type ViewStats } from '#views';
import type { NodeProblem } from '#wire';
import type { ArchiveCopy } from '../archive/archive-copy.js';
import { derivedGaugesOf, derivedStatsOf } from '../derived/derived-reports.js';
import type { DerivedViews } from '../derived/derived-views.js';
import type { HostedPartition } from './hosted-partition.js';
import type { HostedView } from './hosted-view.js';
import type { PartitionStart } from './partition-start.js';
import type { ProjectionVersions } from '../projections/projection-versions.js';
import { partitionStatsOf, statsOf, type PartitionStats } from '../reads/view-stats.js';
import type { HostedStreams } from '../streams/hosted-streams.js';
import { isInheriting } from '../split/host-splits.js';

const POLL_MS = { inheriting: 2, held: 20 };

/** The views of a host by name, with their lag and health. */
export class HostedViews extends Map<string, HostedView> {
  /** Decides which version of a projection is served. ViewHost sets it. */
  projected!: ProjectionVersions;
  /** The derived views, which are not in this map because they have no log. ViewHost sets it. */
  derived!: DerivedViews;
  /** Sends the records of streams, and lets reads wait for them. ViewHost sets it. */
  streams!: HostedStreams;
  private readonly loaded = new WeakSet<HostedView>();

  constructor(
    private readonly log: CommandLog,
    private readonly clock: Clock,
  ) {
    super();
  }

  /** Returns the view, or the served version of the projection, with this name. @throws TidelineError `unknown-view` | `not-ready` */
  named(name: string): HostedView {
    const found = this.get(name) ?? this.projected.serving(name);
    if (found !== null && !this.projected.isRefused(found)) return found;
    if (this.log.topics.length === 0) throw new TidelineError('not-ready', 'the views are not known yet');
    const rejection = this.projected.rejectionOf(name);
    if (rejection !== null) throw rejection;
    throw new TidelineError('unknown-view', `no view named ${JSON.stringify(name)}`, { details: { view: name } });
  }

  /** @throws TidelineError `unknown-view` | `unknown-partition` | `not-ready` */
  partition(name: string, partition: number): HostedPartition {
    const view = this.named(name);
    const hosted = view.partitions[partition];
    if (hosted && !this.isLoaded(view)) return this.partition(name, view.partitions.indexOf(null));
    if (hosted) return hosted;
    if (hosted === undefined) {
      throw new TidelineError('unknown-partition', `view ${name} has no partition ${partition}`, {
        details: { view: name, partition },
      });
    }
    const start = view.starts.get(partition);
    if (start === undefined) {
      throw new TidelineError('not-ready', `view ${name}, partition ${partition} is on other nodes`);
    }
    if (start.heldBy !== null) throw start.heldBy;
    const problem = start.health?.problem;
    if (start.lacksSource) throw lastingRefusal(problem!);
    throw new TidelineError('not-ready', problem ?? `view ${name}, partition ${partition} is being restored`);
  }

  /** Returns the error for a reader that understands only later versions than this host serves, or null. */
  outdatedFor(name: string, partition: number, versionMin = 0): TidelineError | null {
    const derived = this.derived.byName.get(name);
    const served = derived ? derived.serving(partition)?.placement.plan : this.projected.serving(name);
    const version = served?.definition?.version ?? Infinity;
    if (version >= versionMin) return null;
    const needed = `it needs version ${versionMin} of view ${name}, which`;
    const refusal = derived?.refusal ?? this.projected.refusalOf(name);
    if (refusal !== '') return versionRejection(`${needed} is rejected: ${refusal}`);
    return new TidelineError('not-ready', `${needed} is still at version ${version}`);
  }

  /** Returns the pause after which a read looks again for a partition that is about to begin, or null if it is not. */
  beginningPollMs(name: string, partition: number): number | null {
    const view = this.get(name) ?? this.projected.serving(name);
    if (view === null) return null;
    if (view.starts.get(partition)?.heldBy) return POLL_MS.held;
    return isInheriting(view, partition) ? POLL_MS.inheriting : null;
  }

  /** Until all partitions of a shared topic have been loaded once, it is not known where its keys are, and none of them answers. */
  isLoaded(view: HostedView): boolean {
    if (view.shared === null || this.loaded.has(view)) return true;
    if (!view.partitions.includes(null)) this.loaded.add(view);
    return this.loaded.has(view);
  }

  /** Whether the partition is in its first build, so that its states reflect only a part of the log. */
  isFirstBuild(name: string, hosted: HostedPartition): boolean {
    return this.projected.isFirstBuild(this.named(name), hosted);
  }

  /** The error of any partition's last archive write; null if all succeeded. */
  get archiveError(): TidelineError | null {
    for (const { partitions } of this.values()) {
      for (const hosted of partitions) if (hosted?.archiver?.lastError) return hosted.archiver.lastError;
    }
    return null;
  }

  /** The archive copies that are still incomplete. */
  get archiveCopies(): readonly ArchiveCopy[] {
    return this.starts.filter(({ copy }) => copy?.isComplete === false).map(({ copy }) => copy!);
  }

  /** Largest number of committed records a view is behind by, unless it has halted or is a paused stream; null before all are open. */
  get lagRecords(): number | null {
    if (this.size === 0) return null;
    let lag = 0;
    for (const view of this.values()) {
      if (this.projected.isBuilding(view)) continue;
      for (const { served: hosted, isMovingHere, heldBy } of view.starts.values()) {
        if (isMovingHere || heldBy !== null) continue;
        if (hosted === null) return null;
        const isPaused = hosted.stream !== null && hosted.lastingStall !== null;
        if (hosted.haltedError === null && !isPaused)
          lag = Math.max(lag, hosted.backlog.commitOffset - hosted.view.offset);
      }
    }
    return lag;
  }

  /** A number that changes while any view is loaded or catches up. */
  get progress(): number {
    return this.starts.reduce((sum, start) => sum + start.progress, 0);
  }

  /** The views that do not answer as they should, each with its first fault. */
  get problems(): NodeProblem[] {
    const ofStarts = [...this.values()]
      .filter((view) => !this.projected.isRefused(view))
      .flatMap(({ name, starts }) =>
        [...starts.values()].flatMap(({ fault }) => (fault === null ? [] : [{ ...fault, view: viewNameOf(name) }])),
      );
    const all = [...this.projected.problems(), ...this.derived.problems(), ...ofStarts];
    const firsts = new Map(all.toReversed().map((problem) => [`${problem.code}/${problem.view}`, problem]));
    return [...firsts.values()].toReversed();
  }

  /** Bytes of all views, including those that are being built. */
  get bytes(): number {
    return this.starts.reduce((sum, start) => sum + start.bytes, this.derived.bytes);
  }

  /** Health of every partition that is not simply served. A rejected version is reported as a whole, among the `problems`. */
  get health(): readonly PartitionHealth[] {
    const views = [...this.values()].filter((view) => !this.projected.isRefused(view));
    return views.flatMap(({ starts }) => [...starts.values()].flatMap(({ health }) => health ?? []));
  }

  private get starts(): PartitionStart[] {
    const all: PartitionStart[] = [];
    for (const { starts } of this.values()) for (const start of starts.values()) all.push(start);
    return all;
  }

  /** Figures of each partition of each view, for the metrics. */
  partitionStats(): readonly PartitionStats[] {
    const now = this.clock.wallMs();
    const derived = [...this.derived.byName.values()].flatMap((view) => derivedGaugesOf(view, now));
    return [...[...this.values()].flatMap((view) => partitionStatsOf(view, now)), ...derived];
  }

  /** Returns the figures of the served views, under the names by which clients read them. */
  stats(): readonly ViewStats[] {
    const ofLogs = [...this.values()].flatMap((view) => {
      const { name, definition } = view;
      if (definition === null) return [statsOf(name, view)];
      return this.projected.serving(definition.name) === view ? [statsOf(definition.name, view)] : [];
    });
    return [...ofLogs, ...[...this.derived.byName.values()].map(derivedStatsOf)];
  }
}
