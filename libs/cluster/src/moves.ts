import { NO_NODE, nodeOfCopy, type GroupId, type NodeId } from '#kernel';
import { sameMembers, type ConfigurationTarget } from '#raft';
import type { LogCopy, ViewCopy } from '#wire';
import { balance, spreadLeaders, type BalancedNode, type BalancedPartition } from './balance.js';
import { copiesAmong } from './departures.js';
import { lostNodes } from './membership.js';
import type { ClusterMetadata, Partition } from './metadata.js';
import { copiesIn, keptCopies, viewHostsOf } from './places.js';
import { groupsOf, type NodeRecord, type Place } from './records.js';
import { FarPlaces, regionsOf } from './regions.js';
import { ReportedCopies, leadersIn, type LeadingCopy, type Reports } from './reports.js';
import { isDiskNearlyFull, isMemoryNearlyFull } from './room.js';
import { topicsBeingSplit } from './splits.js';
import { handoverOfMove } from './view-handover.js';
import { lacksViewsOf, memoryLeftByNode, placeViews } from './view-hosts.js';

/** A partition whose copies may move, with what the nodes have reported of it. */
export interface MovingPartition {
  readonly place: Place;
  /** null: the partition has no leader. */
  readonly leading: LeadingCopy | null;
  /** The partition's copy on a node; undefined: the node has reported none. */
  readonly log: (node: NodeId) => Pick<LogCopy, 'name' | 'state' | 'logStartOffset'> | undefined;
  /** The partition's view on a node; null: its topic has none. */
  readonly view: ((node: NodeId) => Pick<ViewCopy, 'state' | 'snapshotOffsets' | 'lacks'> | undefined) | null;
  /** Whether a node has yet to fetch one of the partition's views, projections included, which an old copy would take with it. */
  readonly isFetchingViews: (node: NodeId) => boolean;
  /** Whether an old copy's node has a view that no remaining host has. */
  readonly holdsLastView: boolean;
  /** Nodes that are to have no copies: drained, removed, or away for too long. */
  readonly isLeaving: (node: NodeId) => boolean;
}

export type MoveStep =
  /** The partition's leader is asked to change the members, or to hand over. */
  | { readonly kind: 'members'; readonly from: ConfigurationTarget; readonly to: ConfigurationTarget }
  | { readonly kind: 'leader'; readonly to: NodeId }
  /** The new place is recorded. */
  | { readonly kind: 'place'; readonly place: Place };

const NO_MOVE: NonNullable<Place['move']> = { in: [], out: [] };

/**
 * The next step of a move, or null if it has to wait. Each step follows from the metadata and the beats and is idempotent, so a new leader
 * of group 0 continues where the previous one stopped. Pure.
 *
 *     1  the new copies, and the old ones that they replace, are recorded
 *     2  the nodes of the new copies open them
 *     3  the new copies learn the log
 *     4  they have it, and the views of the old copies: if an old copy leads, it hands over
 *     5  the new copies vote, and the old ones do not
 *     6  the new voters are recorded. Only then the old copies are deleted
 *
 * Before step 5, the move is abandoned if a new copy is lost or its node is to have no copies; after step 5 it is always finished. Copies
 * outside the topic's home region are learners and never move: each is added or removed as the place says.
 *
 * The request of step 5 may still take effect after its move was abandoned. The log's voters then differ from the recorded ones, and the
 * same steps bring the recorded ones back. Their copies are all there, since only the record decides which are deleted.
 */
