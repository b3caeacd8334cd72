import { OFFSET_SUMS } from '../checkers/same-outcomes.js';
import type { Machine } from '../machine.js';
import type { Script } from '../run.js';
import { must } from '../violation.js';
import type { World } from '../world.js';
import { elected, failFiles, others, requestNodeChange, settled, withAutomaticPlacement } from './stage.js';

/** Waits until the log is trimmed. Returns a function that gives its present hosts. */
const trimmedHosts = (world: World): (() => Machine[]) => {
  elected(world);
  const { group } = world.things[0];
  const hosts = () => world.machines.filter(({ id }) => world.topicFolders.hosts(group).includes(id));
  const isTrimmed = (): boolean => hosts().every((machine) => (machine.group(group)?.logStartOffset ?? 0) > 1);
  must(world.runUntil(isTrimmed, 60_000), 27, 'the log is not trimmed within a minute');
  return hosts;
};

/** 53: a replica of a trimmed log moves while no snapshot of its projection can be fetched. The old one must stay until that is possible. */
export const MOVED_PROJECTION: Script = {
  swarm: (swarm) => ({
    ...withAutomaticPlacement(4)(swarm),
    hasProjection: true,
    segmentBytes: 4096,
    snapshotEveryMs: 1500,
    valueBytesMax: 400,
  }),
  play(world) {
    const hosts = trimmedHosts(world);
    const [leaving] = hosts();
    const repair = failFiles(world.machines, `/${OFFSET_SUMS}@`);
    requestNodeChange(world, leaving, 'drain');
    world.run(10_000);
    must(hosts().includes(leaving), 53, 'a replica has left before its successor could build the projection');
    repair();
    settled(world);
  },
};

/** 53: the only node that runs a projection is drained. It must stay until the others have been started with it again. */
export const LAST_PROJECTION: Script = {
  swarm: MOVED_PROJECTION.swarm,
  play(world) {
    const hosts = trimmedHosts(world);
    const [leaving] = hosts();
    const restartOthers = (runsProjection: boolean): void => {
      for (const machine of others(world, leaving)) {
        machine.kill();
        machine.runsProjection = runsProjection;
        machine.start();
        world.run(1500);
      }
    };
    restartOthers(false);
    requestNodeChange(world, leaving, 'drain');
    world.run(8000);
    must(hosts().includes(leaving), 53, 'a replica has left with the last copy of the projection');
    restartOthers(true);
    settled(world);
  },
};
