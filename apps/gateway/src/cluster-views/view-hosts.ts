import type { ClusterDescription, PartitionDescription } from '#command-log';
import { NO_NODE, birthOf, layoutOf, spansRegions, type Layout, type NodeId, type Rng, type Scheduler } from '#kernel';
import { ReconnectingPeer, type Hello, type Transport } from '#net';
import type { PartitionPlace } from '#views';

export interface ViewHostsOptions {
  readonly transport: Transport;
  readonly scheduler: Scheduler;
  readonly rng: Rng;
  /** This node's id if it hosts views, else NO_NODE. */
  readonly own: NodeId;
  /** Region of a process that hosts no views. */
  readonly region?: string | undefined;
}

/** Tracks which nodes host each partition's views. It connects to the hosts of non-local partitions at once, to others on first use. */
export class ViewHosts {
  hasSeveralRegions = false;
  private readonly addresses = new Map<NodeId, string>();
  private readonly peers = new Map<NodeId, ReconnectingPeer>();
  private partitions = new Map<string, readonly PartitionDescription[]>();
  private layouts = new Map<string, Layout>();
  private readonly regions = new Map<NodeId, string>();
  /** The host last chosen for each partition, by `keyOf`. */
  private readonly preferred = new Map<string, NodeId>();
  /** The peers whose first attempt to connect has not ended. */
  private readonly untried = new WeakSet<ReconnectingPeer>();
  private closed = false;

  constructor(private readonly options: ViewHostsOptions) {}

  follow({ nodes, topics }: ClusterDescription): void {
    if (this.closed) return;
    this.partitions = new Map(topics.map(({ name, partitions }) => [name, partitions]));
    this.layouts = new Map(topics.map((topic) => [topic.name, layoutOf(topic)]));
    this.addresses.clear();
    for (const { id, addresses } of nodes) if (addresses['view']) this.addresses.set(id, addresses['view']);
    this.hasSeveralRegions = spansRegions(nodes);
    this.regions.clear();
    for (const { id, region } of nodes) this.regions.set(id, region);
    for (const [id, peer] of this.peers) {
      const address = this.addresses.get(id);
      if (address !== undefined) peer.redirect(address);
      else {
        peer.close();
        this.peers.delete(id);
      }
    }
    const places = this.places();
    const known = new Set(places.map(keyOf));
    for (const key of this.preferred.keys()) if (!known.has(key)) this.preferred.delete(key);
    for (const place of places) {
      if (!this.isHere(place)) for (const id of this.hostsOf(place)) this.peer(id);
    }
  }

  /** All partitions, or those of a topic. */
  places(topic?: string): PartitionPlace[] {
    return [...this.partitions]
      .filter(([name]) => topic === undefined || name === topic)
      .flatMap(([name, partitions]) => partitions.map(({ partition }) => ({ topic: name, partition })));
  }

  layoutOf(topic: string): Layout {
    return this.layouts.get(topic) ?? { partitions: 1 };
  }

  /** Whether a split has made the partition. */
  isChild({ topic, partition }: PartitionPlace): boolean {
    return birthOf(this.layoutOf(topic), partition) !== null;
  }

  knows(topic: string): boolean {
    return this.partitions.has(topic);
  }

  has({ topic, partition }: PartitionPlace): boolean {
    return this.partitions.get(topic)?.[partition] !== undefined;
  }

  isHere(place: PartitionPlace): boolean {
    return this.hostsOf(place).includes(this.options.own);
  }

  /** Returns the partition's hosts other than this node. */
  othersOf(place: PartitionPlace): readonly NodeId[] {
    return this.hostsOf(place).filter((id) => id !== this.options.own);
  }

  /** Returns every other node that can host views, and connects to those that are not connected yet. */
  allOthers(): ReadonlyMap<NodeId, ReconnectingPeer> {
    for (const id of this.addresses.keys()) this.peer(id);
    return this.closed ? new Map() : this.peers;
  }

  /** Whether the same nodes host all of the partitions. */
  areTogether(places: readonly PartitionPlace[]): boolean {
    return new Set(places.map((place) => String([...this.hostsOf(place)].sort((a, b) => a - b)))).size <= 1;
  }

  private hostsOf({ topic, partition }: PartitionPlace): readonly NodeId[] {
    return this.partitions.get(topic)?.[partition]?.hosts ?? [];
  }

  /**
   * Picks a connected remote host that `isWanted` accepts, or null. Hosts of this region come first. The search starts at the host chosen
   * last, or else at the leader, whose view is the first to see a write.
   */
  choose(place: PartitionPlace, isWanted: (peer: ReconnectingPeer) => boolean): ReconnectingPeer | null {
    const region = this.regions.get(this.options.own) ?? this.options.region;
    const others = this.othersOf(place);
    const near = others.filter((id) => this.regions.get(id) === region);
    return (
      (near.length < others.length ? this.chooseAmong(near, place, isWanted) : null) ??
      this.chooseAmong(others, place, isWanted)
    );
  }

  private chooseAmong(
    others: readonly NodeId[],
    place: PartitionPlace,
    isWanted: (peer: ReconnectingPeer) => boolean,
  ): ReconnectingPeer | null {
    const favourite = this.preferred.get(keyOf(place)) ?? this.partitions.get(place.topic)?.[place.partition]?.leader;
    const first = Math.max(0, others.indexOf(favourite ?? NO_NODE));
    for (let i = 0; i < others.length; i++) {
      const id = others[(first + i) % others.length];
      const peer = this.peer(id);
      if (!peer?.connection || !isWanted(peer)) continue;
      this.preferred.set(keyOf(place), id);
      return peer;
    }
    return null;
  }

  /** Whether the first connection to one of the partition's other hosts is still being opened. */
  isConnecting(place: PartitionPlace): boolean {
    return this.othersOf(place).some((id) => this.peers.has(id) && this.untried.has(this.peers.get(id)!));
  }

  /** The partitions that are neither hosted here nor on a connected node. */
  get unreachable(): PartitionPlace[] {
    return this.places().filter(
      (place) => !this.isHere(place) && !this.othersOf(place).some((id) => this.peers.get(id)?.connection),
    );
  }

  private peer(id: NodeId): ReconnectingPeer | null {
    const address = this.addresses.get(id);
    const known = this.peers.get(id);
    if (known !== undefined || address === undefined || id === this.options.own || this.closed) return known ?? null;
    const { transport, scheduler, rng } = this.options;
    const hello: Hello = { nodeId: 0, clusterId: '', service: 'view', software: 'tideline', addresses: {} };
    const tried = (): void => void this.untried.delete(peer);
    const peer = new ReconnectingPeer({ transport, address, hello, scheduler, rng, onOpen: tried, onRefused: tried });
    this.untried.add(peer);
    this.peers.set(id, peer);
    return peer;
  }

  close(): void {
    this.closed = true;
    for (const peer of this.peers.values()) peer.close();
  }
}

const keyOf = ({ topic, partition }: PartitionPlace): string => `${topic}/${partition}`;
