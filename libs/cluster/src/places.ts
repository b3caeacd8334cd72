import { copyName, nodeOfCopy, type NodeId } from '#kernel';
import type { NodeRecord, Place } from './records.js';

/* Where the copies of partitions and the hosts of their views are, and where those of new topics go. Pure. */

/** Names of all copies that the partition has when its move is done. */
export const copiesOf = ({ voters, far, move }: Place): NodeId[] => [
  ...new Set([
    ...voters.filter((name) => move?.out.includes(name) !== true),
    ...(move?.in ?? []),
    ...copiesIn(move?.far ?? far),
  ]),
];

/** Names of the learners in all regions. */
export const copiesIn = (far: Place['far']): NodeId[] => Object.values(far).flat();

/** Names of all copies whose logs are kept. A copy that moves away is one of them until a later record leaves it out. */
export const keptCopies = ({ voters, far, move }: Place): NodeId[] => [
  ...new Set([...voters, ...copiesIn(far), ...(move?.in ?? []), ...copiesIn(move?.far ?? {})]),
];

/** The nodes of a move: each node that gets a copy takes the place of one that loses its copy, if there is one. */
export const exchangesOf = (move: NonNullable<Place['move']>): { from: NodeId | null; to: NodeId | null }[] =>
  Array.from({ length: Math.max(move.in.length, move.out.length) }, (_, i) => {
    const [from, to] = [move.out, move.in].map((names) => (names[i] === undefined ? null : nodeOfCopy(names[i])));
    return { from, to };
  });

export interface ViewHosts {
  readonly hosts: readonly NodeId[];
  /** Nodes that build the views now, and host them when the move is done. */
  readonly nextHosts: readonly NodeId[];
}

/**
 * Ids of the nodes that host the partition's views: those with a copy of its log, and of the nodes without logs those that the place names,
 * or all. A node that was never heard from counts as one that hosts views.
 */
export const viewHostsOf = (place: Place, nodes: ReadonlyMap<NodeId, NodeRecord>): ViewHosts => {
  const learning = copiesIn(place.far);
  const coming = new Set(place.move?.in.filter((name) => !learning.includes(name)));
  const hostsViews = (id: NodeId): boolean => !nodes.get(id)?.directory || nodes.get(id)!.holds.includes('views');
  const named = [...nodes.values()].filter(
    ({ id, holds, state }) =>
      state !== 'gone' && !holds.includes('log') && (place.hosts.length === 0 || place.hosts.includes(id)),
  );
  const copies = keptCopies(place);
  const nodesOf = (names: readonly NodeId[]): NodeId[] => names.map(nodeOfCopy).filter(hostsViews);
  const hosts = [...new Set([...nodesOf(copies.filter((name) => !coming.has(name))), ...named.map(({ id }) => id)])];
  const nextHosts = nodesOf(copies.filter((name) => coming.has(name))).filter((id) => !hosts.includes(id));
  return { hosts, nextHosts };
};

/** Ids of the nodes that host the partition's views when its move is done. */
export const viewHostsAfter = (place: Place, nodes: ReadonlyMap<NodeId, NodeRecord>): readonly NodeId[] => {
  const { voters, move } = place;
  if (move === null) return viewHostsOf(place, nodes).hosts;
  const after = [...voters.filter((name) => !move.out.includes(name)), ...move.in];
  return viewHostsOf({ ...place, voters: after, far: move.far ?? place.far, move: null }, nodes).hosts;
};

/** A number of partitions, and the number of nodes that are to keep each of them. */
interface NewPartitions {
  readonly partitions: number;
  readonly copies: number;
  /** The topic's home region; null if regions do not matter. */
  readonly home?: string | null;
  /** The other regions that get a copy. */
  readonly far?: readonly string[];
  /** The copies that vote are in different regions. */
  readonly spread?: boolean;
}