export const decideMove = (partition: MovingPartition): MoveStep | null => {
  const { place, leading, isLeaving } = partition;
  // A leader from before a revival has lost its region, and its members no longer count.
  if (leading === null || leading.term < (place.revived?.term ?? 0)) return null;
  const { voters, learners } = leading;
  const from = { voters, learners };
  const move = place.move ?? NO_MOVE;
  const isOpen = (name: NodeId): boolean => partition.log(nodeOfCopy(name))?.name === name;
  const isGivenUp = (name: NodeId): boolean => {
    const copy = partition.log(nodeOfCopy(name));
    // A node opens a later copy only in the place of a lost one.
    const isLost = copy !== undefined && (copy.name > name || (copy.name === name && copy.state === 'lost'));
    return isLeaving(nodeOfCopy(name)) || isLost;
  };
  const later = copiesIn(move.far ?? place.far);
  const wanted = [...place.voters.filter((name) => !move.out.includes(name)), ...move.in];
  const coming = wanted.filter((name) => !voters.includes(name));
  if (place.move === null && (sameMembers(voters, wanted) || coming.some(isGivenUp))) {
    // A request of an earlier leader of group 0 may have come late.
    const kept = keptCopies(place);
    const staying = learners.filter((name) => kept.includes(name));
    staying.push(...later.filter((name) => isOpen(name) && ![...staying, ...voters].includes(name)));
    return sameMembers(staying, learners) ? null : { kind: 'members', from, to: { voters, learners: staying } };
  }
  if (sameMembers(voters, wanted)) {
    return { kind: 'place', place: { ...place, voters: wanted, far: move.far ?? place.far, move: null } };
  }
  if (coming.some(isGivenUp)) {
    const rest = learners.filter((name) => !move.in.includes(name) || copiesIn(place.far).includes(name));
    if (rest.length < learners.length) return { kind: 'members', from, to: { voters, learners: rest } };
    return { kind: 'place', place: { ...place, move: null } };
  }
  const missing = coming.filter((name) => isOpen(name) && !learners.includes(name));
  if (missing.length > 0) return { kind: 'members', from, to: { voters, learners: [...learners, ...missing] } };
  if (!coming.every((name) => isOpen(name) && isReady(partition, nodeOfCopy(name)))) return null;
  if (partition.holdsLastView) return null;
  if (move.out.some((name) => nodeOfCopy(name) === leading.leader)) {
    // A copy on a node that is away cannot take over, even though it does not count as lost yet.
    const canLead = (name: NodeId): boolean => partition.log(nodeOfCopy(name))?.state === 'ready';
    const successor = voters.find((name) => !move.out.includes(name) && canLead(name)) ?? NO_NODE;
    // A partition with one copy is handed over as it changes its voters.
    if (successor !== NO_NODE) return { kind: 'leader', to: nodeOfCopy(successor) };
  }
  const learning = [...learners, ...later.filter((name) => voters.includes(name))];
  return { kind: 'members', from, to: { voters: wanted, learners: learning.filter((name) => !wanted.includes(name)) } };
};

/**
 * Whether the copy on the node can vote: its log is writable, and its views serve and could be rebuilt from the node's disk. The
 * partition's leader separately rejects a copy that is too far behind.
 */
const isReady = ({ place, log, view, isFetchingViews }: MovingPartition, node: NodeId): boolean => {
  const copy = log(node);
  if (copy?.state !== 'ready' || isFetchingViews(node)) return false;
  // If no voter can build the view, as after a salvage without its snapshot, waiting would only leave the log without its replicas.
  if (view === null || place.voters.every((name) => view(nodeOfCopy(name))?.lacks === 'source')) return true;
  const served = view(node);
  return served?.state === 'ready' && (copy.logStartOffset <= 1 || served.snapshotOffsets.length > 0);
};

/* ---- on the leader of group 0 ---- */

/** The log nodes of the cluster, as this node reaches them. */
export interface LogNodes {
  /** @throws TidelineError when the node is not known. */
  nodeAt(id: NodeId): {
    changeMembers(
      group: GroupId,
      change: { readonly from: ConfigurationTarget; readonly to: ConfigurationTarget },
    ): Promise<void>;
    transferLeadership(group: GroupId, to: NodeId): Promise<void>;
  };
}

interface MovesNow {
  readonly metadata: ClusterMetadata;
  readonly reports: Reports;
  readonly nowMs: number;
}

/** A node gets more leaderships only after it has been up for this long. */
const STEADY_MS = 30_000;
/** Time after a transfer until the beats report the new leaders. */
const SPREAD_EVERY_MS = 2_000;

