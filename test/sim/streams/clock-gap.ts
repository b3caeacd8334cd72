import type { Machine } from '../machine.js';
import { topicOf } from '../scenarios/split-steps.js';
import type { World } from '../world.js';

/** This many voters outvote one wrong clock, so their streams must go on without help. */
const MEDIAN_VOTERS_MIN = 3;

const isLoading = ({ views }: Machine): boolean =>
  [...(views?.hosted.values() ?? [])].some(({ partitions }) =>
    partitions.some((hosted) => hosted?.stream?.clock?.mode === 'history'),
  );

/**
 * Heals a fault of the clocks that outlasts the other faults. A sole voter that starts with its clock ten minutes ahead, and hears no other
 * node, stamps its partition with that time. A state takes events in the order of their times, so it rightly holds that partition's events for
 * ten minutes, until the other partitions have got as far. Log time never goes back, so the other clocks skip the gap. No process restarts,
 * since that could hide a stream that is stuck. Several wrong clocks outvote a right one, and can leave such a gap however many voters there
 * are.
 *
 * If all clocks were set back, the log's time is ahead of the producers'. A stream that has not become live then rightly takes their events
 * for a load of old ones, and waits for its end. So those clocks are set right.
 */
export const closeClockGap = (world: World, topic: string, gapMsMax: number): void => {
  if (world.machines.every(({ wallOffsetMs }) => wallOffsetMs === 0)) return;
  const leaders = topicOf(world, topic)?.partitions.flatMap((id) => world.leader(id)?.group(id) ?? []) ?? [];
  const times = leaders.map(({ currentLogTime }) => currentLogTime);
  const hasFewVoters = leaders.some(({ configuration }) => configuration.voters.length < MEDIAN_VOTERS_MIN);
  const areSeveralWrong = world.up.filter(({ wallOffsetMs }) => Math.abs(wallOffsetMs) > gapMsMax).length > 1;
  const clocks = world.up.flatMap(({ unusable, wallMs }) => (unusable === null ? wallMs : []));
  const behind = [
    ...(hasFewVoters || areSeveralWrong ? times : []),
    ...(world.up.some(isLoading) ? [Math.max(...clocks)] : []),
  ];
  const gapMs = Math.max(...times) - Math.min(...behind);
  if (gapMs <= gapMsMax) return;
  world.trace.note(`the log time of ${topic} is up to ${gapMs} ms ahead, and the clocks skip that gap`);
  for (const machine of world.up) machine.skipClockTo(Math.max(...times));
};
