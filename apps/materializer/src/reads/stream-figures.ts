import type { ProjectionDescription, StreamDefinition } from '#views';
import type { HostedPartition } from '../partition/hosted-partition.js';
import type { StreamStats } from '../partition/served-view.js';

/** Returns the committed records of the source whose results are not known to have arrived. */
const streamLagOf = ({ stream, backlog }: HostedPartition): number => backlog.commitOffset - stream!.sentOffset;

export const streamStatsOf = (hosted: HostedPartition): StreamStats => {
  const isHandingOver = hosted.handover.versions !== null;
  return { lag: isHandingOver ? null : streamLagOf(hosted), isHandingOver };
};

/** `partitions` are those of all open versions, the older version first. Each partition counts once, by its newest. */
export const streamFiguresOf = (
  { target, chain }: StreamDefinition,
  partitions: readonly HostedPartition[],
  isRejected: boolean,
): NonNullable<ProjectionDescription['stream']> => {
  const newest = [...new Map(partitions.map((hosted) => [hosted.partition, hosted])).values()];
  const paused = newest.find(({ forwardError }) => forwardError !== null);
  const [handover] = newest.flatMap((hosted) => hosted.handover.versions ?? []);
  return {
    to: target,
    lookups: chain.lookupViews,
    lag: isRejected || handover ? null : newest.reduce((sum, hosted) => sum + streamLagOf(hosted), 0),
    lateEvents: newest.reduce((sum, { stream }) => sum + stream!.note.lateEvents, 0),
    problem: paused === undefined ? '' : `partition ${paused.partition}: ${paused.forwardError!.message}`,
    ...(handover && { handover }),
  };
};