/**
 * Places for the partitions of a new topic: copies are spread evenly over the nodes that are up, no two of a partition in one zone while
 * another has a node. One, three or five copies vote: with two nodes it is one. Nodes that are away get copies only when too few are up,
 * and never half of a partition's. Removed nodes get none, and do not count.
 */
export const choosePlaces = (
  { partitions, copies, home = null, far: regions = [], spread = false }: NewPartitions,
  known: readonly NodeRecord[],
  places: Iterable<Place>,
): Place[] => {
  const nodes = known.filter(({ state }) => state !== 'gone');
  const spreadIn = (isLog: boolean, region: string | null): Spread =>
    new Spread(
      nodes.filter((node) => node.holds.includes('log') === isLog && (region === null || node.region === region)),
    );
  const voting = spread ? nodes.filter(({ region }) => region === home || regions.includes(region)) : nodes;
  const logs = spread
    ? new Spread(voting.filter(({ holds }) => holds.includes('log')).map((node) => ({ ...node, zone: node.region })))
    : spreadIn(true, home);
  const hosts = spreadIn(false, home);
  const farLogs = regions.map((region) => ({ region, nodes: spreadIn(true, region) }));
  const farHosts = regions.map((region) => spreadIn(false, region));
  for (const place of places) {
    const copied = copiesOf(place).map(nodeOfCopy);
    for (const spread of [logs, ...farLogs.map((each) => each.nodes)]) spread.count(copied);
    for (const spread of [hosts, ...farHosts]) spread.count(place.hosts);
  }
  const most = Math.max(1, Math.min(copies, logs.size, 2 * logs.up - 1));
  return Array.from({ length: partitions }, () => {
    const voters = logs.choose(most % 2 === 0 ? most - 1 : most);
    const far: Record<string, NodeId[]> = {};
    let added = 0;
    const votes = nodes.filter(({ id }) => voters.includes(id)).map((node) => node.region);
    for (const { region, nodes: near } of farLogs.filter((each) => !spread || !votes.includes(each.region)))
      for (const node of near.choose(1)) far[region] = [copyName(node, ++added)];
    const hosting = [...hosts.choose(copies), ...farHosts.flatMap((near) => near.choose(1))];
    return { first: voters, added, voters, far, hosts: hosting, move: null };
  });
};

/** Counts the copies on each node, and chooses the nodes with the fewest. */
class Spread {
  private readonly copies = new Map<NodeId, number>();

  constructor(private readonly nodes: readonly NodeRecord[]) {}

  get size(): number {
    return this.nodes.length;
  }

  get up(): number {
    return this.nodes.filter(({ state }) => state === 'up').length;
  }

  count(nodes: readonly NodeId[]): void {
    for (const id of nodes) this.copies.set(id, (this.copies.get(id) ?? 0) + 1);
  }

  /** Returns the nodes for one more partition, fewer than `count` when there are fewer nodes. */
  choose(count: number): NodeId[] {
    const chosen: NodeRecord[] = [];
    const zones = new Set<string>();
    // The lowest rank is chosen first. The zone of a node that was never heard from is empty: it is not known.
    const rank = ({ id, state, zone }: NodeRecord): readonly number[] => [
      state === 'up' ? 0 : 1,
      zone !== '' && zones.has(zone) ? 1 : 0,
      this.copies.get(id) ?? 0,
      id,
    ];
    while (chosen.length < Math.min(count, this.nodes.length)) {
      const [best] = this.nodes.filter((node) => !chosen.includes(node)).sort((a, b) => compare(rank(a), rank(b)));
      chosen.push(best);
      zones.add(best.zone);
    }
    const ids = chosen.map(({ id }) => id).sort((a, b) => a - b);
    this.count(ids);
    return ids;
  }
}

const compare = (one: readonly number[], other: readonly number[]): number => {
  const at = one.findIndex((value, i) => value !== other[i]);
  return at < 0 ? 0 : one[at] - other[at];
};
