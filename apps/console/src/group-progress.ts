import type { PartitionProgress } from '#api';
import { countText } from './counts';

/** A lag in offsets, summed over partitions. */
export interface Lag {
  /** The sum over the partitions whose lag is known; null if there is none. */
  readonly offsets: number | null;
  /** Whether a partition is missing from the sum: it does not answer, or the group has committed nothing in it. */
  readonly isPartial: boolean;
}

export const groupLagOf = (partitions: readonly PartitionProgress[]): Lag => {
  const known = partitions.flatMap(({ lag }) => lag ?? []);
  return {
    offsets: known.length === 0 ? null : known.reduce((sum, lag) => sum + lag, 0),
    isPartial: known.length < partitions.length,
  };
};

export const groupLagText = ({ offsets, isPartial }: Lag): string =>
  offsets === null ? 'unknown' : `${isPartial ? 'at least ' : ''}${countText(offsets)}`;

/** Returns a group's partitions by the name of their topic. */
export const byTopic = (partitions: readonly PartitionProgress[]): Map<string, PartitionProgress[]> => {
  const topics = new Map<string, PartitionProgress[]>();
  for (const place of partitions) {
    if (!topics.has(place.topic)) topics.set(place.topic, []);
    topics.get(place.topic)!.push(place);
  }
  return topics;
};

export const STUCK_HINT =
  'The consumers are stopped, are slow, or fail on a record. If the group’s page shows no error, the application’s log has the cause.';

/** Returns the partitions in which a group is stuck, those with a known error first. */
export const stuckAmong = (partitions: readonly PartitionProgress[]): PartitionProgress[] =>
  partitions
    .filter(({ stuckSince }) => stuckSince !== undefined)
    .toSorted((a, b) => Number(b.failure !== undefined) - Number(a.failure !== undefined));
