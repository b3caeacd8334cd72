import { formatDurationMs, type NodeId } from '#kernel';
import type { Beat, ClusterStatus } from '#wire';

type WrongClock = NonNullable<Beat['wrongClock']>;

const UNITS_MS = [86_400_000, 3_600_000, 60_000, 1000];
/** Log time corrects a difference in this many times its length. */
const CORRECTION_FACTOR = 10;

/** Returns a duration in the largest unit of which it has two or more, such as `25h` or `365d`. */
export const roughDuration = (ms: number): string => {
  const unitMs = UNITS_MS.find((each) => ms >= 2 * each) ?? 1;
  return formatDurationMs(Math.round(ms / unitMs) * unitMs);
};

const distanceOf = ({ logTime, clockTime }: WrongClock): string =>
  `${roughDuration(Math.abs(logTime - clockTime))} ${logTime > clockTime ? 'ahead of' : 'behind'}`;

const describeDifference = (wrongClock: WrongClock, clocks: string): string => {
  const aheadMs = wrongClock.logTime - wrongClock.clockTime;
  const correction = `by one minute in ten, which takes ${roughDuration(CORRECTION_FACTOR * Math.abs(aheadMs))}`;
  const ifClocksAreRight =
    aheadMs > 0
      ? 'Otherwise the cluster has run with a clock that was ahead, and streams and windows take punctual events for late ones. ' +
        `Log time returns ${correction}. To set it back at once, run tideline backup, and then tideline restore --reset-time`
      : 'Otherwise the cluster has started with a clock that was behind, or its machines were paused, and streams take punctual events for ones from the future. ' +
        `Log time catches up ${correction}. It catches up at once if you stop all nodes and start them again, which shortens the running times to live by as much`;
  return (
    `log time is ${distanceOf(wrongClock)} ${clocks}. Times to live are kept, but times that are shown or given are off by as much. ` +
    `If a clock is wrong, set it right. ${ifClocksAreRight}`
  );
};

const describeOutvoted = (wrongClock: WrongClock, clocks: string): string =>
  `log time is ${distanceOf(wrongClock)} ${clocks}, and agrees with the other nodes' clocks, which outvote a wrong one. ` +
  'Set the wrong clock right, before most of them are wrong';

/** Says how far log time is from the clock of this machine. */
export const clockDifference = (wrongClock: WrongClock): string =>
  `log time is ${distanceOf(wrongClock)} the clock of this machine: tideline cluster status says whether other clocks outvote it, and what to do`;

/** One problem for all nodes whose clocks differ from log time by as much. */
export const clockProblems = (beats: ReadonlyMap<NodeId, Beat>, nowMs: number): ClusterStatus['problems'][number][] => {
  const byDistance = new Map<string, { readonly wrongClock: WrongClock; readonly ids: NodeId[] }>();
  for (const [id, { wrongClock }] of beats) {
    if (wrongClock === null) continue;
    const distance = distanceOf(wrongClock);
    byDistance.set(distance, { wrongClock, ids: [...(byDistance.get(distance)?.ids ?? []), id] });
  }
  const logNodes = [...beats.values()].filter(({ holds }) => holds.includes('log'));
  const doMostAgree = 2 * logNodes.filter(({ wrongClock }) => wrongClock === null).length > logNodes.length;
  return [...byDistance.values()].map(({ wrongClock, ids }) => {
    const last = ids.pop()!;
    const clocks = ids.length === 0 ? `the clock of node ${last}` : `the clocks of nodes ${ids.join(', ')} and ${last}`;
    // A node's clock may be right while the log of a partition that only this node has is ahead.
    const isOutvoted = doMostAgree && Math.abs(wrongClock.clockTime - nowMs) > Math.abs(wrongClock.logTime - nowMs);
    return { code: 'wrong-clock', detail: (isOutvoted ? describeOutvoted : describeDifference)(wrongClock, clocks) };
  });
};
