import { LEVEL_OF, TidelineError, copyName, nodeOfCopy, type GroupId, type NodeId } from '#kernel';
import type { Beat, RegionStatus } from '#wire';
import { isDeepStrictEqual } from 'node:util';
import type { ClusterMetadata, Members, Partition } from './metadata.js';
import { copiesIn, copiesOf } from './places.js';
import type { NodeRecord, Place, TopicEntry } from './records.js';
import type { ReportedCopies } from './reports.js';
import { isDiskNearlyFull, isMemoryNearlyFull, logsLeftByFiles } from './room.js';

/* The regions of a topic's copies. Those in its home region vote; every other region has one learner per partition, the far copy. Pure. */

/** `home`: null while all nodes are in one region and no topic names another: every node may vote then. */
export interface TopicRegions {
  readonly home: string | null;
  /** The other regions that have copies. */
  readonly far: readonly string[];
  /** Regions whose copies may vote; null: all. */
  readonly voting: readonly string[] | null;
}

/** The number of regions in which the copies of a spread topic vote. */
export const SPREAD_REGIONS = 3;

type LogNode = Pick<NodeRecord, 'id' | 'region' | 'holds' | 'state'>;

/** The nodes that may have logs, in the order of their ids. A node that was never heard from has no region yet. */
const placedNodes = (nodes: Iterable<LogNode>): LogNode[] =>
  [...nodes]
    .filter(({ region, holds, state }) => region !== '' && holds.includes('log') && state !== 'gone')
    .sort((a, b) => a.id - b.id);

/** The home region to record, or null for no change. With a second region, the founder's becomes home until its last node is removed. */
export const decideHome = ({ nodes, cluster, level }: Pick<Members, 'nodes' | 'cluster' | 'level'>): string | null => {
  const placed = placedNodes(nodes.values());
  const regions = new Set(placed.map(({ region }) => region));
  const isRight = cluster.home === null ? regions.size < 2 : regions.has(cluster.home);
  return level < LEVEL_OF.regions || isRight || placed.length === 0 ? null : placed[0].region;
};

export const regionsOf = (
  { regions, spread }: Pick<TopicEntry, 'regions' | 'spread'>,
  { nodes, cluster }: Pick<Members, 'nodes' | 'cluster'>,
): TopicRegions => {
  const home = regions.at(0) ?? cluster.home;
  if (home === null) return { home, far: [], voting: null };
  const named = regions.length > 0 ? regions : new Set(placedNodes(nodes.values()).map(({ region }) => region));
  const far = [...named].filter((region) => region !== home);
  return { home, far, voting: spread ? [home, ...far] : [home] };
};

/** Returns the hosts whose snapshots count. Those of other regions do not, so that home goes on while those regions are cut off. */
export const homeHostsAmong = (
  hosts: readonly NodeId[],
  { topic, place }: Pick<Partition, 'topic' | 'place'>,
  members: Pick<Members, 'nodes' | 'cluster'>,
): readonly NodeId[] => {
  const { home } = regionsOf(topic, members);
  const voting = [...place.voters, ...(place.move?.in ?? [])].map(nodeOfCopy);
  const near = hosts.filter((id) => voting.includes(id) || members.nodes.get(id)?.region === home);
  return home === null || near.length === 0 ? hosts : near;
};

/** Errors: `unsupported-version`. */
export const assertRegionsKnown = (level: number): void => {
  const needed = LEVEL_OF.regions;
  if (level >= needed) return;
  const message = 'not all nodes of the cluster know this setting of a topic yet: upgrade them first';
  throw new TidelineError('unsupported-version', message, { details: { level, needed } });
};

/** Checks that every region has a node, since a mistyped one would get no copies. Errors: `bad-request`, `unsupported-version`. */
export const checkRegions = (regions: readonly string[], { nodes, level }: Pick<Members, 'nodes' | 'level'>): void => {
  if (regions.length === 0) return;
  assertRegionsKnown(level);
  const known = new Set([...nodes.values()].filter(({ state }) => state !== 'gone').map(({ region }) => region));
  const unknown = regions.find((region) => !known.has(region));
  if (unknown === undefined) return;
  const message = `no node is in region ${unknown}, there are ${[...known].join(', ')}: start one with --region ${unknown} first`;
  throw new TidelineError('bad-request', message, { details: { region: unknown } });
};

/** The nodes, as far as the placement of far copies needs to know them. */
export interface FarNodes {
  regionOf(node: NodeId): string;
  /** The node that is to get the region's next copy; null: no node can take one. */
  next(region: string): NodeId | null;
  /** The node is to have no copies, or the copy is lost. */
  isLeaving(name: NodeId): boolean;
  /** The copy serves its view. */
  isReady(name: NodeId): boolean;
}

