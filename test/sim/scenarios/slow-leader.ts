import { EVENTS } from '../place.js';
import type { Script } from '../run.js';
import { must } from '../violation.js';
import { elected, quiet } from './stage.js';

/** 61: the followers' disks form the majority, so the leader acknowledges writes before it can read them. */
export const SLOW_LEADER: Script = {
  swarm: quiet,
  play(world) {
    elected(world);
    world.run(3000);
    const leader = world.leader(world.events.group)!;
    Object.assign(leader.disk.faults, { latencyMsMin: 40, latencyMsMax: 60 });
    const group = leader.group(world.events.group)!;
    for (let round = 0; round < 5; round++) {
      must(
        world.runUntil(() => group.commitOffset > group.readableOffset, 20_000, 1),
        27,
        'the followers commit nothing alone',
      );
      const { commitOffset } = group;
      let end = 0;
      void leader.commandLog!.extent({ topic: EVENTS, partition: 0 }).then(({ lastOffset }) => (end = lastOffset));
      world.queue.settle();
      world.runUntil(() => end > 0, 5000, 1);
      must(end >= commitOffset, 61, `a log that is committed up to ${commitOffset} is said to end at ${end}`);
    }
  },
};
