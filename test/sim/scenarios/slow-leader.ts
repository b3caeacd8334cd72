import { MAX_TIMESTAMP } from '#kafka';
import { META_GROUP } from '#kernel';
import { batchIsControl } from '#wire';
import { SYSTEM_USER } from '../../../apps/gateway/src/access/user.js';
import type { KafkaCall } from '../../../apps/gateway/src/kafka/handlers/handler.js';
import { listOffsetsHandler } from '../../../apps/gateway/src/kafka/handlers/list-offsets.js';
import type { Machine } from '../machine.js';
import { EVENTS } from '../place.js';
import type { Script } from '../run.js';
import { must } from '../violation.js';
import type { World } from '../world.js';
import { elected, others, quiet } from './stage.js';

const SLOW = { latencyMsMin: 40, latencyMsMax: 60 };

/** Asks a gateway for the record with the latest log time, as Kafka's clients do. Returns -1 for "no such record". */
const offsetOfLatestTime = (world: World, { gateway: services }: Machine): number => {
  const request = { topics: [{ name: EVENTS, partitions: [{ partition: 0, timestamp: MAX_TIMESTAMP }] }] };
  const call = { server: { services }, client: { user: SYSTEM_USER } } as unknown as KafkaCall;
  let offset: number | undefined;
  void Promise.resolve(listOffsetsHandler.answer(request as never, call)).then((answer) => {
    offset = answer?.topics?.[0].partitions?.[0].offset ?? -1;
  });
  world.queue.settle();
  world.runUntil(() => offset !== undefined, 5000, 1);
  return offset ?? -1;
};

/** 61: the followers' disks form the majority, so the leader acknowledges writes before it can read them. Then a follower lags. */
export const SLOW_LEADER: Script = {
  swarm: quiet,
  play(world) {
    elected(world);
    const configs = { 'message.timestamp.type': 'LogAppendTime' };
    world.run(1000);
    void world.leader(META_GROUP)!.leader!.alterTopic({ group: world.events.group, configs });
    world.run(2000);
    const leader = world.leader(world.events.group)!;
    Object.assign(leader.disk.faults, SLOW);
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
    const [follower] = others(world, leader);
    Object.assign(leader.disk.faults, world.swarm.disk);
    Object.assign(follower.disk.faults, SLOW);
    const lastRecord = (): number =>
      world.record(world.events.group).committed.findLast(({ bytes }) => !batchIsControl(bytes!))!.lastOffset;
    const lags = (): boolean => follower.group(world.events.group)!.readableOffset < lastRecord();
    for (let round = 0; round < 5; round++) {
      must(world.runUntil(lags, 20_000, 1), 27, 'the slow follower does not lag');
      const last = lastRecord();
      const found = offsetOfLatestTime(world, follower);
      must(found >= last, 61, `a lookup of the latest time gives offset ${found}, and ${last} was committed before`);
    }
  },
};
