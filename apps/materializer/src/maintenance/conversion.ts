import type { PartitionHost } from '../partition/hosted-partition.js';
import type { PartitionStart } from '../partition/partition-start.js';

/** Rebuilds the map view of a topic that has become compacted, so that its older entries get their details and its deletions tombstones. */
export const convertWhenCompacted = (start: PartitionStart, { log, events }: PartitionHost): void => {
  const convert = async (): Promise<void> => {
    const { served } = start;
    if (start.isBuilding || served?.view.compacted.needsRebuild !== true || served.isClosed) return;
    // A conversion that fails, or that another build cancels, is tried again when that has settled.
    const found = await start.replace((request) => start.sources.converted(request)).catch(() => undefined);
    if (found !== null) return;
    served.view.compacted.convertAsItIs();
    events.next({ type: 'converted-without-log', view: start.source.view, partition: served.partition });
  };
  start.opened.subscribe((partition) => partition.subscriptions.add(log.topicChanges.subscribe(() => void convert())));
  start.settled.subscribe(() => void convert());
};
