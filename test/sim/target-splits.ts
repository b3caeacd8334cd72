import { META_GROUP } from '#kernel';
import type { World } from './world.js';

const OPERATE_EVERY_MS = 300;
const PARTITIONS_LAST = 8;
/** The records that arrive between two splits. */
const RECORDS_BEFORE_SPLIT = 6;

/** In a run with splits, doubles the partitions of a topic that the cluster itself writes, whenever some more records have arrived. */
export const splitWhileWritten = (world: World, name: string, arrived: () => number): void => {
  let arrivedAtSplit = 0;
  const operate = (): void => {
    if (!world.swarm.hasSplits || world.queue.now >= world.swarm.safetyMs) return;
    world.queue.after(OPERATE_EVERY_MS, 0, operate);
    const machine = world.leader(META_GROUP);
    const topic = machine?.controller?.metadata.topics.get(name);
    if (topic === undefined || topic.partitions.length >= PARTITIONS_LAST) return;
    if (topic.growth !== undefined) arrivedAtSplit = arrived();
    else if (arrived() >= arrivedAtSplit + RECORDS_BEFORE_SPLIT) {
      const change = { group: topic.partitions[0], partitions: 2 * topic.partitions.length };
      machine!.leader!.alterTopic(change).catch(() => undefined);
    }
  };
  operate();
};
