import { nodeOfCopy, type NodeId } from '#kernel';
import type { ViewCopy } from '#wire';
import type { HandoverHosts, MissingView } from './derived-handover.js';
import type { ClusterMetadata, Partition } from './metadata.js';
import { viewHostsAfter, viewHostsOf } from './places.js';
import type { ReportedCopies } from './reports.js';

/* No host gives up a view before another has it. The log alone does not replace a view, since it may be trimmed and has no archive. Pure. */

type ViewedPartition = Pick<Partition, 'group' | 'topic'>;

/** The names of the partition's views that would be lost with this host. */
export const viewsHeldBy = (reported: ReportedCopies, node: NodeId, partition: ViewedPartition): string[] =>
  reported.viewsOf(node, partition.group).flatMap(([name, { lacks }]) => (lacks === 'source' ? [] : [name]));

/** A host reports no views in the first moments after its start. */
const hasReported = (reported: ReportedCopies, node: NodeId): boolean =>
  (reported.beats.get(node)?.views.length ?? 0) > 0;

/** Returns those of the hosts that are known to have been started without the view. */
export const hostsWithout = (reported: ReportedCopies, hosts: readonly NodeId[], view: string): NodeId[] =>
  hosts.filter(
    (node) =>
      (reported.beats.get(node)?.viewNames !== undefined || hasReported(reported, node)) && !reported.runs(node, view),
  );

/**
 * Returns the views of the partition that the leaving host has and the remaining ones lack. Any version stands in for another, and a
 * halted copy only for a halted one. `has` asks that one could restart with the view, archive included, and that all run it; `serves` only
 * that one answers now. A host that is away may have any view that the others are building.
 */
export const missingViews = (
  reported: ReportedCopies,
  partition: ViewedPartition,
  { from, remaining }: HandoverHosts,
  need: 'has' | 'serves' = 'has',
): MissingView[] => {
  const { group, topic } = partition;
  if (reported.beats.get(from)?.holds.includes('views') === false) return [];
  const isKnown = hasReported(reported, from);
  if (!isKnown && reported.beats.has(from) && remaining.some((node) => hasReported(reported, node)))
    return [{ view: '', stuck: null }];
  const theirs = remaining.flatMap((node) => reported.viewsOf(node, group));
  const mapView = topic.view.kind === 'map' ? [topic.name] : [];
  const names = isKnown ? viewsHeldBy(reported, from, partition) : [...mapView, ...theirs.map(([name]) => name)];
  const needsSnapshot = need === 'has' && reported.logStartOf(group) > 1;
  const missing = names.flatMap((view): MissingView[] => {
    const copies = theirs.flatMap(([name, copy]) => (name === view ? [copy] : []));
    const isHealthy = reported.viewsOf(from, group).some(([name, { state }]) => name === view && state === 'ready');
    const isWhole = ({ state, lacks, snapshotOffsets }: ViewCopy): boolean =>
      (state === 'ready' || (state === 'halted' && !isHealthy)) &&
      lacks === undefined &&
      (!needsSnapshot || snapshotOffsets.length > 0);
    const without = mapView.includes(view) ? [] : hostsWithout(reported, remaining, view);
    if (without.length === remaining.length || (need === 'has' && isKnown && without.length > 0))
      return [{ view, stuck: 'not-run' }];
    if (copies.some(isWhole)) return [];
    const are = (test: (copy: ViewCopy) => boolean): boolean => copies.length > 0 && copies.every(test);
    if (isHealthy && are(({ handsOverTo }) => handsOverTo !== undefined)) return [{ view, stuck: 'replaced' }];
    if (isHealthy && are(({ state }) => state === 'halted')) return [{ view, stuck: 'halted' }];
    return [{ view, stuck: are(({ lacks }) => lacks === 'source') ? 'unbuildable' : null }];
  });
  return [...missing, ...reported.derived.missingIn(group, { from, remaining })];
};

/** Returns the view for which a handover waits, or null. One for which an operator must act comes first. */
export const missingView = (
  reported: ReportedCopies,
  partition: ViewedPartition,
  hosts: HandoverHosts,
): MissingView | null => {
  const missing = [
    ...missingViews(reported, partition, hosts),
    ...reported.derived.readersOf(partition.topic.name, hosts.from),
  ];
  return missing.find(({ stuck }) => stuck !== null) ?? missing.find(({ obstacle }) => obstacle) ?? missing[0] ?? null;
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
