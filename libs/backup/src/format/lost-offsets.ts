import type { TopicEntry } from '#cluster';
import { ancestryOf, asOffset, birthOf, type Offset, type WithSplits } from '#kernel';
import type { OffsetRange } from '#wire';

/** The lost records whose effects one view lacks. */
export interface ViewLoss {
  readonly view: string;
  /** It is empty if the view's snapshot was taken after all of them. */
  readonly lacks: readonly OffsetRange[];
}

/** A partition that has lost records, or that was split from one. */
export interface PartitionLoss {
  /** Topic and partition, such as orders/0. */
  readonly name: string;
  readonly lost: readonly OffsetRange[];
  readonly viewLosses: readonly ViewLoss[];
}

interface ViewSnapshot {
  readonly view: string;
  readonly offset: Offset;
}

/** Sorts ranges, and joins those that touch each other. */
export const joinedRanges = (ranges: readonly OffsetRange[]): OffsetRange[] => {
  const joined: OffsetRange[] = [];
  for (const { from, to } of ranges.toSorted((a, b) => a.from - b.from)) {
    const last = joined.at(-1);
    if (last === undefined || last.to + 1 < from) joined.push({ from, to });
    else joined[joined.length - 1] = { from: last.from, to: asOffset(Math.max(last.to, to)) };
  }
  return joined;
};

/** Returns the parts of the ranges that lie above `after`, and at or below `upTo`. */
export const rangesWithin = (
  ranges: readonly OffsetRange[],
  { after = 0, upTo = Infinity }: { readonly after?: number; readonly upTo?: number },
): OffsetRange[] =>
  ranges
    .map(({ from, to }) => ({ from: asOffset(Math.max(from, after + 1)), to: asOffset(Math.min(to, upTo)) }))
    .filter(({ from, to }) => from <= to);

/** Returns the first offset that a view reads of a partition's own log, if it is built without a snapshot. */
export const ownStartOf = (topic: WithSplits, partition: number): Offset =>
  asOffset((birthOf(topic, partition)?.fence ?? 0) + 1);

/** Returns the lost offsets of a partition's history. That of a split's child includes its ancestors' logs up to their fences. */
export const lostHistoryOf = (
  topic: WithSplits,
  partition: number,
  lostOf: (partition: number) => readonly OffsetRange[],
): OffsetRange[] =>
  joinedRanges([
    ...lostOf(partition),
    ...ancestryOf(topic, partition).flatMap(({ parent, fence }) => rangesWithin(lostOf(parent), { upTo: fence })),
  ]);

/** Says what the map view, if the topic has one, and each view with a snapshot lack. A view begins at its newest snapshot. */
export const viewLossesOf = (
  lost: readonly OffsetRange[],
  snapshots: readonly ViewSnapshot[],
  mapView: string | null,
): ViewLoss[] => {
  if (lost.length === 0) return [];
  const views = new Set([...(mapView === null ? [] : [mapView]), ...snapshots.map(({ view }) => view)]);
  return [...views].map((view) => ({ view, lacks: rangesWithin(lost, { after: newestOffsetOf(snapshots, view) }) }));
};

/** Returns the offset of a view's newest snapshot, or 0. */
export const newestOffsetOf = (snapshots: readonly ViewSnapshot[], view: string): number =>
  Math.max(0, ...snapshots.filter((each) => each.view === view).map(({ offset }) => offset));

/** Returns the losses of a topic's partitions, given what a backup has of each. */
export const partitionLossesOf = (
  topic: TopicEntry,
  logs: readonly { readonly lost?: readonly OffsetRange[]; readonly snapshots: readonly ViewSnapshot[] }[],
): PartitionLoss[] =>
  logs.flatMap(({ lost = [], snapshots }, partition) => {
    const history = lostHistoryOf(topic, partition, (each) => logs[each].lost ?? []);
    const viewLosses = viewLossesOf(history, snapshots, topic.view.kind === 'map' ? topic.name : null);
    const isAffected = lost.length > 0 || viewLosses.some(({ lacks }) => lacks.length > 0);
    return isAffected ? [{ name: `${topic.name}/${partition}`, lost, viewLosses }] : [];
  });
