import type { LogTopic } from '#command-log';
import { TidelineError } from '#kernel';
import type { HostedPartition } from './hosted-partition.js';
import type { PartitionStart, PartitionedView } from './partition-start.js';

export interface HostedView extends PartitionedView {
  /** The topic's name for a map view; name and version, such as `totals@2`, for a projection. */
  readonly name: string;
  /** The topic's partitions as last described. */
  layout: Pick<LogTopic, 'partitions' | 'nextPartitions' | 'splits'>;
  /** One for each partition that this host has. */
  readonly starts: Map<number, PartitionStart>;
}

export const isOpen = (hosted: HostedPartition | null): hosted is HostedPartition => hosted !== null;

export const closePartition = ({ partitions, starts }: HostedView, partition: number, why: TidelineError): void => {
  starts.get(partition)!.close();
  starts.delete(partition);
  partitions[partition]?.close(why);
  partitions[partition] = null;
};

export const closeView = (
  view: HostedView,
  why: TidelineError = new TidelineError('not-ready', 'the view is being closed'),
): void => {
  for (const partition of view.starts.keys()) closePartition(view, partition, why);
};
