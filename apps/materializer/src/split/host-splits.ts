import { childrenOf } from '#kernel';
import type { SplitObstacle } from '#wire';
import type { HostedViews } from '../partition/hosted-views.js';
import type { HostedPartition, PartitionHost } from '../partition/hosted-partition.js';
import type { HostedView } from '../partition/hosted-view.js';
import type { PartitionStart } from '../partition/starting/partition-start.js';
import type { SnapshotStore } from '../snapshots/snapshot-store.js';

/* The rules by which the views of one host follow the splits of their topics. */

/** Lets the partitions of a view copy their shares for a split that is announced, and drop them if it is cancelled. */
export const prepareShares = (view: HostedView): void => {
  const { partitions, nextPartitions } = view.layout;
  for (const hosted of view.partitions) {
    if (hosted === null) continue;
    if (nextPartitions !== undefined && hosted.view.partitions === partitions)
      hosted.split.prepare({ from: partitions, to: nextPartitions }, view.settings);
    else if (hosted.split.to > partitions && hosted.view.fence === null) hosted.split.cancel();
  }
};

/** Whether a child still waits for its share from this host's parent: it is not published yet, or is here and has no view. */
const awaitsShare = ({ partitions, starts }: HostedView, child: number): boolean =>
  child >= partitions.length || starts.get(child)?.served === null;

/** Replaces each view of the partition that meets a fence by its share, and leaves the other shares to the children. */
export const crossFences = (start: PartitionStart, view: HostedView, { log }: PartitionHost): void => {
  const own = start.source.partition;
  let crossing: HostedPartition | null = null;
  const cross = async (partition: HostedPartition): Promise<void> => {
    const { fence } = partition.view;
    // A view that is being built will replace this one, and passes the fence itself.
    if (fence === null || crossing === partition || !start.isNewest(partition)) return;
    crossing = partition;
    // The periodic description could take a second to tell of the children.
    log.untilPartitions?.(view.topic, fence.to).catch(() => undefined);
    const heirs = (): number[] => childrenOf(own, fence).filter((child) => awaitsShare(view, child));
    const shares = await partition.split.finish([own, ...heirs()], view.settings);
    if (crossing === partition) crossing = null;
    if (shares === null || !start.isNewest(partition)) return;
    for (const child of heirs()) if (shares.has(child)) view.shares.set(child, shares.get(child)!);
    await start.replace(() => start.sources.ofShare(shares.get(own)!)).catch(() => undefined);
  };
  start.opened.subscribe((partition) => {
    view.shares.delete(own);
    partition.applied.subscribe(() => partition.view.fence !== null && void cross(partition));
  });
  // The served view may have waited at a fence for a build that was given up.
  start.settled.subscribe(() => start.served !== null && void cross(start.served));
};

/**
 * Whether a snapshot of the partition must wait for those of its children on this host. Until they have one, they can be built only from a
 * snapshot of their parent from before the fence, which newer snapshots would push out.
 */
export const awaitsChildren = (view: HostedView, hosted: HostedPartition, store: SnapshotStore): boolean => {
  const { splits = [], partitions } = view.layout;
  if (hosted.view.partitions > partitions) return true;
  return splits
    .filter(({ to }) => to <= hosted.view.partitions)
    .flatMap((split) => childrenOf(hosted.partition, split))
    .some((child) => view.starts.has(child) && store.offsets(view.starts.get(child)!.source).length === 0);
};

/** Returns why topics cannot be split, as far as this host's projections are the reason. */
export const splitObstaclesOf = (views: HostedViews): SplitObstacle[] =>
  [...views.values()].flatMap(({ topic, definition }) => {
    if (!definition?.rekeyed) return [];
    const reason = `projection ${definition.name} has its own \`key\`, so the events of one state would be in several partitions`;
    return { topic, reason };
  });
