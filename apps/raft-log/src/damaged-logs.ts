import type { MetadataLeader } from '#cluster';
import { META_GROUP, type GroupId } from '#kernel';
import type { ReplicaNode } from '#replica';
import type { NodeProblem } from '#wire';

/** The other problems of a node must fit into its beat too. */
const PROBLEMS_MAX = 20;

/**
 * Returns a problem for each running replica in whose log a reader or the scrub has found damage. Such a replica goes on serving its other
 * offsets. Nothing is stored, because the scrub finds the damage again after a restart.
 */
export const damagedLogProblems = (node: ReplicaNode, leader: MetadataLeader | null): NodeProblem[] => {
  const damaged = node.groupIds().filter((id) => node.group(id)!.log.damaged.length > 0);
  return damaged.slice(0, PROBLEMS_MAX).map((id) => {
    const { log, configuration } = node.group(id)!;
    const [{ fromOffset, toOffset }, ...others] = log.damaged;
    const more = others.length > 0 ? `, and in other places` : '';
    const remedy =
      configuration.voters.length + configuration.learners.length > 1
        ? 'It is being repaired from the other nodes, if one of them has those records'
        : 'No other replica has those records, so fetches of them fail, and tails and consumers wait there: tideline backup saves the rest, and tideline salvage makes the log readable without them';
    const detail = `the log of ${nameOf(id, leader)} is damaged at offsets ${fromOffset} … ${toOffset - 1}${more}. ${remedy}`;
    return { code: 'copy-damaged', view: '', detail };
  });
};

const nameOf = (group: GroupId, leader: MetadataLeader | null): string => {
  for (const { name, partitions } of leader?.follower.metadata.topics.values() ?? [])
    if (partitions.includes(group)) return `${name}/${partitions.indexOf(group)}`;
  return group === META_GROUP ? 'the metadata' : `group ${group}`;
};
