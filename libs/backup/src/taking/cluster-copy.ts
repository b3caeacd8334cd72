import { ClusterMetadata, type TopicEntry } from '#cluster';
import { topicIdOf } from '#command-log';
import {
  GROUPS_TOPIC,
  META_GROUP,
  TidelineError,
  asLogTime,
  isReservedName,
  isTidelineError,
  pause,
  type Clock,
  type GroupId,
  type LogTime,
  type Offset,
  type Scheduler,
} from '#kernel';
import type { OfferedSnapshot } from '#wire';
import { checkFile, itemsOf } from '../format/backup-files.js';
import { ancestorsPastFence } from '../format/inherited-views.js';
import { NO_PROGRESS, forEachAtOnce, withByteProgress, type StartProgress } from '../format/long-work.js';
import type { MendedPartition } from '../format/log-mender.js';
import { partitionLossesOf, type PartitionLoss } from '../format/lost-offsets.js';
import { bytesOf, endOffsetOf } from '../format/manifest-v1.js';
import { emptyLog, unsavedIn, type Manifest, type UnsavedPartition } from '../format/manifest-v2.js';
import { isAhead } from '../format/time-ahead.js';
import { findCut } from './cut.js';
import { LogCopy, type PartitionName } from './log-copy.js';
import type { RunFolder } from './run-folder.js';
import type { BackupSource } from './source.js';
import { UnsavedLogs } from './unsaved-logs.js';

/** The most passes over all logs. A further pass is needed when the cluster deletes what a pass was about to copy, a log is left out, or one is damaged. */
const PASSES_MAX = 24;
/** A split publishes its new count this soon after its fences, unless a partition lacks a leader. */
const FENCING_PAUSE_MS = 1_000;
const METADATA_NAME = 'the metadata';

/** A kind of work on partitions. */
interface Step {
  readonly atOnce: number;
  /** The reason that is given for a partition at which the step fails. */
  readonly failure: string;
}

/** Many barriers are asked for at once, so that the waits for partitions without a leader overlap. */
const BARRIERS: Step = { atOnce: 256, failure: 'no leader answers' };
const LOGS: Step = { atOnce: 4, failure: 'its log cannot be read' };
const VIEWS: Step = { atOnce: 4, failure: 'no host gives a snapshot of its views' };

export interface CopyOptions {
  readonly source: BackupSource;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly progress?: StartProgress;
}

export interface CopiedCluster extends Pick<Manifest, 'time' | 'level' | 'logs'> {
  readonly unsaved: readonly (UnsavedPartition & { readonly reason: string })[];
  /** The partitions that are saved without some of their records. */
  readonly losses: readonly PartitionLoss[];
}

interface CopiedPartition extends PartitionName {
  readonly copy: LogCopy;
  readonly hasMapView: boolean;
  readonly place: MendedPartition;
}

/**
 * Copies all logs without stopping any writer. The order of a pass is what makes the copies fit together:
 *
 *     1  snapshots and archives    An entry that has left a snapshot for `expiredTo` is in that topic's log by step 4.
 *     2  the end of the groups     A committed offset was committed after its records, and after a consumer's effects.
 *     3  the end of the metadata   It has every topic that a group names.
 *     4  the ends of the others    They are cut at one log time (cut.ts).
 *     5  the batches up to those ends
 *
 * If log time is ahead of this machine's clock, snapshots of the projections and streams follow, and then steps 2 to 5 once more.
 * The copy is done after a pass in which no step has failed.
 */
export class ClusterCopy {
  private readonly metadata = new ClusterMetadata();
  private readonly copies: Map<GroupId, LogCopy>;
  private readonly unsaved: UnsavedLogs;
  /** The logs for whose lost records no host has offered snapshots. */
  private readonly uncovered = new Set<LogCopy>();
  /** The last failure in this pass. */
  private failure: string | null = null;

  constructor(
    private readonly options: CopyOptions,
    private readonly run: RunFolder,
    private readonly clusterId: string,
    private readonly last: Manifest | null,
  ) {
    this.copies = new Map(
      last?.logs.map(({ savedAt: _savedAt, atEnd: _atEnd, ...log }) => [
        log.group,
        new LogCopy(options.source, run, log),
      ]),
    );
    this.unsaved = new UnsavedLogs(last);
  }

