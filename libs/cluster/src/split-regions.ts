import { LEVEL_OF, nodeOfCopy, type GroupId, type NodeId } from '#kernel';
import type { ClusterStatus } from '#wire';
import type { ClusterMetadata } from './metadata.js';
import { keptCopies } from './places.js';
import type { NodeRecord } from './records.js';
import { canElect } from './recovery.js';
import { NEXT_BEAT_MS, type Reports } from './reports.js';

/*
 * A recovery revives the metadata and each log at the point that a surviving node has reached. So each step of a split must reach the
 * other regions before the next one begins, and whatever survives is then a state from which the split can go on. For the same reason,
 * children get far replicas beside those of their parents. The topic's calls wait about two more round trips between the regions. Pure.
 */

/** Returns the nodes whose replicas would be revived if the region with most of the partition's voters were lost. */
export const standbysOf = (group: GroupId, { places, members }: ClusterMetadata): NodeRecord[] => {
  const place = places.get(group);
  if (place === undefined) return [];
  const regionOf = (id: NodeId): string | undefined => members.nodes.get(id)?.region;
  const voting = place.voters
    .map((name) => regionOf(nodeOfCopy(name)))
    .find((region) => !canElect({ voters: place.voters, outgoing: [] }, (id) => regionOf(id) !== region));
  if (!voting) return [];
  const nodes = keptCopies(place).flatMap((name) => members.nodes.get(nodeOfCopy(name)) ?? []);
  return nodes.filter(({ region, state }) => region !== '' && region !== voting && state !== 'gone');
};

/** One problem for each region whose logs, by their last reports, lack a published split. */
export const lackedSplitProblems = (
  metadata: ClusterMetadata,
  reports: Reports,
  nowMs: number,
): ClusterStatus['problems'] => {
  if (metadata.members.level < LEVEL_OF.splitRegions) return [];
  const counts = new Map<NodeId, ReadonlyMap<GroupId, number>>();
  const countOn = ({ id, directory }: NodeRecord, group: GroupId): number | undefined => {
    if (!counts.has(id))
      counts.set(id, new Map(reports.beatOf(directory)?.logs.map((log) => [log.group, log.partitions ?? 0])));
    return counts.get(id)!.get(group);
  };
  const lacked = new Map<string, Set<string>>();
  for (const { group, topic } of metadata.partitions) {
    const split = topic.splits?.at(-1);
    if (split === undefined || nowMs - split.atMs < NEXT_BEAT_MS) continue;
    const standbys = standbysOf(group, metadata);
    for (const { region } of standbys) {
      const reported = standbys.flatMap((node) => (node.region === region ? (countOn(node, group) ?? []) : []));
      if (reported.length > 0 && Math.max(...reported) < split.to)
        lacked.set(region, (lacked.get(region) ?? new Set()).add(topic.name));
    }
  }
  return [...lacked].map(([region, names]) => ({
    code: 'region-lacks-split',
    detail: `region ${region} has not got the last split of ${[...names].join(', ')} yet: until it has, it may be unable to take over if home is lost`,
  }));
};
