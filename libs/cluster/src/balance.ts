import { copyName, nodeOfCopy, type GroupId, type NodeId } from '#kernel';
import { copiesIn, copiesOf } from './places.js';
import type { Place } from './records.js';
import type { MemoryLeft } from './room.js';

/* Decides where copies and leaders belong, and which moves and transfers bring them there. Pure. */

/** Bytes added to the weight of every copy, on top of its log and its view. */
const COPY_BYTES_MIN = 16 * 1024 ** 2;
/** Bytes of the copies that may be moving into one node at a time, and likewise out of it. A larger copy moves alone. */
const MOVING_BYTES_MAX = 256 * 1024 ** 2;
/** Bytes added to the size of every moving copy, so that empty copies count, too. */
const MOVING_BYTES_MIN = 1024 ** 2;
/** A copy moves only if it weighs less than this fraction of the difference between two nodes: a larger one would soon move back. */
const LEVEL_GAIN = 0.9;

/** A node that holds logs. */
export interface BalancedNode {
  readonly id: NodeId;
  readonly region: string;
  readonly zone: string;
  /** Nodes that are not up get no copies. */
  readonly isUp: boolean;
  /** The node is to have no copies: it is drained or removed, or was away for too long. */
  readonly isLeaving: boolean;
  /** Bytes that the node has for more copies. */
  readonly roomBytes: number;
  /** The node's room for views, less those that are on their way to it. */
  readonly memoryLeft: MemoryLeft;
}

export interface BalancedPartition {
  readonly group: GroupId;
  readonly place: Place;
  /** Regions whose nodes may vote; null means all. For this partition, nodes of other regions count as leaving. */
  readonly voting: readonly string[] | null;
  /** Copies are to be in different regions, not only in different zones. */
  readonly spread: boolean;
  /** The number of copies that the partition is to have, as far as there are nodes. */
  readonly copies: number;
  /** Size of the log and the views of one copy. */
  readonly bytes: number;
  /** Size of the views on one host. */
  readonly viewBytes: number;
  /** Whether the node was started without one of the partition's views. It gets a copy only if that is needed and no other node can. */
  readonly lacksViews: (node: NodeId) => boolean;
  /** Names of copies whose logs are gone. */
  readonly lost: readonly NodeId[];
}

/** Names of the copies to add, and of the copies to delete once the added ones vote. */
interface PlannedMove {
  readonly group: GroupId;
  readonly in: readonly NodeId[];
  readonly out: readonly NodeId[];
}

/**
 * Plans the moves that bring copies where they belong. Missing copies come first, starting with the partitions that have the fewest left.
 * Then copies that share a zone move to a free one. Then copies move from the fullest node to the emptiest, if the two differ by more than
 * a tenth and by more than the copy weighs. Moves in progress count as done. The plan is deterministic and stable: once it has been carried
 * out, no further moves are planned.
 */
export const balance = (nodes: readonly BalancedNode[], partitions: readonly BalancedPartition[]): PlannedMove[] => {
  const loads = new Loads(nodes, partitions);
  const resting = partitions.filter(({ place }) => place.move === null);
  const left = new Map(resting.map((partition) => [partition.group, loads.goodCopies(partition).length]));
  const byNeed = resting.toSorted((a, b) => left.get(a.group)! - left.get(b.group)! || a.group - b.group);
  const moves: PlannedMove[] = [];
  const even: BalancedPartition[] = [];
  for (const partition of byNeed) {
    const move = loads.complete(partition) ?? loads.spread(partition);
    if (move === null) even.push(partition);
    else moves.push(loads.plan(partition, move));
  }
  for (let next = loads.level(even); next !== null; next = loads.level(even)) {
    moves.push(loads.plan(next.partition, next));
    even.splice(even.indexOf(next.partition), 1);
  }
  return moves;
};

/** The nodes that get a copy, and the names of the copies that are deleted. */
interface Exchange {
  readonly to: readonly BalancedNode[];
  readonly out: readonly NodeId[];
}