  async complete(): Promise<CopiedCluster> {
    const metadataCopy = this.copyOf(META_GROUP, METADATA_NAME);
    await metadataCopy.followBase().catch(withoutMetadata);
    for (let pass = 0; pass < PASSES_MAX; pass++) {
      const time = await this.pass();
      if (time === null) continue;
      const logs = this.partitions().map(({ copy }) => this.unsaved.filesOf(copy));
      const unsaved = logs.flatMap((log) =>
        unsavedIn([log]).map((partition) => ({ ...partition, reason: this.unsaved.reasons.get(log.group)! })),
      );
      const losses = [...this.metadata.topics.values()].flatMap((topic) =>
        partitionLossesOf(
          topic,
          this.partitionsOf(topic).map(({ copy }) => this.unsaved.filesOf(copy)),
        ),
      );
      return { time, level: this.metadata.members.level, logs: [metadataCopy.files, ...logs], unsaved, losses };
    }
    const message = `the cluster has changed under the backup ${PASSES_MAX} times in a row; at last: ${this.failure}`;
    throw new TidelineError('too-slow', message);
  }

  /** Resolves with the time of the cut, or with null if a further pass is needed. */
  private async pass(): Promise<LogTime | null> {
    const { source } = this.options;
    this.failure = null;
    await this.followMetadata();
    const topicsBefore = new Map(this.metadata.topics);
    await this.forEach(
      BARRIERS,
      this.partitions(),
      async ({ copy }) => void (await source.logEnd({ group: copy.files.group })),
    );
    await this.copyStarts();
    const time = await this.copyEnds(topicsBefore);
    if (time === null || !isAhead(time, this.options.clock.wallMs())) return time;
    // New snapshots let the cluster trim its logs. They come late, so that the run has what a restore of an earlier time needs.
    for (let round = 0; round < PASSES_MAX; round++) {
      await this.withViewsAtEnd((partition) => partition.copy.copyViewsAtEnd(partition));
      const end = await this.copyEnds(topicsBefore);
      if (end === null || !(await this.hasLeaptSinceViews())) return end;
    }
    // A restore then names the streams whose states it lacks.
    for (const { copy } of this.partitions()) copy.dropViewsAtEnd();
    return this.copyEnds(topicsBefore);
  }

  /**
   * Whether a stream's time was still right in its snapshot, and has followed the leap since. Its timers have then fired, which the rest of
   * the log would not make them do again with its new times. They would fire later, and repeat their records. A stream leaps only once.
   */
  private async hasLeaptSinceViews(): Promise<boolean> {
    const wallMs = this.options.clock.wallMs();
    let hasLeapt = false;
    await this.withViewsAtEnd(async (partition) => {
      if (await partition.copy.hasLeaptSinceViews(partition, wallMs)) hasLeapt = true;
    });
    return hasLeapt;
  }

  /** A restore can do without these snapshots, and says what that costs. So a failure here leaves no partition out, but only its snapshots. */
  private withViewsAtEnd(work: (partition: CopiedPartition) => Promise<void>): Promise<void> {
    const partitions = this.partitions().filter(({ topic }) => !isReservedName(topic));
    return this.forEach(VIEWS, partitions, (partition) =>
      work(partition).catch((error: unknown) => {
        if (!isTidelineError(error) || error.code === 'storage-full') throw error;
        partition.copy.dropViewsAtEnd();
      }),
    );
  }

  /** Does steps 2 to 5, and resolves like `pass`. */
  private async copyEnds(topicsBefore: ReadonlyMap<string, TopicEntry>): Promise<LogTime | null> {
    const { source } = this.options;
    const groupsEnds = new Map<GroupId, Offset>();
    let notBefore = (this.last?.time ?? 0) + 1;
    await this.forEach(
      BARRIERS,
      this.partitions().filter(isGroups),
      async ({
        copy: {
          files: { group },
        },
      }) => {
        const { offset, time } = await source.logEnd({ group });
        groupsEnds.set(group, offset);
        notBefore = Math.max(notBefore, time);
      },
    );
    const metadataTime = await this.followMetadata();
    if (await this.meetsSplit(topicsBefore)) return null;
    const partitions = this.partitions();
    // A topic of groups that has been created since stays empty, because its offsets may be ahead of the other logs.
    const others = partitions.filter((partition) => !isGroups(partition));
    const cut = await findCut(
      this.options,
      (work) => this.forEach(BARRIERS, others, ({ copy }) => work(copy.files.group)),
      asLogTime(Math.max(notBefore, metadataTime)),
    );
    await this.copyBatches(partitions, new Map([...groupsEnds, ...cut.ends]));
    this.keepAncestors();
    return this.failure === null ? cut.time : null;
  }

