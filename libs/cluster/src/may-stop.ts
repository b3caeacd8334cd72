import { META_GROUP, nodeOfCopy, type GroupId, type NodeId } from '#kernel';
import type { Configuration } from '#raft';
import type { Beat, StopVerdict } from '#wire';
import { Findings } from './findings.js';
import type { ClusterMetadata } from './metadata.js';
import { viewHostsOf } from './places.js';
import { ReportedCopies } from './reports.js';
import { missingViews, viewsHeldBy } from './view-handover.js';

export interface StopContext {
  readonly metadata: ClusterMetadata;
  /** The members of group 0. */
  readonly configuration: Pick<Configuration, 'voters' | 'outgoing'>;
  /** The last beats from before the question. They tell how far a replica must have come. */
  readonly earlier: ReadonlyMap<NodeId, Beat>;
  /** The beats that have arrived since the question. A node without one counts as stopped. */
  readonly beats: ReadonlyMap<NodeId, Beat>;
}

/** Decides whether every log keeps a majority that is up to date, and every view a host, while this node is stopped. Pure. */
export const decideStop = (id: NodeId, { metadata, configuration, earlier, beats }: StopContext): StopVerdict => {
  const [reasons, unavailable] = [new Findings(), new Findings()];
  const [before, reported] = [new ReportedCopies(earlier), new ReportedCopies(beats)];
  const faultOf = (node: NodeId, group: GroupId): string | null => {
    if (!beats.has(node)) return `node ${node} does not answer`;
    const log = reported.log(node, group);
    if (log?.state !== 'ready') return `the replica on node ${node} is ${log?.state ?? 'not open'}`;
    if (log.orphaned !== null) return `node ${node} knows no leader`;
    const leader = before.leaders.get(group)?.leader;
    const end = leader === undefined ? 0 : before.log(leader, group)!.endOffset;
    return log.endOffset < end ? `node ${node} is catching up` : null;
  };
  const checkLog = (name: string, group: GroupId, voters: readonly NodeId[]): void => {
    if (!voters.includes(id)) return;
    if (voters.length === 1) return unavailable.add(name, `node ${id} has the only replica`);
    const others = voters.filter((node) => node !== id);
    const faults = others.flatMap((node) => faultOf(node, group) ?? []);
    if ((others.length - faults.length) * 2 <= voters.length)
      reasons.add(name, `no majority would be left${faults.length > 0 ? `, since ${faults.join(' and ')}` : ''}`);
  };
  for (const voters of [configuration.voters, configuration.outgoing]) checkLog('the metadata', META_GROUP, voters);
  for (const partition of metadata.partitions) {
    const { group, name, place } = partition;
    checkLog(name, group, (reported.leaders.get(group)?.voters ?? place.voters).map(nodeOfCopy));
    const { hosts } = viewHostsOf(place, metadata.members.nodes);
    if (!hosts.includes(id) || viewsHeldBy(reported, id, partition).length === 0) continue;
    const remaining = hosts.filter((node) => node !== id);
    if (remaining.length === 0) {
      if (!place.voters.map(nodeOfCopy).includes(id)) unavailable.add(name, `node ${id} is the only host of the views`);
      continue;
    }
    const missing = missingViews(reported, partition, { from: id, remaining }, 'serves');
    for (const { view, stuck, obstacle } of missing) {
      const why = obstacle === undefined ? '' : ` (${obstacle})`;
      if (stuck === 'halted')
        reasons.add(name, `view ${view} has halted on the other hosts${why}, so give one of those the new code first`);
      else if (stuck === 'replaced')
        reasons.add(name, `only node ${id} runs the new version of view ${view}, so release it on another host first`);
      else if (stuck !== null && remaining.every((node) => beats.has(node)))
        unavailable.add(name, `only node ${id} has view ${view}`);
      else
        reasons.add(
          name,
          `no other host serves ${view === partition.topic.name ? 'the view' : `view ${view}`} yet${why}`,
        );
    }
  }
  return { reasons: reasons.sentences, unavailable: unavailable.sentences };
};
