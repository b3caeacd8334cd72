import { OFFSET_SUMS } from '../checkers/same-outcomes.js';
import type { Script } from '../run.js';
import { must } from '../violation.js';
import { elected, failFiles, requestNodeChange, settled, withAutomaticPlacement } from './stage.js';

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
    elected(world);
    const { group } = world.things[0];
    const hosts = () => world.machines.filter(({ id }) => world.topicFolders.hosts(group).includes(id));
    const isTrimmed = (): boolean => hosts().every((machine) => (machine.group(group)?.logStartOffset ?? 0) > 1);
    must(world.runUntil(isTrimmed, 60_000), 27, 'the log is not trimmed within a minute');
    const [leaving] = hosts();
    const repair = failFiles(world.machines, `/${OFFSET_SUMS}@`);
    requestNodeChange(world, leaving, 'drain');
    world.run(10_000);
    must(hosts().includes(leaving), 53, 'a replica has left before its successor could build the projection');
    repair();
    settled(world);
  },
};
