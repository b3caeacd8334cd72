import type { MemoryParts, ViewPartitionStats } from '#wire';
import type { ViewStats } from './view-query.js';

/** Adds up the figures of a view's partitions. `memory` is left out if the host of any of them does not tell it. */
export const totalsOf = (
  partitions: readonly ViewPartitionStats[],
): Pick<ViewStats, 'partitions' | 'entries' | 'bytes' | 'memory'> => {
  const sum = (pick: (partition: ViewPartitionStats) => number): number =>
    partitions.reduce((total, partition) => total + pick(partition), 0);
  const part = (name: keyof MemoryParts): number => sum(({ memory }) => memory![name]);
  return {
    partitions,
    entries: sum(({ entries }) => entries),
    bytes: sum(({ bytes }) => bytes),
    ...(partitions.every(({ memory }) => memory !== undefined) && {
      memory: { entries: part('entries'), indexes: part('indexes'), workingState: part('workingState') },
    }),
  };
};
