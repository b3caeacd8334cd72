import type { LogTopic } from '#command-log';
import { TidelineError, partitionOf } from '#kernel';

/** @throws TidelineError `unknown-partition` · `not-ready` */
export const checkPartition = ({ name, partitions, nextPartitions = 0 }: LogTopic, partition: number): void => {
  if (Number.isInteger(partition) && partition >= 0 && partition < partitions) return;
  // Another gateway may have learned of the new count first.
  if (partition >= partitions && partition < nextPartitions)
    throw new TidelineError('not-ready', `topic ${name} is gaining partition ${partition}`);
  throw new TidelineError(
    'unknown-partition',
    `topic ${name} has partitions 0 to ${partitions - 1}, not ${partition}`,
    { details: { topic: name, partition, partitions } },
  );
};

export const partitionsOf = ({ partitions }: LogTopic): number[] => [...Array(partitions).keys()];

/** The partition that all of the keys are in; there is one at least. @throws TidelineError `cross-partition` */
export const partitionOfKeys = (keyed: readonly { readonly key: Uint8Array }[], partitions: number): number => {
  const partition = partitionOf(keyed[0].key, partitions);
  if (partitions === 1 || keyed.every(({ key }) => partitionOf(key, partitions) === partition)) return partition;
  throw new TidelineError(
    'cross-partition',
    'the keys are in different partitions; a topic of one partition has them all in one',
  );
};
