import { META_GROUP, nodeOfCopy, type NodeId } from '#kernel';
import type { SharedWindow } from '#raft';
import type { Group } from './group.js';
import type { ReplicaLimits } from './replica-limits.js';

/** A learner with less than this part of a message in flight is sent more at once, so a partition with few writes does not wait behind busy ones. */
const OWN_PART_OF_MESSAGE = 1 / 16;

/**
 * Limits the bytes in flight to all learners on one node together. They share one connection, whose buffer drops frames when it is full, and which may be
 * slower than the writes. The metadata are not counted and never wait.
 */
export class LearnerWindow implements SharedWindow {
  constructor(
    private readonly groups: ReadonlyMap<number, Group>,
    private readonly limits: ReplicaLimits,
  ) {}

  holdsBack(learner: NodeId, inflightBytes: number): boolean {
    return inflightBytes >= this.limits.messageBytesMax * OWN_PART_OF_MESSAGE && this.isFull(learner);
  }

  isFull(learner: NodeId): boolean {
    const node = nodeOfCopy(learner);
    let bytes = 0;
    for (const { id, configuration, core } of this.groups.values()) {
      if (id === META_GROUP) continue;
      for (const copy of configuration.learners) if (nodeOfCopy(copy) === node) bytes += core.inflightBytesTo(copy);
    }
    return bytes >= this.limits.learnersInflightBytesMax;
  }
}