/** Plans moves on the leader of group 0 and advances them step by step. A move's state is entirely in the metadata and the beats. */
export class Mover {
  /** Partitions whose leaders have not answered yet. */
  private readonly asked = new Set<GroupId>();
  private spreadAtMs = 0;

  constructor(private readonly nodes: LogNodes) {}

  /** Returns the places to be recorded, and sends the partitions' leaders their steps. A rejected step is sent again later. */
  decide(now: MovesNow): ReadonlyMap<GroupId, Place> {
    const { metadata, reports, nowMs } = now;
    const beats = reports.beats(metadata.members);
    const copies = new ReportedCopies(beats);
    const lost = lostNodes(metadata.members, nowMs);
    const { nodes } = metadata.members;
    // A node without views relies on the partition's hosts without logs.
    const viewFor = (node: NodeId, { group, topic, place }: Partition): ViewCopy | undefined => {
      if (nodes.get(node)?.holds.includes('views') !== false) return copies.view(node, topic.name, group);
      const hosts = viewHostsOf(place, nodes).hosts.filter((id) => nodes.get(id)?.holds.includes('log') === false);
      const ready = hosts.map((id) => copies.view(id, topic.name, group)).filter((view) => view?.state === 'ready');
      return ready.find((view) => view!.snapshotOffsets.length > 0) ?? ready[0];
    };
    const changed = new Map<GroupId, Place>();
    for (const partition of [...metadata.partitions, ...metadata.comingPartitions]) {
      const { group, topic, place } = partition;
      if (this.asked.has(group)) continue;
      const leading = copies.leaders.get(group) ?? null;
      const step = decideMove({
        place,
        leading,
        log: (node) => copies.log(node, group),
        view: topic.view.kind === 'map' ? (node) => viewFor(node, partition) : null,
        isFetchingViews: (node) => copies.isFetchingViews(node, group),
        holdsLastView: handoverOfMove(metadata, copies, partition) !== null,
        isLeaving: (node) => lost.has(node) || (metadata.members.nodes.get(node)?.leaving ?? null) !== null,
      });
      if (step?.kind === 'place') changed.set(group, step.place);
      else if (step !== null) void this.ask(leading!.leader, group, step);
    }
    for (const [group, place] of placeViews(metadata, copies, lost)) if (!changed.has(group)) changed.set(group, place);
    // The copies of a node that is up and has not reported yet are not known.
    const isKnown = [...metadata.members.nodes.values()].every(({ id, state }) => state !== 'up' || beats.has(id));
    if (!isKnown || changed.size > 0) return changed;
    const far = new FarPlaces(metadata, copies, lost);
    // A child begins beside its parent, and needs the parent's views until it has snapshots.
    const staying = new Set(topicsBeingSplit(metadata).flatMap(groupsOf));
    for (const [group, place] of far.decide()) if (!staying.has(group)) changed.set(group, place);
    if (changed.size > 0) return changed;
    for (const move of balance(nodesOf(metadata, copies, lost), partitionsOf(metadata, copies))) {
      if (staying.has(move.group)) continue;
      const place = metadata.places.get(move.group)!;
      const learning = copiesIn(place.far);
      const added = place.added + move.in.filter((name) => !learning.includes(name)).length;
      changed.set(move.group, { ...place, added, move: { in: move.in, out: move.out, ...far.after(move) } });
    }
    return changed;
  }

  /** Whether a step of a move is under way, which may fail and need to be repeated. */
  get isAsking(): boolean {
    return this.asked.size > 0;
  }

