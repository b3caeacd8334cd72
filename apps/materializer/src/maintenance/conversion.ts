import { pause } from '#kernel';
import type { PartitionHost } from '../partition/hosted-partition.js';
import type { PartitionStart } from '../partition/starting/partition-start.js';
import type { ConversionQueue } from './conversion-queue.js';

/** The pause after a conversion that has failed, or that another build has cancelled. */
const RETRY_MS = 2_000;

/** Rebuilds the map view of a topic that has become compacted, so that its older entries get their details and its deletions tombstones. */
export const convertWhenCompacted = (
  start: PartitionStart,
  { log, events, scheduler }: PartitionHost,
  queue: ConversionQueue,
): void => {
  let isPausing = false;
  const convert = async (hasRoom: boolean = false): Promise<void> => {
    const { served } = start;
    if (isPausing || start.isBuilding || served?.view.compacted.needsRebuild !== true || served.isClosed) return;
    if (!hasRoom) return queue.request(served, () => void convert(true));
    try {
      if ((await start.replace((request) => start.sources.converted(request))) !== null) return;
      served.view.compacted.convertAsItIs();
      events.next({ type: 'converted-without-log', view: start.source.view, partition: served.partition });
    } catch {
      // `replace` has reported a failure.
      isPausing = true;
      await pause(scheduler, RETRY_MS);
      isPausing = false;
      void convert();
    }
  };
  start.opened.subscribe((partition) => partition.subscriptions.add(log.topicChanges.subscribe(() => void convert())));
  start.settled.subscribe(() => void convert());
};
