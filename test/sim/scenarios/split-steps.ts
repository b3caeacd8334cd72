import { META_GROUP, nodeOfCopy, randomBelow, type GroupId } from '#kernel';
import { groupsOf, type TopicEntry } from '#cluster';
import { batchChangesCount } from '#wire';

import { GROWING } from '../checkers/splits.js';
import type { Script } from '../run.js';
import { must } from '../violation.js';
import type { World } from '../world.js';
import { failFiles, heal, hide, others, requestNodeChange, setClocks, withAutomaticPlacement } from './stage.js';

/** The topic, as the leader of the metadata knows it. */
export const topicOf = (world: World, name: string): TopicEntry | undefined =>
  world.leader(META_GROUP)?.controller?.metadata.topics.get(name);

/** Runs the world until the topic is in the state that `what` names, and returns the topic. */
export const until = (world: World, name: string, what: string, holds: (topic: TopicEntry) => boolean): TopicEntry => {
  const hasPassed = (): boolean => {
    const topic = topicOf(world, name);
    return topic !== undefined && holds(topic);
  };
  must(world.runUntil(hasPassed, 60_000, 1), 59, `the topic is not ${what}`);
  return topicOf(world, name)!;
};

const untilTrimmed = (world: World): TopicEntry =>
  until(world, GROWING, 'trimmed', ({ partitions: [id] }) => (world.leader(id)?.group(id)?.logStartOffset ?? 0) > 1);

const restartAll = (world: World): void => {
  for (const machine of world.up) machine.crash();
  for (const machine of world.machines) machine.start();
};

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

/** No majority is up until the faults end, so the writers wait for a topic that can be created only then. */
export const CREATED_AFTER_THE_FAULTS: Script = {
  swarm: CRASH_BESIDE_READERS.swarm,
  play(world) {
    for (const machine of world.up.slice(1)) machine.crash();
    world.run(2000);
  },
};

/** The parent's log is an hour ahead of the clocks when it is split. Its child can write no snapshot for a while, and then all nodes crash. */
export const CHILD_WITHOUT_SNAPSHOTS: Script = {
  swarm: CRASH_AFTER_EACH_STEP.swarm,
  play(world, growing) {
    growing!.maySplit = false;
    // The child cannot be built from the log alone.
    untilTrimmed(world);
    // Running nodes follow a clock that is set only slowly.
    for (const offsetMs of [3_600_000, 0]) {
      setClocks(world, offsetMs);
      restartAll(world);
      world.run(4000);
    }
    const repair = failFiles(world.machines, `/${GROWING}-1/`);
    growing!.maySplit = true;
    until(world, GROWING, 'split', ({ partitions }) => partitions.length > 1);
    world.run(15_000);
    repair();
    restartAll(world);
  },
};

/** A split is announced while the only replica of its trimmed parent moves. The child can write no snapshot for a while, and then all nodes crash. */
export const PARENT_ON_THE_MOVE: Script = {
  swarm: (swarm) => ({ ...CRASH_AFTER_EACH_STEP.swarm(swarm), nodes: 2, voters: 2, isUpgraded: false }),
  play(world, growing) {
    growing!.maySplit = false;
    const [parent] = untilTrimmed(world).partitions;
    const leaving = world.leader(parent)!;
    const resumeMove = failFiles(others(world, leaving), `/${GROWING}-0/`);
    const repair = failFiles(world.machines, `/${GROWING}-1/`);
    requestNodeChange(world, leaving, 'drain');
    until(world, GROWING, 'moving', () => world.topicFolders.places.get(parent)!.move !== null);
    growing!.maySplit = true;
    until(world, GROWING, 'growing', ({ growth }) => growth !== undefined);
    resumeMove();
    until(world, GROWING, 'split', ({ partitions }) => partitions.length > 1);
    world.run(15_000);
    repair();
    restartAll(world);
    until(world, GROWING, 'settled', ({ isSettling }) => !isSettling);
    requestNodeChange(world, leaving, 'stay');
  },
};

/** A node restarts when the second split is announced. No snapshot can be read, so it passes the first fence again. */
export const HOST_TWO_SPLITS_BEHIND: Script = {
  // With readers the topic keeps its whole log.
  swarm: CRASH_BESIDE_READERS.swarm,
  play(world) {
    const [late, ...rest] = world.machines;
    const repairLate = failFiles([late], `/${GROWING}-`);
    until(world, GROWING, 'growing again', (topic) => groupsOf(topic).length > 2);
    const repairRest = failFiles(rest, `/${GROWING}-`);
    late.crash();
    late.start();
    until(world, GROWING, 'split twice', ({ partitions }) => partitions.length > 2);
    repairLate();
    repairRest();
  },
};

/**
 * A region with a far replica is cut off at a random step of the first split. Home finishes and settles it alone (40). The region catches up
 * during the second split, and its host must then have exactly its entries.
 */
export const REGION_CUT_OFF: Script = {
  swarm: (swarm) => ({
    ...CRASH_AFTER_EACH_STEP.swarm(swarm),
    nodes: 4,
    voters: 4,
    regions: 2,
    isUpgraded: false,
    thinkMs: 1000,
  }),
  play(world, growing) {
    const far = world.machines[3];
    growing!.maySplit = false;
    until(world, GROWING, 'in both regions', ({ partitions: [group] }) => {
      const { voters = [], learners = [] } = world.leader(group)?.group(group)?.configuration ?? {};
      return voters.length === 3 && learners.some((name) => nodeOfCopy(name) === far.id);
    });
    growing!.maySplit = true;
    const hasStep = (group: GroupId): boolean => Boolean(world.leader(group)?.group(group)?.state.split);
    const steps: ((topic: TopicEntry) => boolean)[] = [
      ({ growth }) => growth !== undefined,
      ({ growth }) => growth?.isFencing === true,
      ({ partitions }) => hasStep(partitions[0]),
      ({ growth }) => growth !== undefined && hasStep(growth.children[0]),
    ];
    until(world, GROWING, 'at its step', steps[randomBelow(world.rng, steps.length)]);
    hide(world, far);
    until(world, GROWING, 'settled', ({ splits, isSettling }) => splits !== undefined && !isSettling);
    heal(world);
    until(world, GROWING, 'split twice', ({ partitions }) => partitions.length > 2);
  },
};