/** The bytes on each node, and those that move into it and out of it. */
class Loads {
  private readonly nodes: ReadonlyMap<NodeId, BalancedNode>;
  private readonly bytes = new Map<NodeId, number>();
  private readonly coming = new Map<NodeId, number>();
  private readonly going = new Map<NodeId, number>();
  /** The bytes of views that the moves of this plan bring to each node. */
  private readonly planned = new Map<NodeId, number>();

  constructor(nodes: readonly BalancedNode[], partitions: readonly BalancedPartition[]) {
    this.nodes = new Map(nodes.map((node) => [node.id, node]));
    for (const partition of partitions) {
      const { place } = partition;
      for (const name of copiesOf(place)) add(this.bytes, nodeOfCopy(name), weightOf(partition));
      for (const name of place.move?.in ?? []) add(this.coming, nodeOfCopy(name), movingBytesOf(partition));
      for (const name of place.move?.out ?? []) add(this.going, nodeOfCopy(name), movingBytesOf(partition));
    }
  }

  private of(id: NodeId): number {
    return this.bytes.get(id) ?? 0;
  }

  private zoneOf(name: NodeId, partition: BalancedPartition): string {
    const node = this.nodes.get(nodeOfCopy(name));
    return node === undefined ? '' : zoneFor(node, partition);
  }

  /** Names of the copies that are to stay. */
  goodCopies(partition: BalancedPartition): NodeId[] {
    const { place, lost } = partition;
    return place.voters.filter((name) => {
      const node = this.nodes.get(nodeOfCopy(name));
      return !lost.includes(name) && node !== undefined && mayVote(node, partition);
    });
  }

  /** Brings the partition to its wanted number of copies: one, three or five. It shrinks only if fewer copies are wanted. */
  complete(partition: BalancedPartition): Exchange | null {
    const { place, copies, lost } = partition;
    const alive = place.voters.filter(
      (name) => !lost.includes(name) && this.nodes.get(nodeOfCopy(name))?.isUp === true,
    );
    // Without a majority nothing can be changed.
    if (alive.length * 2 <= place.voters.length) return null;
    const good = this.goodCopies(partition);
    const candidates = this.candidates(partition, good);
    const most = Math.min(copies, good.length + candidates.length);
    const count = most % 2 === 0 ? most - 1 : most;
    if (count < Math.min(copies, place.voters.length)) return this.replaceLost(partition);
    const kept = good.toSorted((a, b) => this.of(nodeOfCopy(a)) - this.of(nodeOfCopy(b)) || a - b).slice(0, count);
    if (kept.length === place.voters.length && count === kept.length) return null;
    const zones = new Set(kept.map((name) => this.zoneOf(name, partition)));
    const to: BalancedNode[] = [];
    while (kept.length + to.length < count) {
      const rest = candidates.filter((node) => !to.includes(node));
      const best = rest.find((node) => !zones.has(zoneFor(node, partition))) ?? rest[0];
      to.push(best);
      zones.add(zoneFor(best, partition));
    }
    return { to, out: place.voters.filter((name) => !kept.includes(name)) };
  }

  /** Replaces only the lost copies, for when there is no room for all copies that should move. */
  private replaceLost(partition: BalancedPartition): Exchange | null {
    const { place, lost } = partition;
    const out = place.voters.filter((name) => lost.includes(name));
    // Where home has too few nodes, copies vote in other regions, too.
    const regions = new Set(out.map((name) => this.nodes.get(nodeOfCopy(name))?.region));
    const others = [...regions].flatMap((region) => this.candidates({ ...partition, voting: [region ?? ''] }, []));
    const to = [...new Set([...this.candidates(partition, []), ...others])].slice(0, out.length);
    return out.length > 0 && to.length === out.length ? { to, out } : null;
  }