  /** Hands leaderships over from nodes that have more than their share. */
  spreadLeaders({ metadata, reports, nowMs }: MovesNow): void {
    if (this.asked.size > 0 || Math.abs(nowMs - this.spreadAtMs) < SPREAD_EVERY_MS) return;
    this.spreadAtMs = nowMs;
    const beats = reports.beats(metadata.members);
    const nodes = [...metadata.members.nodes.values()].filter(
      ({ id, state }) => state === 'up' && beats.has(id) && !beats.get(id)!.isStopping,
    );
    if (nodes.length < 2) return;
    const homes = new Map(
      metadata.partitions.map(({ group, topic }) => [group, regionsOf(topic, metadata.members).home]),
    );
    const partitions = [...leadersIn(beats)].flatMap(([group, { leader, voters: names }]) => {
      const isResting = metadata.places.get(group)?.move === null;
      const home = homes.get(group) ?? null;
      const voters = names.map(nodeOfCopy);
      // A partition is led from its home region while it has a voter there. A spread topic's home is the first of its regions.
      const near = voters.filter((id) => home === null || metadata.members.nodes.get(id)?.region === home);
      return isResting ? [{ group, leader, voters: near.length > 0 ? near : voters }] : [];
    });
    const leading = new Set(homes.values());
    const mayLead = new Map(
      nodes
        .filter(({ region }) => leading.has(null) || leading.has(region))
        .map((node) => [node.id, reports.steadyMs(node.directory) >= STEADY_MS]),
    );
    for (const { group, from, to } of spreadLeaders(partitions, mayLead))
      void this.ask(from, group, { kind: 'leader', to });
  }

  private async ask(leader: NodeId, group: GroupId, step: Exclude<MoveStep, { kind: 'place' }>): Promise<void> {
    this.asked.add(group);
    try {
      const node = this.nodes.nodeAt(leader);
      if (step.kind === 'leader') await node.transferLeadership(group, step.to);
      else await node.changeMembers(group, step);
    } catch {
      // The next beats say how far the move is.
    }
    this.asked.delete(group);
  }
}

const NO_ROOM = { free: 0, size: 0 };

const nodesOf = (metadata: ClusterMetadata, reported: ReportedCopies, lost: ReadonlySet<NodeId>): BalancedNode[] => {
  const { beats } = reported;
  const memoryLeft = memoryLeftByNode(metadata, reported);
  return [...metadata.members.nodes.values()]
    .filter(({ holds }) => holds.includes('log'))
    .map(({ id, region, zone, state, leaving }) => {
      const { disk, memory } = beats.get(id) ?? { disk: NO_ROOM, memory: NO_ROOM };
      return {
        id,
        region,
        zone,
        isUp: beats.has(id) && state !== 'gone',
        isLeaving: leaving !== null || lost.has(id),
        roomBytes: isDiskNearlyFull(disk) || isMemoryNearlyFull(memory) ? 0 : disk.free,
        memoryLeft: memoryLeft.get(id) ?? { toLimit: 0, toWarning: 0 },
      };
    });
};

const partitionsOf = (metadata: ClusterMetadata, reported: ReportedCopies): BalancedPartition[] =>
  metadata.partitions.map((partition) => {
    const { group, topic, place } = partition;
    const bytesOn = (node: NodeId): number => (reported.log(node, group)?.bytes ?? 0) + reported.viewBytes(node, group);
    const lost = place.voters.filter((name) => {
      const copy = reported.log(nodeOfCopy(name), group);
      return copy?.state === 'lost' && copy.name === name;
    });
    const bytes = Math.max(0, ...place.voters.map(nodeOfCopy).map(bytesOn));
    const { nodes } = metadata.members;
    const { voting } = regionsOf(topic, metadata.members);
    const isShrinking = place.voters.some((name) => nodes.get(nodeOfCopy(name))?.state === 'draining');
    const mayVote = ({ holds, state, leaving, region }: NodeRecord): boolean =>
      holds.includes('log') && state !== 'gone' && leaving === null && (voting?.includes(region) ?? true);
    return {
      group,
      place,
      voting,
      spread: topic.spread,
      copies: isShrinking ? copiesAmong(topic, [...nodes.values()].filter(mayVote).length) : topic.copies,
      bytes,
      viewBytes: reported.mostViewBytes(group),
      lacksViews: lacksViewsOf(metadata, reported, partition),
      lost,
    };
  });