  private async copyBatches(partitions: readonly CopiedPartition[], ends: ReadonlyMap<GroupId, Offset>): Promise<void> {
    const endOf = (copy: LogCopy): Offset => ends.get(copy.files.group) ?? copy.endOffset;
    let total = partitions.reduce((sum, { copy }) => sum + Math.max(0, endOf(copy) - copy.endOffset), 0);
    const shown = (this.options.progress ?? NO_PROGRESS)('copying logs (offsets)', total);
    let done = 0;
    const onCopied = (offsets: number, skipped: number): void => shown.update((done += offsets), (total -= skipped));
    // Logs that are being trimmed come first, before they lose more.
    const ordered = partitions.toSorted(
      (a, b) => Number(b.copy.files.base !== null) - Number(a.copy.files.base !== null),
    );
    await this.forEach(LOGS, ordered, async ({ copy, place }) => {
      const hasMetDamage = await copy.copyBatches(endOf(copy), { place, onCopied });
      // The next pass saves the snapshots that have the effects of the lost records.
      if (hasMetDamage) this.failure = `${copy.files.name}: its log is damaged`;
    }).finally(() => shown.finish());
  }

  /**
   * A snapshot from after a fence has only the parent's share, so it needs those of the children. A split that has not begun to fence is no
   * obstacle: a restore cancels it. A topic that stays between its fences and its new count is left out.
   */
  private async meetsSplit(topicsBefore: ReadonlyMap<string, TopicEntry>): Promise<boolean> {
    let isMet = false;
    for (const topic of this.metadata.topics.values()) {
      const { name, partitions, growth } = topic;
      const count = topicsBefore.get(name)?.partitions.length ?? partitions.length;
      if (growth?.isFencing !== true && count === partitions.length) continue;
      const copies = this.partitionsOf(topic).filter(({ copy }) => !this.unsaved.has(copy));
      const error = new TidelineError('repartitioned', 'tideline cluster status says what that waits for');
      for (const { copy } of copies) this.noteFailure(copy, error, 'its topic is being split');
      isMet ||= copies.length > 0;
    }
    if (isMet) await pause(this.options.scheduler, FENCING_PAUSE_MS);
    return isMet;
  }

  /** Leaves out the partitions whose earlier files an unsaved child is built from. */
  private keepAncestors(): void {
    for (const topic of this.metadata.topics.values()) {
      const copies = this.partitionsOf(topic).map(({ copy }) => copy);
      if (!copies.some((copy) => this.unsaved.has(copy))) continue;
      for (const ancestor of ancestorsPastFence(
        topic,
        copies.map((copy) => this.unsaved.filesOf(copy)),
      )) {
        if (this.unsaved.has(copies[ancestor])) continue;
        this.unsaved.add(
          copies[ancestor],
          'a partition that was split from it is not saved, and needs its earlier state',
        );
        this.failure = `${copies[ancestor].files.name} is left out`;
      }
    }
  }

  /** Copies the metadata's log to its end, and applies it. Resolves with the log time of that end. */
  private async followMetadata(): Promise<LogTime> {
    const { metadata, run } = this;
    const copy = this.copyOf(META_GROUP, METADATA_NAME);
    const { offset, time } = await this.options.source.logEnd({ group: META_GROUP }).catch(withoutMetadata);
    await copy.copyBatches(offset).catch(withoutMetadata);
    for (const file of copy.files.batches.filter(({ lastOffset }) => lastOffset > metadata.offset)) {
      await checkFile(run.folderOf(file), file);
      for await (const batches of itemsOf(run.folderOf(file), file)) for (const each of batches) metadata.apply(each);
    }
    return time;
  }

