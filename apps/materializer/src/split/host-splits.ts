import { childrenOf } from '#kernel';
import { firstTopicOf } from '#views';
import type { SplitObstacle } from '#wire';
import { HostedViews } from '../hosted-views.js';
import { HostedPartition } from '../partition/hosted-partition.js';
import type { HostedView } from '../partition/hosted-view.js';
import { SnapshotStore } from '../snapshots/snapshot-store.js';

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
export const awaitsShare = ({ partitions, starts }: HostedView, child: number): boolean =>
  child >= partitions.length || starts.get(child)?.served === null;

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

/** Returns why topics cannot be split, as far as this host's projections and derived views are the reason. */
export const splitObstaclesOf = (views: HostedViews): SplitObstacle[] => [
  ...[...views.values()].flatMap(({ topic, definition }) =>
    definition?.rekeyed
      ? {
          topic,
          reason: `projection ${definition.name} has its own \`key\`, so the events of one state would be in several partitions`,
        }
      : [],
  ),
  ...[...views.derived.byName.values()].flatMap(({ name, plans: [plan] }) => {
    if (plan.publishTo === null) return [];
    const target = { topic: plan.publishTo, reason: `view ${name} publishes to it` };
    const reason = `the partitioned view ${name} must have as many partitions as topic ${plan.publishTo}, to which it publishes`;
    return plan.isPartitioned ? [target, { topic: firstTopicOf(plan), reason }] : [target];
  }),
];
