import type { TopicEntry } from '#cluster';
import { META_GROUP, type GroupId, type PartitionId } from '#kernel';
import { ancestorsPastFence } from '../format/inherited-views.js';
import { rangesWithin } from '../format/lost-offsets.js';
import { endOffsetOf, type BackedUpLog } from '../format/manifest-v1.js';
import { emptyLog, withLosses, type Manifest, type SavedLog } from '../format/manifest-v2.js';

export const timeText = (ms: number): string => new Date(ms).toISOString();

/**
 * The earliest time that the files of a log restore, given the time of their run. A snapshot counts from its creation: an entry that it
 * lacks may have reached the topic of `expiredTo` only then.
 */
export const reachOf = ({ base, snapshots, savedAt }: SavedLog, time: number): number =>
  Math.min(
    savedAt ?? time,
    Math.max(base?.logTime ?? 0, ...snapshots.map(({ logTime, createdAt }) => Math.max(logTime, createdAt))),
  );

/** Returns a run in which each log that it could not save has the files of the next run that could. Their `savedAt` is after the run's time. */
export const completedBy = (run: Manifest, next: Manifest): Manifest => {
  const saved = new Map(next.logs.map((log) => [log.group, { savedAt: next.time, ...log }]));
  return { ...run, logs: run.logs.map((log) => (log.savedAt === undefined ? log : (saved.get(log.group) ?? log))) };
};

/** How the restored state of a partition differs from the wanted one. */
export interface Deviation {
  /** The log time of the state; null if the partition is empty. */
  readonly time: number | null;
  readonly reason: string;
}

export interface PlannedLog {
  readonly files: SavedLog;
  /** The log time after which batches are left out. */
  readonly until: number;
  readonly deviation: Deviation | null;
}

export interface PlannedPartition extends PlannedLog {
  readonly topic: TopicEntry;
  readonly topicId: string;
  readonly partition: PartitionId;
}

const DELETED = 'it was deleted before the next backup';
const UNSAVED = 'it could not be read during the backup';
const TRIMMED = 'its log was trimmed before the next backup';
const INHERITED = 'a partition that was split from it needs its earlier state';

/**
 * Chooses the files that restore each log as of a time. They come from the first run that covers the time, or from the run before it. A log
 * that neither restores to that time gets its latest state before it, or else its earliest one after it.
 */
export class RestorePlan {
  private readonly later: ReadonlyMap<GroupId, SavedLog>;
  private readonly earlier: ReadonlyMap<GroupId, SavedLog>;
  private readonly laterNames: ReadonlySet<string>;

  constructor(
    private readonly covering: Manifest,
    before: Manifest | null,
    readonly until: number,
  ) {
    this.later = new Map(covering.logs.map((log) => [log.group, log]));
    this.earlier = new Map(before?.logs.map((log) => [log.group, { savedAt: before.time, ...log }]));
    this.laterNames = new Set(covering.logs.map(({ name }) => name));
  }

  /** The metadata's log is never trimmed, and no run lacks it. */
  get metadata(): BackedUpLog {
    return this.later.get(META_GROUP)!;
  }

  /** Whether the log is wanted up to the end that its run has read, where it fits the other logs of that run as it is. */
  isAtEndOfRun({ savedAt = this.covering.time }: SavedLog): boolean {
    return this.until >= savedAt;
  }

  /** The earliest time to which the chosen files of a log can be cut. */
  reachOf({ files, until }: PlannedLog): number {
    return Math.min(until, reachOf(files, this.covering.time));
  }

  /** Returns the logs of a topic's partitions. */
  logsOf(topic: Pick<TopicEntry, 'name' | 'partitions' | 'splits'>): PlannedLog[] {
    const { name, partitions, splits } = topic;
    const firstCount = splits?.[0].from ?? partitions.length;
    const isSplitLater = this.laterNames.has(`${name}/${partitions.length}`);
    const empty = partitions.map((group, partition) => emptyLog(group, `${name}/${partition}`));
    const logs = empty.map((log, partition) => this.logOf(log, { isChild: partition >= firstCount, isSplitLater }));
    // An ancestor that goes back may itself be a child without a snapshot.
    for (let generation = 0; generation < (splits?.length ?? 0); generation++) {
      for (const ancestor of ancestorsPastFence(
        topic,
        logs.map(({ files }) => files),
      ))
        logs[ancestor] = this.fromEarlierRun(empty[ancestor], INHERITED);
    }
    return logs;
  }

  private logOf(
    empty: BackedUpLog,
    { isChild, isSplitLater }: { readonly isChild: boolean; readonly isSplitLater: boolean },
  ): PlannedLog {
    const { until, covering } = this;
    const later = this.later.get(empty.group);
    if (later === undefined) return this.fromEarlierRun(empty, DELETED);
    if (later.savedAt !== undefined && later.savedAt < until) return this.asSaved(later, UNSAVED);
    const reach = reachOf(later, covering.time);
    if (reach <= until) return { files: later, until, deviation: null };
    const earlier = this.fromEarlierRun(empty, TRIMMED);
    const isSavedEarlier = (this.earlier.get(empty.group)?.savedAt ?? 0) > 0;
    // A child's whole log is no use without its parent's history, and a snapshot from after a later split has only the parent's share.
    if (isSavedEarlier || isSplitLater || (earlier.deviation === null && !isChild)) return earlier;
    return { files: later, until: reach, deviation: { time: reach, reason: 'the backup has no earlier state of it' } };
  }

  /** Returns the files of the run before, continued by the covering run's batches if none is missing between them. */
  private fromEarlierRun(empty: BackedUpLog, reason: string): PlannedLog {
    const { until, covering } = this;
    const earlier: SavedLog = this.earlier.get(empty.group) ?? empty;
    const later = this.later.get(empty.group);
    if (later === undefined || (later.savedAt ?? covering.time) < until) return this.asSaved(earlier, reason);
    const end = endOffsetOf(earlier);
    const next = later.batches.findIndex(({ firstOffset }) => firstOffset === end + 1);
    if (next < 0 && endOffsetOf(later) !== end) return this.asSaved(earlier, reason);
    const batches = [...earlier.batches, ...(next < 0 ? [] : later.batches.slice(next))];
    const { savedAt: _savedAt, ...start } = earlier;
    const files = { ...start, batches, ...(later.savedAt !== undefined && { savedAt: later.savedAt }) };
    const lost = [...(earlier.lost ?? []), ...rangesWithin(later.lost ?? [], { after: end })];
    return { files: withLosses(files, { lost }), until, deviation: null };
  }

  private asSaved(files: SavedLog, reason: string): PlannedLog {
    return { files, until: this.until, deviation: { time: files.savedAt || null, reason } };
  }
}
