import { formatDurationMs, type NodeId } from '#kernel';
import type { Beat, ClusterStatus } from '#wire';

type WrongClock = NonNullable<Beat['wrongClock']>;

const UNITS_MS = [3_600_000, 60_000, 1000];

const rounded = (ms: number): string => {
  const unitMs = UNITS_MS.find((each) => ms >= 2 * each) ?? 1;
  return formatDurationMs(Math.round(ms / unitMs) * unitMs);
};

const distanceOf = ({ logTime, clockTime }: WrongClock): string =>
  `${rounded(Math.abs(logTime - clockTime))} ${logTime > clockTime ? 'ahead of' : 'behind'}`;

const describeDifference = (distance: string, clock: string): string =>
  `log time is ${distance} ${clock}. Times to live are kept, but times that are shown or given are off by as much; ` +
  'set a wrong clock right, or else wait: the difference shrinks by one minute in ten';

/** Says how far log time is from the clock of this machine, and what follows. */
export const clockDifference = (wrongClock: WrongClock): string =>
  describeDifference(distanceOf(wrongClock), 'the clock of this machine');

/** One problem for all nodes whose clocks differ from log time by as much. */
export const clockProblems = (beats: ReadonlyMap<NodeId, Beat>): ClusterStatus['problems'][number][] => {
  const nodes = new Map<string, NodeId[]>();
  for (const [id, { wrongClock }] of beats) {
    if (wrongClock === null) continue;
    const distance = distanceOf(wrongClock);
    nodes.set(distance, [...(nodes.get(distance) ?? []), id]);
  }
  return [...nodes].map(([distance, ids]) => {
    const last = ids.pop()!;
    const clocks = ids.length === 0 ? `the clock of node ${last}` : `the clocks of nodes ${ids.join(', ')} and ${last}`;
    return { code: 'wrong-clock', detail: describeDifference(distance, clocks) };
  });
};
