import { NO_NODE, type NodeId } from '#kernel';
import type { ClusterDescription } from '#command-log';
import { parseAddress, type Address } from '#platform';

export interface Broker extends Address {
  readonly nodeId: number;
  readonly rack: string | null;
}

export const NO_BROKER = -1;

/** The nodes of the cluster that Kafka's clients can reach. */
export class Brokers {
  readonly all: readonly Broker[];
  /** This node, which takes requests for any partition. */
  readonly own: Broker;

  constructor({ node, nodes }: Pick<ClusterDescription, 'node' | 'nodes'>, ownAddress: Address) {
    this.own = { nodeId: node, ...ownAddress, rack: nodes.find(({ id }) => id === node)?.region ?? null };
    const others = nodes.flatMap(({ id, addresses, alive, region }) => {
      const address = id === node || !alive ? undefined : parseAddress(addresses['kafka'] ?? '');
      return address === undefined ? [] : [{ nodeId: id, ...address, rack: region }];
    });
    this.all = [this.own, ...others];
  }

  /** Returns the leader's broker, or this node if the leader has no reachable Kafka port. Returns null if there is no leader. */
  for(leader: NodeId): Broker | null {
    return leader === NO_NODE ? null : (this.all.find(({ nodeId }) => nodeId === leader) ?? this.own);
  }
}