/**
 * The place with the far copies that it should have, or null for no change. A copy whose node is leaving is replaced within its region. It
 * is removed once its replacement serves, or if no other node can take it.
 */
export const decideFarCopies = (
  place: Place,
  { home, far: regions }: Pick<TopicRegions, 'home' | 'far'>,
  nodes: FarNodes,
): Place | null => {
  const votes = new Set(place.voters.map((name) => nodes.regionOf(nodeOfCopy(name))));
  const isHomeMoving = [...votes].some((region) => region !== home);
  const far: Record<string, readonly NodeId[]> = {};
  let { added } = place;
  // While home moves, the new home region keeps the learner that it has, because that is to become a voter.
  const comingHome = home !== null && isHomeMoving ? [home] : [];
  for (const region of [...regions.filter((each) => !votes.has(each)), ...comingHome]) {
    const names = place.far[region] ?? [];
    const staying = names.filter((name) => !nodes.isLeaving(name));
    const ready = staying.findLast((name) => nodes.isReady(name));
    const needsCopy = region !== home || (names.length > 0 && !votes.has(region));
    const next = staying.length === 0 && needsCopy ? nodes.next(region) : null;
    if (ready !== undefined) far[region] = [ready];
    else if (next !== null) far[region] = [...names, copyName(next, ++added)];
    else if (staying.length > 0) far[region] = names;
  }
  const isUnchanged = String(copiesIn(far).sort()) === String(copiesIn(place.far).sort());
  return isUnchanged ? null : { ...place, far, added };
};

/** The far copies after a move of voters. A region that loses its last voter keeps that copy as a learner, so nothing is copied. */
export const farAfterMove = (
  place: Place,
  move: { readonly in: readonly NodeId[]; readonly out: readonly NodeId[] },
  {
    regions,
    nodes,
  }: { readonly regions: Pick<TopicRegions, 'far'>; readonly nodes: Pick<FarNodes, 'regionOf' | 'isLeaving'> },
): Place['far'] => {
  const far: Record<string, readonly NodeId[]> = {};
  for (const region of regions.far) {
    const learning = (place.far[region] ?? []).filter((name) => !move.in.includes(name));
    const isIn = (name: NodeId): boolean => nodes.regionOf(nodeOfCopy(name)) === region;
    const leaving = move.out.filter((name) => isIn(name) && !nodes.isLeaving(name));
    const names = learning.length > 0 ? learning : leaving.slice(0, 1);
    const votes = place.voters.some((name) => isIn(name) && !move.out.includes(name));
    if (names.length > 0 && !votes) far[region] = names;
  }
  return far;
};

/** Finds places for the copies outside the homes of their topics, by what the nodes have reported. */
export class FarPlaces {
  private readonly byGroup: ReadonlyMap<GroupId, Partition & { readonly regions: TopicRegions }>;
  private readonly counts = new Map<NodeId, number>();

  constructor(
    private readonly metadata: ClusterMetadata,
    private readonly reported: ReportedCopies,
    private readonly lost: ReadonlySet<NodeId>,
  ) {
    this.byGroup = new Map(
      metadata.partitions.map((partition) => {
        for (const node of copiesOf(partition.place).map(nodeOfCopy)) this.count(node);
        return [partition.group, { ...partition, regions: regionsOf(partition.topic, metadata.members) }];
      }),
    );
  }

  private count(node: NodeId): void {
    this.counts.set(node, (this.counts.get(node) ?? 0) + 1);
  }

  decide(): [GroupId, Place][] {
    const changed: [GroupId, Place][] = [];
    for (const partition of this.byGroup.values()) {
      const { group, place, regions } = partition;
      if (place.move !== null || regions.home === null) continue;
      const next = decideFarCopies(place, regions, this.nodesFor(partition));
      if (next !== null) changed.push([group, next]);
    }
    return changed;
  }

  /** The field of a move that names the learners after it; empty if they do not change. */
  after(move: { readonly group: GroupId; readonly in: readonly NodeId[]; readonly out: readonly NodeId[] }) {
    const partition = this.byGroup.get(move.group)!;
    const { place, regions } = partition;
    if (regions.home === null) return {};
    const far = farAfterMove(place, move, { regions, nodes: this.nodesFor(partition) });
    return isDeepStrictEqual(far, place.far) ? {} : { far };
  }

