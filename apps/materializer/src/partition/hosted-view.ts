import type { LogTopic } from '#command-log';
import type { TidelineError } from '#kernel';
import type { HostedPartition } from './hosted-partition.js';
import type { PartitionStart, PartitionedView } from './starting/partition-start.js';
import type { ServedView } from './served-view.js';

export interface HostedView extends PartitionedView {
  /** The topic's name for a map view; name and version, such as `totals@2`, for a projection. */
  readonly name: string;
  readonly served: ServedView;
  /** The topic's partitions as last described. */
  layout: Pick<LogTopic, 'partitions' | 'nextPartitions' | 'splits'>;
  /** One for each partition that this host has. */
  readonly starts: Map<number, PartitionStart>;
  /** For an earlier version that stands in for a later one: the partitions whose logs have said that it was never replaced. */
  standsIn?: Set<number>;
}

/** Whether the partition of an earlier version must not answer yet, because it may have been replaced. */
export const mayBeReplaced = ({ standsIn, starts }: HostedView, partition: number): boolean =>
  standsIn !== undefined && starts.has(partition) && !standsIn.has(partition);

export const isOpen = (hosted: HostedPartition | null): hosted is HostedPartition => hosted !== null;

export const closePartition = ({ partitions, starts }: HostedView, partition: number, why: TidelineError): void => {
  starts.get(partition)!.close();
  starts.delete(partition);
  partitions[partition]?.close(why);
  partitions[partition] = null;
};
