import { NO_NODE, murmur2, type NodeId } from '#kernel';
import type { ClusterDescription, PartitionDescription } from '#command-log';
import { formatAddress, parseAddress, type Address } from '#platform';
import type { RosterEntry } from '#wire';

export interface Broker extends Address {
  readonly nodeId: number;
  readonly rack: string | null;
}

export const NO_BROKER = -1;

/** The ids of gateways that are processes of their own have ten digits, so that they are no node's id. */
const GATEWAY_ID_MIN = 1_000_000_000;

const hashOf = (text: string): number => murmur2(Buffer.from(text)) >>> 0;

/** Returns the broker id of a gateway that is no node. It follows from the address, so it survives a restart. */
export const gatewayBrokerId = (address: Address): number =>
  GATEWAY_ID_MIN + (hashOf(formatAddress(address)) % GATEWAY_ID_MIN);

/** The standalone nodes and the gateways that Kafka's clients can reach. */
export class Brokers {
  readonly all: readonly Broker[];

  /** @param own This gateway, which takes requests for any partition. */
  constructor(
    private readonly cluster: Pick<ClusterDescription, 'nodes'>,
    readonly own: Broker,
    gateways: readonly RosterEntry[],
  ) {
    const nodes = cluster.nodes.flatMap(({ id: brokerId, addresses, alive, region }) =>
      alive ? [{ brokerId, kafka: addresses['kafka'] ?? '', region }] : [],
    );
    const byId = new Map([[own.nodeId, own]]);
    for (const { brokerId: nodeId, kafka, region: rack } of [...nodes, ...gateways]) {
      const address = byId.has(nodeId) ? undefined : parseAddress(kafka);
      if (address !== undefined) byId.set(nodeId, { nodeId, ...address, rack });
    }
    this.all = [...byId.values()];
  }

  withId(id: number | undefined): Broker | undefined {
    return this.all.find(({ nodeId }) => nodeId === id);
  }

  /**
   * Returns the broker of a partition, or null if it has no leader. A leader that is only a log is represented by a gateway, preferably of
   * its region. All gateways choose the same one, and the loss of a gateway moves only its own partitions.
   */
  for({ group }: Pick<PartitionDescription, 'group'>, leader: NodeId): Broker | null {
    if (leader === NO_NODE) return null;
    const node = this.cluster.nodes.find(({ id }) => id === leader);
    if (node === undefined || 'kafka' in node.addresses || leader === this.own.nodeId)
      return this.withId(leader) ?? this.own;
    const near = this.all.filter(({ rack }) => rack === node.region);
    const weighed = (near.length > 0 ? near : this.all).map((broker) => ({
      broker,
      weight: hashOf(`${group}/${broker.nodeId}`),
    }));
    return weighed.reduce((best, each) => (each.weight > best.weight ? each : best)).broker;
  }

  /** Returns the replicas of a partition as Kafka's tools see them. A gateway takes the place of the leader that it represents. */
  replicasOf({ replicas }: PartitionDescription, leader: NodeId, broker: Broker | null) {
    const isRepresented = broker !== null && !(replicas as readonly number[]).includes(broker.nodeId);
    const isUp = (id: number): boolean =>
      this.withId(id) !== undefined || this.cluster.nodes.some((node) => node.id === id && node.alive);
    // Tools take the first replica for the preferred leader, and warn when another one leads.
    const replicaNodes = replicas
      .map((id) => (id === leader && isRepresented ? broker.nodeId : id))
      .toSorted((a, b) => Number(b === broker?.nodeId) - Number(a === broker?.nodeId));
    return {
      replicaNodes,
      isrNodes: replicaNodes.filter(isUp),
      offlineReplicas: replicaNodes.filter((id) => !isUp(id)),
    };
  }
}