  /** Copies what stands for the trimmed parts of logs. */
  private async copyStarts(): Promise<void> {
    await this.forEach(LOGS, this.partitions(), ({ copy }) => copy.followBase());
    await this.seekCovers();
    const wanted: CopiedPartition[] = [];
    for (const topic of this.metadata.topics.values()) {
      if (this.needsSnapshots(topic)) wanted.push(...this.partitionsOf(topic));
      else for (const { copy } of this.partitionsOf(topic)) copy.dropSnapshots();
    }
    const missing = new Map<CopiedPartition, readonly OfferedSnapshot[]>();
    await this.forEach(
      VIEWS,
      wanted,
      async (partition) => void missing.set(partition, await partition.copy.missingSnapshots(partition)),
    );
    const bytes = bytesOf([...missing.values()].flat());
    const progress = this.options.progress ?? NO_PROGRESS;
    await withByteProgress({ progress, label: 'copying snapshots', bytes }, (add) =>
      this.forEach(VIEWS, [...missing.keys()], async (partition) => {
        const { copy, topic, hasMapView } = partition;
        for (const snapshot of missing.get(partition)!) await copy.copySnapshot(partition, snapshot, add);
        if (hasMapView && copy.files.snapshots.every(({ view }) => view !== topic))
          throw new TidelineError('unknown-view', `no host has a snapshot of ${copy.files.name}`);
        for (const file of copy.files.snapshots) if (file.hasArchive) await copy.copyArchive(partition, file);
        await copy.trimForSnapshots(partition.place);
      }),
    );
  }

  /** A log with lost offsets is worth saving even if no host has views with their effects, so a failure here leaves nothing out. */
  private async seekCovers(): Promise<void> {
    const damaged = this.partitions().filter(({ copy }) => copy.files.lost && !this.uncovered.has(copy));
    await this.forEach(VIEWS, damaged, (partition) =>
      partition.copy.seekCover(partition).catch((error: unknown) => {
        if (!isTidelineError(error)) throw error;
        this.uncovered.add(partition.copy);
      }),
    );
  }

  /** A partition's view may depend on its parent's log up to the fence. So a whole topic needs snapshots if one log lacks its start or a fence. */
  private needsSnapshots(topic: TopicEntry): boolean {
    return this.partitionsOf(topic).some(({ copy, partition }) => {
      const files = this.unsaved.filesOf(copy);
      const lacksFence = (topic.splits ?? []).some(({ fences }) => endOffsetOf(files) < (fences.at(partition) ?? 0));
      return files.base !== null || copy.isCovered || (this.unsaved.has(copy) && lacksFence);
    });
  }

  /** Does the work for the partitions that are not left out. One at which it fails does not hold up the others. */
  private forEach(
    { atOnce, failure }: Step,
    partitions: readonly CopiedPartition[],
    work: (partition: CopiedPartition) => Promise<void>,
  ): Promise<void> {
    return forEachAtOnce(
      partitions.filter(({ copy }) => !this.unsaved.has(copy)),
      atOnce,
      (partition) => work(partition).catch((error: unknown) => this.noteFailure(partition.copy, error, failure)),
    );
  }

  private noteFailure(copy: LogCopy, error: unknown, what: string): void {
    this.unsaved.noteFailure(copy, error, what);
    this.failure = `${copy.files.name}: ${what}`;
  }

  private partitions(): CopiedPartition[] {
    return [...this.metadata.topics.values()].flatMap((topic) => this.partitionsOf(topic));
  }

  private partitionsOf(entry: TopicEntry): CopiedPartition[] {
    const { name: topic, partitions, view } = entry;
    return partitions.map((group, partition) => ({
      topic,
      topicId: topicIdOf(this.clusterId, partitions[0]),
      partition,
      copy: this.copyOf(group, `${topic}/${partition}`),
      hasMapView: view.kind === 'map',
      place: { group, topic: entry, partition },
    }));
  }

  private copyOf(group: GroupId, name: string): LogCopy {
    const copy = this.copies.get(group) ?? new LogCopy(this.options.source, this.run, emptyLog(group, name));
    this.copies.set(group, copy);
    return copy;
  }
}

const isGroups = ({ topic }: CopiedPartition): boolean => topic === GROUPS_TOPIC;

const withoutMetadata = (error: unknown): never => {
  if (!isTidelineError(error) || !error.retriable || error.code === 'storage-full') throw error;
  const message = `nothing is saved, because the cluster's metadata cannot be read (${error.message}): tideline cluster status says why`;
  throw new TidelineError(error.code, message, { cause: error });
};
