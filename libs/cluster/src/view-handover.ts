import { nodeOfCopy, type NodeId } from '#kernel';
import type { ViewCopy } from '#wire';
import type { ClusterMetadata, Partition } from './metadata.js';
import { viewHostsAfter, viewHostsOf } from './places.js';
import type { ReportedCopies } from './reports.js';

/* No host gives up a view before another has it. The log alone does not replace a view, since it may be trimmed and has no archive. Pure. */

type ViewedPartition = Pick<Partition, 'group' | 'topic'>;

/** A view that no remaining host has yet. */
export interface MissingView {
  /** Without a version. Empty if the leaving host has not reported its views yet. */
  readonly view: string;
  /** True if no remaining host runs the view, or none can build it, so that waiting does not help. */
  readonly isStuck: boolean;
}

/** The names of the partition's views that would be lost with this host. */
export const viewsHeldBy = (reported: ReportedCopies, node: NodeId, partition: ViewedPartition): string[] =>
  reported.viewsOf(node, partition.group).flatMap(([name, { lacks }]) => (lacks === 'source' ? [] : [name]));

/**
 * Returns a view of the partition that the leaving host has and none of the remaining ones, or null. Any version stands in for another.
 * A host has a view if it could restart with it, archive included; `serves` asks only that it answers now. A host that is away may have
 * any view that the others are building.
 */
export const missingView = (
  reported: ReportedCopies,
  partition: ViewedPartition,
  { from, remaining }: { readonly from: NodeId; readonly remaining: readonly NodeId[] },
  need: 'has' | 'serves' = 'has',
): MissingView | null => {
  const { group, topic } = partition;
  const own = reported.beats.get(from);
  if (own?.holds.includes('views') === false) return null;
  const theirs = remaining.flatMap((node) => reported.viewsOf(node, group));
  // A host reports no views in the first moments after its start.
  if (own?.views.length === 0 && remaining.some((node) => (reported.beats.get(node)?.views.length ?? 0) > 0))
    return { view: '', isStuck: false };
  const names =
    own === undefined || own.views.length === 0
      ? [...(topic.view.kind === 'map' ? [topic.name] : []), ...theirs.map(([name]) => name)]
      : viewsHeldBy(reported, from, partition);
  const needsSnapshot = need === 'has' && reported.logStartOf(group) > 1;
  const isWhole = ({ state, lacks, snapshotOffsets }: ViewCopy): boolean =>
    (state === 'ready' || state === 'halted') && lacks === undefined && (!needsSnapshot || snapshotOffsets.length > 0);
  const missing = names
    .map((view) => ({ view, copies: theirs.flatMap(([name, copy]) => (name === view ? [copy] : [])) }))
    .filter(({ copies }) => !copies.some(isWhole))
    .map(({ view, copies }) => ({
      view,
      isStuck:
        copies.length > 0
          ? copies.every(({ lacks }) => lacks === 'source')
          : remaining.every((node) => !reported.runs(node, view)),
    }));
  return missing.find(({ isStuck }) => isStuck) ?? missing[0] ?? null;
};

/** A host that is to give up a partition's views, and has not done so yet. */
export interface Handover {
  readonly partition: Partition;
  readonly from: NodeId;
  /** The hosts that remain. */
  readonly remaining: readonly NodeId[];
  /** Null if the handover waits only for further hosts. */
  readonly missing: MissingView | null;
}

const stayingOf = (hosts: readonly NodeId[], { members }: Pick<ClusterMetadata, 'members'>): NodeId[] =>
  hosts.filter((id) => (members.nodes.get(id)?.leaving ?? null) === null);

/** Returns the handover for which the partition's move waits, or null. A replica that is away holds no move back. */
export const handoverOfMove = (
  metadata: Pick<ClusterMetadata, 'members'>,
  reported: ReportedCopies,
  partition: Partition,
): Handover | null => {
  const { place } = partition;
  if (place.move === null) return null;
  const after = viewHostsAfter(place, metadata.members.nodes);
  const remaining = stayingOf(after, metadata);
  for (const from of place.move.out.map(nodeOfCopy).filter((id) => reported.beats.has(id) && !after.includes(id))) {
    const missing = missingView(reported, partition, { from, remaining });
    if (missing !== null) return { partition, from, remaining, missing };
  }
  return null;
};

/** The handovers of the nodes without logs that are drained or to be removed. */
export const handoversOf = (metadata: ClusterMetadata, reported: ReportedCopies): Handover[] => {
  const { nodes } = metadata.members;
  const isMaterializer = (id: NodeId): boolean => nodes.get(id)?.holds.includes('log') === false;
  const present = [...nodes.values()].filter(({ id, state }) => isMaterializer(id) && state !== 'gone');
  const leaving = present.filter((node) => node.leaving !== null).map(({ id }) => id);
  if (leaving.length === 0) return [];
  return metadata.partitions.flatMap((partition) => {
    const { hosts } = viewHostsOf(partition.place, nodes);
    const remaining = stayingOf(hosts, metadata);
    return leaving
      .filter((from) => hosts.includes(from))
      .map((from) => ({ partition, from, remaining, missing: missingView(reported, partition, { from, remaining }) }))
      .filter(({ missing }) => missing !== null || remaining.some(isMaterializer));
  });
};
