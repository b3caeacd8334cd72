import type { GroupId, NodeId } from '#kernel';
import { sameMembers } from '#raft';
import type { ClusterMetadata, Partition } from './metadata.js';
import { viewHostsOf } from './places.js';
import type { Place } from './records.js';
import { regionsOf } from './regions.js';
import type { ReportedCopies } from './reports.js';
import { isMemoryNearlyFull, memoryLeftOf, type MemoryLeft } from './room.js';
import { missingView, viewsHeldBy } from './view-handover.js';

/* Which nodes without logs host the views of a partition, and what hosts can take on. Pure. */

/** Returns what each node that is up can host beyond the views that it has, and those that it is building or is about to. */
export const memoryLeftByNode = (metadata: ClusterMetadata, reported: ReportedCopies): Map<NodeId, MemoryLeft> => {
  const left = new Map([...reported.beats].map(([id, beat]) => [id, memoryLeftOf(beat)]));
  for (const { group, place } of metadata.partitions) {
    const { hosts, nextHosts } = viewHostsOf(place, metadata.members.nodes);
    const most = reported.mostViewBytes(group);
    for (const id of [...hosts, ...nextHosts]) reserve(left, id, most - reported.viewBytes(id, group));
  }
  return left;
};

const reserve = (left: Map<NodeId, MemoryLeft>, id: NodeId, bytes: number): void => {
  const room = left.get(id);
  if (room === undefined) return;
  left.set(id, { toLimit: Math.max(0, room.toLimit - bytes), toWarning: Math.max(0, room.toWarning - bytes) });
};

/** Returns the test whether a node hosts views, but was started without one that the partition's present hosts have. */
export const lacksViewsOf = (
  { members }: ClusterMetadata,
  reported: ReportedCopies,
  partition: Partition,
): ((node: NodeId) => boolean) => {
  let held: readonly string[] | undefined;
  return (node) => {
    held ??= viewHostsOf(partition.place, members.nodes).hosts.flatMap((host) =>
      viewsHeldBy(reported, host, partition),
    );
    return (
      reported.beats.get(node)?.holds.includes('views') === true && held.some((view) => !reported.runs(node, view))
    );
  };
};

interface HostsNow {
  /** The number of hosts that the partition is to have, as far as there are nodes. */
  readonly copies: number;
  /** Nodes without logs that may host the views, the best first. */
  readonly candidates: readonly NodeId[];
  /** The node is drained, is to be removed, or has been away for too long. */
  readonly isLeaving: (node: NodeId) => boolean;
  /** Whether the partition's views answer on the node. */
  readonly serves: (node: NodeId) => boolean;
  /** Whether the remaining hosts have all views of this one. */
  readonly isReplaced: (node: NodeId) => boolean;
}

/**
 * The nodes without logs that are to host a partition's views. A leaving host stays until its successors serve and have all that it has.
 * So does a host that is lost, because a node that returns and is no longer a host deletes its snapshots.
 */
export const decideHosts = (
  hosts: readonly NodeId[],
  { copies, candidates, isLeaving, serves, isReplaced }: HostsNow,
): NodeId[] => {
  const staying = hosts.filter((id) => !isLeaving(id));
  const others = candidates.filter((id) => !hosts.includes(id));
  const coming = others.slice(0, Math.max(0, copies - staying.length));
  const areServing = coming.length === 0 && staying.length > 0 && staying.every(serves);
  return [...staying, ...hosts.filter((id) => isLeaving(id) && !(areServing && isReplaced(id))), ...coming];
};

/** Returns the places whose hosts change. A new host builds its views from the log and the old hosts' snapshots. */
export const placeViews = (
  metadata: ClusterMetadata,
  reported: ReportedCopies,
  lost: ReadonlySet<NodeId>,
): ReadonlyMap<GroupId, Place> => {
  const { nodes } = metadata.members;
  const changed = new Map<GroupId, Place>();
  const present = [...nodes.values()].filter(({ holds, state }) => !holds.includes('log') && state !== 'gone');
  if (present.length === 0) return changed;
  const isLeaving = (id: NodeId): boolean => lost.has(id) || (nodes.get(id)?.leaving ?? null) !== null;
  const usable = present
    .map(({ id }) => id)
    .filter((id) => !isLeaving(id) && reported.beats.has(id) && !isMemoryNearlyFull(reported.beats.get(id)!.memory));
  const left = memoryLeftByNode(metadata, reported);
  const hosted = new Map(usable.map((id) => [id, 0]));
  for (const { hosts } of metadata.places.values())
    for (const id of hosts) if (hosted.has(id)) hosted.set(id, hosted.get(id)! + 1);
  for (const partition of metadata.partitions) {
    const { group, topic, place } = partition;
    // A place that names no hosts is on all of these nodes. It names them once one is to leave and another to stay.
    if (place.hosts.length === 0) {
      if (present.some(({ leaving }) => leaving !== null) && present.some(({ leaving }) => leaving === null))
        changed.set(group, { ...place, hosts: present.map(({ id }) => id) });
      continue;
    }
    const bytes = reported.mostViewBytes(group);
    const remaining = viewHostsOf(place, nodes).hosts.filter((id) => !isLeaving(id));
    const lacksViews = lacksViewsOf(metadata, reported, partition);
    const rank = (id: NodeId): number => Number(lacksViews(id));
    const candidates = usable
      .filter((id) => !place.hosts.includes(id) && bytes <= left.get(id)!.toLimit)
      .toSorted((a, b) => rank(a) - rank(b) || hosted.get(a)! - hosted.get(b)! || a - b);
    // A child needs its parent's snapshots from before the fence, which a successor does not fetch.
    const isAtFence = topic.growth?.isFencing === true || topic.isSettling === true;
    const { home, far } = regionsOf(topic, metadata.members);
    const hosts = [home, ...far].flatMap((region) => {
      const isNear = (id: NodeId): boolean => region === null || nodes.get(id)?.region === region;
      const near = place.hosts.filter((id) => isNear(id) && nodes.get(id)?.state !== 'gone');
      return decideHosts(near, {
        copies: region === home ? topic.copies : 1,
        candidates: candidates.filter(isNear),
        isLeaving,
        serves: (id) =>
          reported.beats.has(id) && !reported.isFetchingViews(id, group) && isOpenOn(reported, id, partition),
        isReplaced: (from) =>
          !(isAtFence && reported.beats.has(from)) && missingView(reported, partition, { from, remaining }) === null,
      });
    });
    if (hosts.length === 0 || sameMembers(hosts, place.hosts)) continue;
    for (const id of hosts.filter((each) => !place.hosts.includes(each))) {
      hosted.set(id, hosted.get(id)! + 1);
      reserve(left, id, bytes);
    }
    changed.set(group, { ...place, hosts });
  }
  return changed;
};

/** Whether the topic's own view, if it has one, answers on the node or never can. */
const isOpenOn = (reported: ReportedCopies, node: NodeId, { group, topic }: Partition): boolean => {
  const view = reported.view(node, topic.name, group);
  return topic.view.kind !== 'map' || (view !== undefined && (view.state !== 'building' || view.lacks === 'source'));
};
