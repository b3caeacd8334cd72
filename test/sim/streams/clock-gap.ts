import { topicOf } from '../scenarios/split-steps.js';
import type { World } from '../world.js';

/** This many voters outvote one wrong clock, so their streams must go on without help. */
const MEDIAN_VOTERS_MIN = 3;

/**
 * Heals a fault of the clocks that outlasts the other faults. A sole voter that starts with its clock ten minutes ahead stamps its partition
 * with that time. A state takes events in the order of their times, so it rightly holds that partition's events for ten minutes, until the
 * other partitions have got as far. Log time never goes back, so the other clocks skip the gap. No process restarts, since that could
 * hide a stream that is stuck.
 */
export const closeClockGap = (world: World, topic: string, gapMsMax: number): void => {
  if (world.machines.every(({ wallOffsetMs }) => wallOffsetMs === 0)) return;
  const leaders = topicOf(world, topic)?.partitions.flatMap((id) => world.leader(id)?.group(id) ?? []) ?? [];
  if (leaders.every(({ configuration }) => configuration.voters.length >= MEDIAN_VOTERS_MIN)) return;
  const times = leaders.map(({ currentLogTime }) => currentLogTime);
  const gapMs = Math.max(...times) - Math.min(...times);
  if (gapMs <= gapMsMax) return;
  world.trace.note(`the log times of ${topic} are ${gapMs} ms apart, and the clocks skip that gap`);
  for (const machine of world.up) machine.skipClockTo(Math.max(...times));
};
