import { asOffset, viewNameOf, type Offset, type TidelineError } from '#kernel';
import type { HostedPartition } from '../partition/hosted-partition.js';
import { mayBeReplaced } from '../partition/hosted-view.js';
import type { HostedViews } from '../partition/hosted-views.js';
import { LAG_RECORDS_MAX, type LagSuspect } from '../partition/lag-suspect.js';
import type { PartitionStart } from '../partition/starting/partition-start.js';
import { LogView } from './log-view.js';

const endOf = ({ backlog, barrierOffset }: HostedPartition): Offset =>
  asOffset(Math.max(backlog.commitOffset, barrierOffset));

const hasWorkLeft = (hosted: HostedPartition): boolean =>
  endOf(hosted) > hosted.view.offset || hosted.streamTime?.lacks(hosted.view.offset) === true;

const reasonOf = (start: PartitionStart, error: TidelineError | null): string => {
  const { served, heldBy, health, source } = start;
  const partition = `partition ${source.partition}`;
  if (heldBy !== null) return `${partition} cannot begin: ${heldBy.message}`;
  if (served?.content.fields?.isBuilding === true)
    return `the indexes of ${partition} are being built, and queries need them: ${served.content.fields.builtPercent} %`;
  const restoring = served === null || start.partitions.length === 1 ? health?.restoring : null;
  if (restoring) return `${partition} is ${restoring.percent} % restored, from ${restoring.source}`;
  // A timeout says no more than the figures do.
  if (error !== null && error.code !== 'timeout') return error.message;
  if (served === null) return `${partition} is being restored`;
  const records = endOf(served) - served.view.offset;
  if (records === 0) return `the events of ${partition} wait for the stream's time`;
  const isReceiving = served.backlog.commitOffset === served.view.offset;
  return `${partition} ${isReceiving ? 'has not received the last' : 'has yet to apply'} ${records} records of its log`;
};

const probeOf = async (log: LogView, { served, source }: PartitionStart, timeoutMs: number): Promise<void> => {
  const offset = served === null ? null : endOf(served);
  const request = { partition: source.partition, timeoutMs };
  const { release } = await log.whenApplied(request, offset || null, ({ streamTime, view }) => {
    const awaited = offset ?? view.offset;
    // Probes may go on for hours, in which a read's many marks would fill the log.
    return { release: (): Promise<void> | undefined => streamTime?.release(awaited, timeoutMs, { onlyWaits: true }) };
  });
  await release();
};

/** Returns the partitions of map views, projections and streams that have work left. A version that is built beside a served one has no readers. */
export const logSuspectsOf = (views: HostedViews): LagSuspect[] => {
  const suspects: LagSuspect[] = [];
  for (const log of views.allServed) {
    if (!(log instanceof LogView)) continue;
    const view = log.serving;
    if (view === null) continue;
    for (const [partition, start] of view.starts) {
      const { served, isMovingHere, heldBy } = start;
      const isRefusing = heldBy !== null || served?.content.fields?.isBuilding === true;
      const isBehind = served === null || mayBeReplaced(view, partition) || hasWorkLeft(served);
      // Other hosts answer during a move, and for a stream that has given way to its next version.
      const isReadElsewhere = isMovingHere || Boolean(served?.handover.versions);
      if (isReadElsewhere || !(isRefusing || isBehind)) continue;
      suspects.push({
        name: viewNameOf(view.name),
        id: `${log.name}/${partition}`,
        isFarBehind: (served?.lagRecords ?? 0) > LAG_RECORDS_MAX,
        probe: isRefusing ? null : (timeoutMs) => probeOf(log, start, timeoutMs),
        reason: (error) => reasonOf(start, error),
      });
    }
  }
  return suspects;
};
