import type { TopicEntry } from '#cluster';
import type { Offset } from '#kernel';
import type { OffsetRange } from '#wire';
import { newestOffsetOf, ownStartOf, rangesWithin, viewLossesOf, type ViewLoss } from '../format/lost-offsets.js';
import type { KeptCopy } from './kept-copy.js';

interface SnapshotChoice<Snapshot> {
  readonly kept: readonly Snapshot[];
  readonly dropped: readonly Snapshot[];
}

/** The effect of a partition's lost offsets on its views. */
export interface SnapshotCover {
  /** The offset up to which the log is to count as trimmed, so that no host builds a view from it alone; 0 if it keeps its start. */
  readonly trimmedUpTo: number;
  /** It is empty if the partition's history has lost nothing. */
  readonly viewLosses: readonly ViewLoss[];
}

interface CoveredPartition {
  readonly topic: TopicEntry;
  readonly partition: number;
  readonly copy: KeptCopy;
  /** The lost offsets of the partition and of its ancestors. */
  readonly lost: readonly OffsetRange[];
}

/**
 * Corrects the choice of snapshots for a partition with lost offsets. Each view keeps its newest snapshot, which has the most of the lost
 * records. An older one stays only if the log leads from it to the same state, so that all hosts agree whichever they begin with.
 */
export const coverLosses = <Snapshot extends { readonly view: string; readonly offset: Offset }>(
  chosen: SnapshotChoice<Snapshot>,
  { topic, partition, copy, lost }: CoveredPartition,
): SnapshotChoice<Snapshot> & SnapshotCover => {
  const { log } = copy;
  if (lost.length === 0 || log === null) return { ...chosen, trimmedUpTo: 0, viewLosses: [] };
  const all = [...chosen.kept, ...chosen.dropped];
  const mapView = topic.view.kind === 'map' ? topic.name : null;
  const ownStart = ownStartOf(topic, partition);
  const hasStart = log.firstOffset <= ownStart;
  const isAfterLoss = ({ offset }: Snapshot): boolean => offset >= lost[0].from;
  // A snapshot beyond the log's end may have the records of a damaged end, but not if the log is cut to fit a split.
  let usable = copy.lost.length > 0 && !copy.isCut ? all : chosen.kept;
  // A map view without a snapshot needs the log's start, and then the other views must agree with the log too.
  if (hasStart && mapView !== null && newestOffsetOf(usable, mapView) === 0)
    usable = usable.filter((snapshot) => !isAfterLoss(snapshot));
  const kept = usable.filter(({ view, offset }) => {
    const newest = newestOffsetOf(usable, view);
    if (offset === newest) return true;
    return newest <= log.lastOffset && rangesWithin(lost, { after: offset, upTo: newest }).length === 0;
  });
  return {
    kept,
    dropped: all.filter((snapshot) => !kept.includes(snapshot)),
    trimmedUpTo: hasStart && kept.some(isAfterLoss) ? ownStart : 0,
    viewLosses: viewLossesOf(lost, kept, mapView),
  };
};
