import { META_GROUP, randomBelow } from '#kernel';
import type { ViewType } from '#views';
import { SYSTEM_USER } from '../../../apps/gateway/src/access/user.js';
import { ask } from '../ask.js';
import { FirstTallies, SecondTallies, TALLIES, checkVersionStart } from '../checkers/version-starts.js';
import type { Machine } from '../machine.js';
import type { Script } from '../run.js';
import { must } from '../violation.js';
import type { World } from '../world.js';
import { topicOf, until } from './split-steps.js';
import { TOPIC, announceSplit, createTopic } from './split-writers.js';
import { withAutomaticPlacement } from './stage.js';

const INVARIANT = 66;
/** The owner of the writer's events. */
const OWNER = 751;
const WRITE_EVERY_MS = 80;
/** A machine that crashes sooner after its start leaves the checkers with shadows of its logs that are no longer written. */
const BOOT_MS = 100;
const KEYS = 12;
const WAIT_MS = 60_000;

/** Appends events through random nodes, until the returned function is called. */
const keepWriting = (world: World): (() => void) => {
  let isWriting = true;
  let written = 0;
  const asker = { world, owner: OWNER, rng: world.rng, patienceMs: 1000 };
  const write = (): void => {
    if (!isWriting) return;
    const key = Buffer.from(`k${randomBelow(world.rng, KEYS)}`);
    const value = Buffer.from(`event ${written++}`);
    ask(
      asker,
      ({ gateway }) =>
        gateway?.writes.append(SYSTEM_USER, TOPIC, [{ key, value }], { acks: 'quorum', idempotencyKey: null }) ?? null,
      () => world.queue.after(WRITE_EVERY_MS, OWNER, write),
    );
  };
  write();
  return () => void (isWriting = false);
};

/** Gives the nodes new code one by one. Each loses power once more while it begins the version, and sometimes another node does too. */
const release = (world: World, view: ViewType): void => {
  const restart = (machine: Machine): void => {
    machine.crash();
    machine.start();
    world.run(BOOT_MS);
  };
  for (const machine of world.machines) {
    machine.ownViews = [view];
    restart(machine);
    world.run(randomBelow(world.rng, 2500));
    restart(machine);
    if (randomBelow(world.rng, 3) === 0) restart(world.machines[randomBelow(world.rng, world.machines.length)]);
    world.run(randomBelow(world.rng, 6000));
  }
};

/** Waits until all hosts serve the version, and compares each partition with the log. */
const expectServed = (world: World, version: number): void => {
  const servedBy = ({ views }: Machine) => views?.hosted.find(TALLIES) ?? null;
  const isServed = (machine: Machine): boolean => {
    const view = servedBy(machine);
    const topic = topicOf(world, TOPIC);
    return (
      view?.definition!.version === version &&
      topic?.growth === undefined &&
      view.partitions.length === topic?.partitions.length &&
      view.partitions.every(
        (hosted, partition) =>
          hosted?.view.partitions === view.partitions.length &&
          hosted.view.offset >= world.record(topic.partitions[partition]).committed.at(-1)!.lastOffset,
      )
    );
  };
  must(
    world.runUntil(() => world.machines.every(isServed), WAIT_MS),
    INVARIANT,
    () =>
      `version ${version} is not served: ${JSON.stringify(world.machines.map(({ views }) => views?.hosted.problems))}`,
  );
  const logs = topicOf(world, TOPIC)!.partitions.map((group) =>
    world.record(group).committed.map(({ bytes }) => Buffer.from(bytes!)),
  );
  for (const machine of world.machines)
    for (const hosted of servedBy(machine)!.partitions)
      checkVersionStart(machine.id, hosted!.partition, hosted!.projection!, logs);
};

/**
 * A view is added to a topic that is written and trimmed all the time, and is then migrated. With `splits`, the topic is split at a random
 * one of these steps.
 */
export const versionsOfView = (splits: boolean): Script => ({
  swarm: (swarm) => ({ ...withAutomaticPlacement(3)(swarm), clients: 1, snapshotEveryMs: 1500, isUpgraded: false }),
  play(world) {
    const group = createTopic(world);
    const retention = { ms: 3000, bytes: null };
    void world
      .leader(META_GROUP)!
      .leader!.alterTopic({ group, retention })
      .catch(() => undefined);
    const stopWriting = keepWriting(world);
    const isTrimmed = (): boolean => world.machines.every((machine) => (machine.group(group)?.logStartOffset ?? 0) > 1);
    must(world.runUntil(isTrimmed, WAIT_MS), 27, 'the log is not trimmed within a minute');
    const splitStep = splits ? randomBelow(world.rng, 4) : -1;
    if (splitStep === 0) {
      announceSplit(world, group);
      until(world, TOPIC, 'split', ({ partitions }) => partitions.length > 1);
    }
    release(world, FirstTallies);
    expectServed(world, 1);
    if (splitStep === 1 || splitStep === 2) announceSplit(world, group);
    if (splitStep === 1) until(world, TOPIC, 'split', ({ partitions }) => partitions.length > 1);
    release(world, SecondTallies);
    if (splitStep === 3) announceSplit(world, group);
    expectServed(world, 2);
    stopWriting();
  },
});
