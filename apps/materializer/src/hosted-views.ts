import type { CommandLog } from '#command-log';
import { TidelineError, type Clock } from '#kernel';
import type { PartitionHealth, ViewStats } from '#views';
import type { ArchiveCopy } from './archive/archive-copy.js';
import type { HostedPartition } from './partition/hosted-partition.js';
import type { HostedView } from './partition/hosted-view.js';
import type { PartitionStart } from './partition/partition-start.js';
import type { ProjectionVersions } from './projections/projection-versions.js';
import { partitionStatsOf, statsOf, type PartitionStats } from './reads/view-stats.js';

/** The views of a host by name, with their lag and health. */
export class HostedViews extends Map<string, HostedView> {
  /** Decides which version of a projection is served. ViewHost sets it. */
  projected!: ProjectionVersions;

  constructor(
    private readonly log: CommandLog,
    private readonly clock: Clock,
  ) {
    super();
  }

  /** Returns the view, or the served version of the projection, with this name. @throws TidelineError `unknown-view` | `not-ready` */
  named(name: string): HostedView {
    const found = this.get(name) ?? this.projected.serving(name);
    if (found !== null) return found;
    if (this.log.topics.length === 0) throw new TidelineError('not-ready', 'the views are not known yet');
    const rejection = this.projected.rejectionOf(name);
    if (rejection !== null) throw new TidelineError('not-ready', `view ${name} is not hosted: ${rejection}`);
    throw new TidelineError('unknown-view', `no view named ${JSON.stringify(name)}`, { details: { view: name } });
  }

  /** @throws TidelineError `unknown-view` | `unknown-partition` | `not-ready` */
  partition(name: string, partition: number): HostedPartition {
    const view = this.named(name);
    const hosted = view.partitions[partition];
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
    const problem = start.health?.problem;
    throw new TidelineError('not-ready', problem ?? `view ${name}, partition ${partition} is being restored`);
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
    return this.starts.flatMap(({ copy }) => (copy === null || copy.isComplete ? [] : [copy]));
  }

  /** Largest number of committed records a view is behind by; null before all are open. */
  get lagRecords(): number | null {
    if (this.size === 0) return null;
    let lag = 0;
    for (const view of this.values()) {
      if (this.projected.isBuilding(view)) continue;
      for (const { served: hosted, isMovingHere } of view.starts.values()) {
        if (isMovingHere) continue;
        if (hosted === null) return null;
        lag = Math.max(lag, hosted.backlog.commitOffset - hosted.view.offset);
      }
    }
    return lag;
  }

  /** Bytes of all views, including those that are being built. */
  get bytes(): number {
    return this.starts.reduce((sum, start) => sum + start.bytes, 0);
  }

  /** Health of every partition that is not simply served. */
  get health(): readonly PartitionHealth[] {
    return this.starts.map(({ health }) => health).filter((health) => health !== null);
  }

  private get starts(): PartitionStart[] {
    return [...this.values()].flatMap(({ starts }) => [...starts.values()]);
  }

  /** Figures of each partition of each view, for the metrics. */
  partitionStats(): readonly PartitionStats[] {
    const now = this.clock.wallMs();
    return [...this.values()].flatMap((view) => partitionStatsOf(view, now));
  }

  /** Returns the figures of the served views, under the names by which clients read them. */
  stats(): readonly ViewStats[] {
    return [...this.values()].flatMap((view) => {
      const { name, definition } = view;
      if (definition === null) return [statsOf(name, view)];
      return this.projected.serving(definition.name) === view ? [statsOf(definition.name, view)] : [];
    });
  }
}