  /** Moves one of two copies that share a zone to a zone without a copy. */
  spread(partition: BalancedPartition): Exchange | null {
    const { voters } = partition.place;
    const zones = voters.map((name) => this.zoneOf(name, partition));
    const out = voters.find((_, i) => zones.indexOf(zones[i]) < i);
    if (out === undefined || !this.mayLeave(out, partition)) return null;
    const to = this.candidates(partition, voters).find(
      (node) => !zones.includes(zoneFor(node, partition)) && this.suits(node, partition),
    );
    return to === undefined ? null : { to: [to], out: [out] };
  }

  /** Moves the copy that brings the fullest node and the emptiest closest to each other. */
  level(partitions: readonly BalancedPartition[]): ({ readonly partition: BalancedPartition } & Exchange) | null {
    const usable = [...this.nodes.values()].filter(({ isUp, isLeaving }) => isUp && !isLeaving);
    const byLoad = usable.toSorted((a, b) => this.of(a.id) - this.of(b.id) || a.id - b.id);
    for (const from of byLoad.toReversed()) {
      for (const to of byLoad) {
        const difference = this.of(from.id) - this.of(to.id);
        if (difference * 10 <= this.of(from.id)) break;
        const best = partitions
          .flatMap((partition) => {
            const out = partition.place.voters.find((name) => nodeOfCopy(name) === from.id);
            const isPossible =
              out !== undefined && weightOf(partition) < LEVEL_GAIN * difference && this.mayGo(partition, out, to);
            return isPossible ? [{ partition, to: [to], out: [out] }] : [];
          })
          .toSorted((a, b) => this.gapAfter(a.partition, difference) - this.gapAfter(b.partition, difference))[0];
        if (best !== undefined) return best;
      }
    }
    return null;
  }

  private gapAfter(partition: BalancedPartition, difference: number): number {
    return Math.abs(difference - 2 * weightOf(partition));
  }

  private mayGo(partition: BalancedPartition, out: NodeId, to: BalancedNode): boolean {
    const { voters } = partition.place;
    const others = voters.filter((name) => name !== out).map((name) => this.zoneOf(name, partition));
    if (others.includes(zoneFor(to, partition)) && !others.includes(this.zoneOf(out, partition))) return false;
    return (
      this.mayLeave(out, partition) && this.suits(to, partition) && this.candidates(partition, voters).includes(to)
    );
  }

  /** Whether the node may get a copy that could as well stay where it is. */
  private suits(node: BalancedNode, partition: BalancedPartition): boolean {
    return this.holdsViews(node, partition, 'toWarning') && !partition.lacksViews(node.id);
  }

  private holdsViews({ id, memoryLeft }: BalancedNode, partition: BalancedPartition, until: keyof MemoryLeft): boolean {
    return (
      learnerOn(id, partition) !== undefined || partition.viewBytes <= memoryLeft[until] - (this.planned.get(id) ?? 0)
    );
  }

  /** Nodes that can take a copy now, the emptiest first. A node whose own copy is lost may get another. */
  private candidates(partition: BalancedPartition, good: readonly NodeId[]): BalancedNode[] {
    const weight = weightOf(partition);
    const holders = [...good, ...partition.place.voters.filter((name) => !partition.lost.includes(name))].map(
      nodeOfCopy,
    );
    // A node with a learner has the log already.
    const hasCopy = ({ id }: BalancedNode): boolean => learnerOn(id, partition) !== undefined;
    const hasRoom = (node: BalancedNode): boolean =>
      node.roomBytes > weight &&
      this.holdsViews(node, partition, 'toLimit') &&
      hasMoveCapacity(this.coming.get(node.id), partition);
    const rank = (node: BalancedNode): number => (hasCopy(node) ? 0 : this.suits(node, partition) ? 1 : 2);
    return [...this.nodes.values()]
      .filter(
        (node) =>
          node.isUp && mayVote(node, partition) && !holders.includes(node.id) && (hasCopy(node) || hasRoom(node)),
      )
      .toSorted((a, b) => rank(a) - rank(b) || this.of(a.id) - this.of(b.id) || a.id - b.id);
  }

