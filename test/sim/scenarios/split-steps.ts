import { META_GROUP, randomBelow, type GroupId } from '#kernel';
import { groupsOf, type TopicEntry } from '#cluster';
import { batchChangesCount } from '#wire';

import { GROWING } from '../checkers/splits.js';
import type { Script } from '../run.js';
import { must } from '../violation.js';
import { setClocks, withAutomaticPlacement } from './stage.js';

/** After each step of two splits the power fails: on the leader of the metadata, of a parent or of a child, or on all nodes. */
export const CRASH_AFTER_EACH_STEP: Script = {
  swarm: (swarm) => ({
    ...withAutomaticPlacement(3)(swarm),
    clients: 1,
    snapshotEveryMs: 1500,
    hasSplits: true,
    hasSplitReaders: false,
  }),
  play(world, growing) {
    const countChanges = (group: GroupId): number =>
      world.record(group).committed.filter(({ bytes }) => batchChangesCount(bytes!)).length;
    for (const splits of [1, 2]) {
      const to = 2 ** splits;
      const steps: Record<string, (topic: TopicEntry) => boolean> = {
        announced: (topic) => groupsOf(topic).length >= to,
        prepared: ({ growth }) => growth?.isFencing === true,
        fenced: ({ partitions }) => countChanges(partitions[0]) >= splits,
        begun: (topic) => countChanges(groupsOf(topic)[to - 1]) > 0,
        published: () => false,
      };
      for (const [step, isTaken] of Object.entries(steps)) {
        const hasPassed = (): boolean => {
          const { topic } = growing!;
          return topic !== undefined && (topic.partitions.length >= to || isTaken(topic));
        };
        must(world.runUntil(hasPassed, 60_000, 1), 59, `split ${splits} is not ${step}`);
        const groups = groupsOf(growing!.topic!);
        const leaders = [META_GROUP, groups[0], groups.at(-1)!].map((group) => world.leader(group));
        const leader = leaders.at(randomBelow(world.rng, leaders.length + 1));
        const victims = leader ? [leader] : world.up;
        world.trace.note(`split ${splits} is ${step}: nodes ${victims.map(({ id }) => id).join(' ')} crash`);
        for (const victim of victims) victim.crash();
        world.queue.after(randomBelow(world.rng, 3000), 0, () => {
          for (const victim of victims) if (!victim.isUp) victim.start();
        });
      }
    }
  },
};

/** The same crashes, while a tail and a consumer group read the topic. */
export const CRASH_BESIDE_READERS: Script = {
  ...CRASH_AFTER_EACH_STEP,
  swarm: (swarm) => ({ ...CRASH_AFTER_EACH_STEP.swarm(swarm), hasSplitReaders: true }),
};

/** The parent's log is an hour ahead of the clocks when it is split. Its child can write no snapshot for a while, and then all nodes crash. */
export const CHILD_WITHOUT_SNAPSHOTS: Script = {
  swarm: CRASH_AFTER_EACH_STEP.swarm,
  play(world, growing) {
    const until = (what: string, holds: (topic: TopicEntry) => boolean): void => {
      const hasPassed = (): boolean => growing!.topic !== undefined && holds(growing!.topic);
      must(world.runUntil(hasPassed, 60_000, 1), 59, `the topic is not ${what}`);
    };
    const logStart = (): number => {
      const [group] = growing!.topic!.partitions;
      return world.leader(group)?.group(group)?.logStartOffset ?? 0;
    };
    const restartAll = (): void => {
      for (const machine of world.up) machine.crash();
      for (const machine of world.machines) machine.start();
    };
    growing!.maySplit = false;
    // The child cannot be built from the log alone.
    until('trimmed', () => logStart() > 1);
    // Running nodes follow a clock that is set only slowly.
    for (const offsetMs of [3_600_000, 0]) {
      setClocks(world, offsetMs);
      restartAll();
      world.run(4000);
    }
    let isFailing = true;
    for (const { disk } of world.machines) {
      const open = disk.openSync.bind(disk);
      disk.openSync = (path, options) => {
        if (isFailing && path.includes(`/${GROWING}-1/`)) throw Object.assign(new Error(path), { code: 'EIO' });
        return open(path, options);
      };
    }
    growing!.maySplit = true;
    until('split', ({ partitions }) => partitions.length > 1);
    world.run(15_000);
    isFailing = false;
    restartAll();
  },
};
