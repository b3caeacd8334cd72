import { ancestryOf, type WithSplits } from '#kernel';
import type { BackedUpLog } from './manifest-v1.js';

/**
 * A child of a split that has no snapshot is built from its parent's history up to the fence. Given the files of a topic's partitions, from
 * runs of different times, this returns the ancestors whose files begin after a fence that such a child needs.
 */
export const ancestorsPastFence = (topic: WithSplits, logs: readonly BackedUpLog[]): Set<number> => {
  const ancestors = new Set<number>();
  for (const [partition, { snapshots }] of logs.entries()) {
    if (snapshots.length > 0) continue;
    const trimmed = ancestryOf(topic, partition).find(({ parent }) => logs[parent].base !== null);
    if (trimmed && logs[trimmed.parent].snapshots.some(({ offset }) => offset >= trimmed.fence))
      ancestors.add(trimmed.parent);
  }
  return ancestors;
};
