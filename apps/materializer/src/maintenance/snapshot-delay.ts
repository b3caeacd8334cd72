import { logTimeNow, type Clock, type Retention } from '#kernel';
import type { HostedPartition } from '../partition/hosted-partition.js';
import type { SnapshotStore } from '../snapshots/snapshot-store.js';

/** A view of up to this size on the host is written at every interval in which it has changed. */
export const SMALL_VIEW_BYTES = 16 * 1024 * 1024;
/** A partition of a larger view is written once its new log, times this, has reached its size. */
const VIEW_BYTES_PER_LOG_BYTE = 16;
/** All kept snapshots are replaced within this time. With the half day of a segment, a deleted value leaves the disk within a day. */
const REPLACED_WITHIN_MS = 8 * 3_600_000;

/** Returns the longest delay of a snapshot if the log keeps its records for `logKeptMs`. A log is trimmed only up to the older of two. */
export const delayMsMaxOf = (snapshotsKept: number, logKeptMs: number = Infinity): number =>
  Math.min(REPLACED_WITHIN_MS, logKeptMs) / Math.max(2, snapshotsKept);

export interface SnapshotDelayOptions {
  readonly store: Pick<SnapshotStore, 'newest' | 'kept'>;
  readonly clock: Clock;
  /** The retention of the topic with this id; null while it is not known. */
  readonly retentionOf: (topicId: string) => Retention | null;
}

/**
 * Returns the partitions whose periodic snapshots can wait, because their views are large and they have changed little. `partitions` are
 * all that the host serves.
 *
 * By default, a large view's snapshots of one day thus take at most 16 times its new log plus six times its size. The price is that a start
 * after a crash replays up to a sixteenth of the view's size more. A retention under eight hours shortens the wait to half of itself, so
 * a compacted view with the default retention is written up to 48 times a day.
 */
export const delayedAmong = (
  partitions: ReadonlySet<HostedPartition>,
  options: SnapshotDelayOptions,
): ReadonlySet<HostedPartition> => {
  const viewBytes = new Map<string, number>();
  for (const { source, view } of partitions) viewBytes.set(source.view, (viewBytes.get(source.view) ?? 0) + view.bytes);
  const isLarge = ({ source }: HostedPartition): boolean => viewBytes.get(source.view)! > SMALL_VIEW_BYTES;
  return new Set([...partitions].filter((hosted) => isLarge(hosted) && canWait(hosted, options)));
};

const canWait = (hosted: HostedPartition, { store, clock, retentionOf }: SnapshotDelayOptions): boolean => {
  const { source, backlog, view } = hosted;
  const newest = store.newest(source);
  // Moves, splits, compaction and repairs wait for the first snapshot of a view that was built from anything else.
  if (newest?.offset !== hosted.snapshotOffset || hosted.isArchiveComplete !== hosted.snapshotArchiveComplete)
    return false;
  // Indexes make each replayed record dearer, so their size is no reason to wait longer.
  const entryBytes = view.bytes - view.indexMemory.bytes;
  if ((backlog.appliedBytes - hosted.snapshotLogBytes) * VIEW_BYTES_PER_LOG_BYTE >= entryBytes) return false;
  const delayMsMax = delayMsMaxOf(store.kept, logKeptMsOf(hosted, retentionOf(source.topicId)));
  // Log time counts across restarts. If it is set back, the snapshot is taken too.
  return Math.abs(logTimeNow(clock) - newest.createdAt) < delayMsMax;
};

/** Returns the time for which the partition's log keeps a record; Infinity: no limit; 0: it is not known. */
const logKeptMsOf = ({ external, projection, view }: HostedPartition, retention: Retention | null): number => {
  if (external === null) return retention === null ? 0 : retention === 'state' ? Infinity : (retention.ms ?? Infinity);
  // An external log may be trimmed by size without waiting for snapshots, and a projection cannot be computed again without its events.
  if (projection !== null) return 0;
  return Math.min(external.snapshotAgeMsMax ?? Infinity, view.defaultTtlMs ?? Infinity);
};