  private nodesFor({ group, topic, place }: Partition): FarNodes {
    const { reported, lost } = this;
    const { nodes } = this.metadata.members;
    const log = (name: NodeId) => {
      const copy = reported.log(nodeOfCopy(name), group);
      return copy?.name === name ? copy : undefined;
    };
    const isLeaving = (id: NodeId): boolean => lost.has(id) || (nodes.get(id)?.leaving ?? null) !== null;
    const hasRoom = (id: NodeId): boolean => {
      const beat = reported.beats.get(id);
      if (beat === undefined || logsLeftByFiles(beat, beat.logs.length) <= 0) return false;
      return !isDiskNearlyFull(beat.disk) && !isMemoryNearlyFull(beat.memory);
    };
    return {
      regionOf: (id) => nodes.get(id)?.region ?? '',
      isLeaving: (name) => isLeaving(nodeOfCopy(name)) || log(name)?.state === 'lost',
      isReady: (name) => {
        const view = topic.view.kind === 'map' ? reported.view(nodeOfCopy(name), topic.name, group) : null;
        const end = log(name)?.endOffset ?? 0;
        // A new copy takes the place of an earlier one when it has learned as much.
        const isNewest = copiesIn(place.far).every((other) => (log(other)?.endOffset ?? 0) <= end);
        return log(name)?.state === 'ready' && (view === null || view?.state === 'ready') && isNewest;
      },
      next: (region) => {
        const near = [...nodes.values()].filter((node) => node.region === region && node.holds.includes('log'));
        const free = near.map(({ id }) => id).filter((id) => !isLeaving(id) && hasRoom(id));
        const [node] = free.sort((a, b) => (this.counts.get(a) ?? 0) - (this.counts.get(b) ?? 0) || a - b);
        if (node === undefined) return null;
        this.count(node);
        return node;
      },
    };
  }
}

/* ---- how far away regions are ---- */

/** Recent end offsets kept per log. Beyond this, every second one is dropped, so that a long lag can still be measured. */
const ENDS_MAX = 16;

/** Measures from the nodes' beats how long each node's copies have lagged behind their leaders. */
export class CopyLags {
  private readonly ends = new Map<GroupId, { readonly end: number; readonly atMs: number }[]>();
  private readonly lagMs = new Map<NodeId, number>();

  note({ node, logs }: Pick<Beat, 'node' | 'logs'>, nowMs: number): void {
    let lagMs = 0;
    for (const { group, leads, endOffset: end } of logs) {
      const ends = this.ends.get(group) ?? [];
      const missing = leads === null ? ends.find((each) => each.end > end) : undefined;
      if (missing !== undefined) lagMs = Math.max(lagMs, nowMs - missing.atMs);
      if (leads === null || ends.at(-1)?.end === end) continue;
      // No copy lacks records that were cut off when another leader took over.
      const known = ends.filter((each) => each.end < end);
      const kept = known.length < ENDS_MAX ? known : known.filter((_, i) => i % 2 === 0);
      this.ends.set(group, [...kept, { end, atMs: nowMs }]);
    }
    this.lagMs.set(node, lagMs);
  }

  /** Forgets the partitions of deleted topics. */
  keepOnly(places: ReadonlyMap<GroupId, unknown>): void {
    if (this.ends.size <= places.size + 1) return;
    for (const group of this.ends.keys()) if (!places.has(group)) this.ends.delete(group);
  }

  of(node: NodeId): number {
    return this.lagMs.get(node) ?? 0;
  }
}

/** The state of the nodes' connections, as the leader of group 0 knows it. */
export interface HeardNodes {
  readonly lags: CopyLags;
  isUp(node: NodeId): boolean;
  /** null: it was not measured. */
  rttMs(node: NodeId): number | null;
}

/** The regions of the cluster, home first; none where all nodes are in one. */
export const regionStatuses = ({ nodes, cluster }: Members, heard: HeardNodes): RegionStatus[] => {
  const left = [...nodes.values()].filter(({ state, region }) => state !== 'gone' && region !== '');
  const { home } = cluster;
  if (home === null) return [];
  return [...new Set([home, ...left.map(({ region }) => region)])].map((region) => {
    const near = left.filter((node) => node.region === region);
    const up = near.map(({ id }) => id).filter((id) => heard.isUp(id));
    const measured = up.flatMap((id) => heard.rttMs(id) ?? []);
    const rttMs = region === home || measured.length === 0 ? null : Math.ceil(Math.min(...measured));
    // Records that are on their way have not arrived yet: a copy is behind by half a round trip at least.
    const lagMs = Math.max(...up.map((id) => heard.lags.of(id)), (rttMs ?? 0) / 2);
    return { region, nodes: near.length, rttMs, behindMs: rttMs === null ? null : Math.ceil(lagMs) };
  });
};
