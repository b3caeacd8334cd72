import { mergeStreamFigures, type StreamDefinition } from '#views';
import type { StreamWait, StreamFigures, StreamClockFigures } from '#wire';
import { isOfStream, type HostedPartition, type StreamPartition } from '../partition/hosted-partition.js';
import type { StreamStats } from '../partition/served-view.js';

/** A shorter wait is the usual way in which time passes from stream to stream, and is not shown. */
const SHOWN_WAIT_MS_MIN = 2_000;

/** Returns the committed records of the source whose results are not known to have arrived. */
const lagOf = ({ stream, backlog, handover }: StreamPartition): number | null =>
  handover.versions === null
    ? backlog.commitOffset - stream.offset + stream.waitingEvents + stream.outbox.causes + stream.lateOutbox.causes
    : null;

/** A version that has given way has the time at which it stopped, which is not the stream's. */
const clockOf = ({ stream, streamTime }: StreamPartition): StreamClockFigures | null => {
  const { clock, waitingEvents, hasGivenWay } = stream;
  if (clock === null || hasGivenWay) return null;
  const isHistory = clock.readsHistory && streamTime?.isBehindIntake !== true;
  return { time: clock.time > 0 ? clock.time : null, isHistory, waitingEvents };
};

const waitOf = ({ stream, awaitedInput }: StreamPartition, monotonicMs: number): StreamWait | null => {
  if (awaitedInput === null || stream.hasGivenWay) return null;
  const { stream: input, partition, reason, sinceMs } = awaitedInput;
  const waitedMs = monotonicMs - sinceMs;
  return waitedMs < SHOWN_WAIT_MS_MIN
    ? null
    : { stream: input, partition, reason, seconds: Math.floor(waitedMs / 1000) };
};

export const streamStatsOf = (hosted: StreamPartition, monotonicMs: number): StreamStats => ({
  source: hosted.target.topic,
  lag: lagOf(hosted),
  isHandingOver: hosted.handover.versions !== null,
  clock: clockOf(hosted),
  waitsFor: waitOf(hosted, monotonicMs),
});

/** `partitions` are those of all open versions, the older version first. Each partition counts once, by its newest. */
export const streamFiguresOf = (
  { topic, target, lateTo, chain, version, shape, columns, isStateless }: StreamDefinition,
  partitions: readonly HostedPartition[],
  { isRejected, monotonicMs }: { readonly isRejected: boolean; readonly monotonicMs: number },
): StreamFigures => {
  const none = { to: target, lookups: chain.lookupViews, lag: isRejected ? null : 0, lateEvents: 0, problem: '' };
  const newest = new Map(partitions.filter(isOfStream).map((hosted) => [hosted.partition, hosted]));
  const all = [...newest.values()].map((hosted): StreamFigures => {
    const { partition, stream, sendProblem, waitingStall, handover, lateEvents } = hosted;
    const problem = sendProblem?.message ?? waitingStall;
    const { lag, clock, waitsFor } = streamStatsOf(hosted, monotonicMs);
    const { last: lastLate, delay: lateDelay, aheadMs: lateAheadMs } = lateEvents;
    const delayMs = hosted.streams?.writers.graph.delayMsUpTo(topic) ?? 0;
    const { keys, events } = stream.fullKeys;
    const fullKeys = keys + events > 0 && { keys, events };
    return {
      ...none,
      lag,
      lateEvents: stream.note.lateEvents,
      problem: problem === null ? '' : `partition ${partition}: ${problem}`,
      ...(handover.versions && { handover: handover.versions }),
      ...(lastLate && { lastLate }),
      ...(lateDelay && { lateDelay }),
      ...(lateAheadMs > 0 && { lateAheadMs }),
      ...(delayMs > 0 && { delayMs }),
      ...(fullKeys && { fullKeys }),
      ...(clock && { clock }),
      ...(waitsFor && { waitsFor }),
    };
  });
  return all.reduce((sum, each) => mergeStreamFigures(sum, each), {
    ...none,
    ...(lateTo !== null && { lateTo }),
    ...(!isStateless && { form: { version, shape, columns } }),
  });
};
