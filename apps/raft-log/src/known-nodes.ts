import type { Members } from '#cluster';
import type { NodeDescription } from '#command-log';
import { FIRST_PROGRAM, type NodeId } from '#kernel';
import type { Hello } from '#net';
import type { PeerAddress } from '#replica';

export interface KnownNodesOptions {
  readonly own: NodeDescription;
  /** The members that the metadata name; null until these are read. */
  readonly members: () => Pick<Members, 'nodes'> | null;
  readonly isConnected: (node: NodeId) => boolean;
}

type Place = Pick<NodeDescription, 'addresses' | 'program'>;
const UNKNOWN: Place = { addresses: {}, program: FIRST_PROGRAM };

/** Addresses and programs of all nodes. A node's own hello takes precedence over other nodes' reports, and both over the metadata. */
export class KnownNodes {
  private readonly heard = new Map<NodeId, Place>();
  private readonly reported = new Map<NodeId, Place>();

  constructor(private readonly options: KnownNodesOptions) {}

  recordHello({ nodeId, addresses, program = FIRST_PROGRAM }: Hello): void {
    this.heard.set(nodeId as NodeId, { addresses, program });
  }

  /** Records the nodes that another node is connected to. */
  recordReported(nodes: readonly NodeDescription[]): void {
    for (const { id, alive, ...place } of nodes) if (alive) this.reported.set(id, place);
  }

  /** Log nodes other than this one. */
  get peers(): PeerAddress[] {
    return this.others().flatMap(({ id, addresses: { peer } }) => (peer === undefined ? [] : [{ id, address: peer }]));
  }

  describe(): NodeDescription[] {
    return [this.options.own, ...this.others()].sort((a, b) => a.id - b.id);
  }

  /** All other nodes except removed ones, whose addresses may have been reused. */
  private others(): NodeDescription[] {
    const { own, members, isConnected } = this.options;
    const recorded = members()?.nodes;
    const ids = new Set([...this.heard.keys(), ...this.reported.keys(), ...(recorded?.keys() ?? [])]);
    ids.delete(own.id);
    return [...ids].flatMap((id) => {
      const record = recorded?.get(id);
      if (record?.state === 'gone') return [];
      const { addresses, program } = this.heard.get(id) ?? this.reported.get(id) ?? record ?? UNKNOWN;
      // A node that has no log is not connected to its peers.
      const alive = record?.holds.includes('log') === false ? record.state !== 'away' : isConnected(id);
      return { id, addresses, region: record?.region ?? '', alive, program };
    });
  }
}
