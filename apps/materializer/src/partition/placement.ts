import { logTopicOf, type ClusterDescription, type PartitionDescription, type TopicDescription } from '#command-log';
import { ancestryOf, type NodeId } from '#kernel';
import type { ViewPart } from '#wire';
import { hostsBefore } from './sending/bookmarked-writer.js';
import type { ForwardTarget } from './sending/forwarder.js';
import type { PartitionHost } from './hosted-partition.js';
import type { HostedView } from './hosted-view.js';

/** The hosts of one partition. */
export interface PartitionHosts {
  readonly count: number;
  /** The number of those that were removed, or are down while the partition moves away from them. Their data will not come back. */
  readonly lostCount: number;
  readonly hasThisOne: boolean;
  /** The addresses of the other hosts' view services. */
  readonly addresses: readonly string[];
}

/** Where the removed entries of one partition go. */
export interface ExpiryTarget extends ForwardTarget {
  /** Entries that are removed before this log time are not forwarded. */
  readonly since: number;
}

/** Where the cluster has placed the partitions of views, as one host sees it. Without a node id or a cluster, all are here. */
export class HostPlacement {
  /** Topics of the cluster, by their ids. */
  topics: ReadonlyMap<string, TopicDescription> = new Map();
  private nodes: ClusterDescription['nodes'] = [];

  constructor(
    readonly node: NodeId | undefined,
    private readonly ports: Pick<PartitionHost, 'cluster' | 'bookmarks'>,
  ) {}

  follow({ clusterId, nodes, topics }: ClusterDescription): void {
    this.topics = new Map(topics.map((topic) => [logTopicOf(clusterId, topic).id, topic]));
    this.nodes = nodes;
  }

  described(topicId: string, partition: number): PartitionDescription | undefined {
    return this.topics.get(topicId)?.partitions[partition];
  }

  /** Returns where the partition belongs. `coming`: it is moving here, and other hosts answer until the move is done. */
  placeOf({ topicId, partition }: Omit<ViewPart, 'view'>): 'here' | 'coming' | 'elsewhere' | 'unknown' {
    if (this.ports.cluster === undefined || this.node === undefined) return 'here';
    const place = this.described(topicId, partition);
    if (place === undefined) return 'unknown';
    return place.hosts.includes(this.node) ? 'here' : place.nextHosts.includes(this.node) ? 'coming' : 'elsewhere';
  }

  /**
   * Whether the partition moved to other hosts while this one was down. Only this node's own metadata are trusted: another node's
   * description may predate the partition's return, and its snapshots here may be the only ones.
   */
  hasMovedAway(part: ViewPart): boolean {
    return this.ports.cluster?.describe().node === this.node && this.placeOf(part) === 'elsewhere';
  }

  hostsBefore(topicId: string, partition: number): number {
    return hostsBefore(this.node, this.described(topicId, partition)?.hosts);
  }

  expiryTargetOf({ topicId, definition }: HostedView, partition: number): ExpiryTarget | null {
    const { expiredTo: topic, expiredSince: since = 0, partitions = [] } = this.topics.get(topicId) ?? {};
    if (definition !== null || topic === undefined || this.ports.bookmarks === undefined) return null;
    return {
      topic,
      since,
      writer: partitions[partition].group,
      hostsBefore: () => this.hostsBefore(topicId, partition),
    };
  }

  /** The addresses of the other hosts of this node's partitions, and of their ancestors, from which a child of a split is built. */
  get peers(): string[] {
    // Every node reads the external topics.
    if ([...this.topics.values()].some(({ sharedId }) => sharedId !== undefined))
      return this.otherNodes.map(({ address }) => address);
    const needed = [...this.topics.values()].flatMap((topic) =>
      topic.partitions.flatMap((place, partition) =>
        this.isHostOf(place)
          ? [place, ...ancestryOf(topic, partition).map(({ parent }) => topic.partitions[parent])]
          : [],
      ),
    );
    return this.othersAmong(needed);
  }

  /** The other nodes that host views. */
  get otherNodes(): { readonly address: string; readonly alive: boolean }[] {
    return this.nodes.flatMap(({ id, alive, addresses: { view: address } }) =>
      id === this.node || address === undefined ? [] : { address, alive },
    );
  }

  /** Returns the addresses of the partition's other hosts, if this node hosts it too. */
  otherHostsOf(place: PartitionDescription): string[] {
    return this.isHostOf(place) ? this.othersAmong([place]) : [];
  }

  private isHostOf(place: PartitionDescription): boolean {
    const { node } = this;
    return node !== undefined && (place.hosts.includes(node) || place.nextHosts.includes(node));
  }

  private othersAmong(places: readonly PartitionDescription[]): string[] {
    const ids = new Set(places.flatMap(({ hosts, nextHosts }) => hosts.concat(nextHosts)));
    return this.nodes.flatMap(({ id, addresses }) =>
      id !== this.node && ids.has(id) ? (addresses['view'] ?? []) : [],
    );
  }

  hostsOf({ topicId, partition }: ViewPart): PartitionHosts {
    const { node } = this;
    const { hosts, nextHosts = [] } = this.described(topicId, partition) ?? {};
    if (node === undefined || hosts === undefined) return { count: 1, lostCount: 0, hasThisOne: true, addresses: [] };
    const others = this.nodes.filter(({ id }) => id !== node && hosts.includes(id));
    const addresses = others.flatMap(({ addresses: { view } }) => view ?? []);
    const lost = hosts.filter((host) => {
      const alive = host === node || others.find(({ id }) => id === host)?.alive;
      return alive === undefined || (!alive && nextHosts.length > 0 && !nextHosts.includes(host));
    });
    return { count: hosts.length, lostCount: lost.length, hasThisOne: hosts.includes(node), addresses };
  }
}