  private mayLeave(name: NodeId, partition: BalancedPartition): boolean {
    return hasMoveCapacity(this.going.get(nodeOfCopy(name)), partition);
  }

  plan(partition: BalancedPartition, { to, out }: Exchange): PlannedMove {
    const weight = weightOf(partition);
    for (const { id } of to) {
      if (learnerOn(id, partition) !== undefined) continue;
      add(this.bytes, id, weight);
      add(this.coming, id, movingBytesOf(partition));
      add(this.planned, id, partition.viewBytes);
    }
    for (const name of out) {
      add(this.bytes, nodeOfCopy(name), -weight);
      add(this.going, nodeOfCopy(name), movingBytesOf(partition));
    }
    const { group, place } = partition;
    let { added } = place;
    return { group, in: to.map(({ id }) => learnerOn(id, partition) ?? copyName(id, ++added)), out };
  }
}

const mayVote = ({ isLeaving, region }: BalancedNode, { voting }: BalancedPartition): boolean =>
  !isLeaving && (voting === null || voting.includes(region));

const zoneFor = ({ region, zone }: BalancedNode, { spread }: BalancedPartition): string => (spread ? region : zone);

/** Name of the partition's learner on the node. If there are two, the earlier one is lost, and the node has opened the later one. */
const learnerOn = (node: NodeId, { place, lost }: BalancedPartition): NodeId | undefined =>
  copiesIn(place.far).findLast((name) => nodeOfCopy(name) === node && !lost.includes(name));

const movingBytesOf = ({ bytes }: BalancedPartition): number => bytes + MOVING_BYTES_MIN;

const weightOf = ({ bytes }: BalancedPartition): number => bytes + COPY_BYTES_MIN;

const add = (sums: Map<NodeId, number>, id: NodeId, bytes: number): void => {
  sums.set(id, (sums.get(id) ?? 0) + bytes);
};

const hasMoveCapacity = (underWay: number | undefined, partition: BalancedPartition): boolean =>
  underWay === undefined || underWay + movingBytesOf(partition) <= MOVING_BYTES_MAX;

/* ---- leaders ---- */

/** The most leadership transfers at a time. */
const TRANSFERS_MAX = 8;

/** A partition that has a leader, with the nodes of its copies. */
export interface LedPartition {
  readonly group: GroupId;
  readonly leader: NodeId;
  /** The nodes that should lead the partition, unless none of them can. */
  readonly voters: readonly NodeId[];
}

interface LeaderTransfer {
  readonly group: GroupId;
  readonly from: NodeId;
  readonly to: NodeId;
}

/**
 * Plans transfers after which no node leads more than one partition above the average, as far as the placement of copies allows. `nodes`
 * maps each node that should lead to whether it may take on more now. Pure.
 */
export const spreadLeaders = (
  partitions: readonly LedPartition[],
  nodes: ReadonlyMap<NodeId, boolean>,
): LeaderTransfer[] => {
  const led = new Map([...nodes.keys()].map((id) => [id, 0]));
  for (const { leader } of partitions) if (led.has(leader)) led.set(leader, led.get(leader)! + 1);
  const most = partitions.length / nodes.size + 1;
  const transfers: LeaderTransfer[] = [];
  for (const { group, leader, voters } of partitions) {
    const own = led.get(leader) ?? 0;
    const isAway = !voters.includes(leader);
    if (own <= most && !isAway) continue;
    const [to] = voters
      .filter((id) => nodes.get(id) === true && (isAway || led.get(id)! + 1 < own))
      .sort((a, b) => led.get(a)! - led.get(b)! || a - b);
    if (to === undefined) continue;
    led.set(leader, own - 1);
    led.set(to, led.get(to)! + 1);
    transfers.push({ group, from: leader, to });
    if (transfers.length === TRANSFERS_MAX) break;
  }
  return transfers;
};
