import { TidelineError, nodeOfCopy, type NodeId } from '#kernel';
import type { BeatAnswer } from '#wire';
import type { NodesNow } from './departures.js';
import type { Members } from './metadata.js';
import { keptCopies } from './places.js';
import type { NodeRecord } from './records.js';
import { ReportedCopies } from './reports.js';
import { handoversOf } from './view-handover.js';

/*
 * A node that comes with an empty directory to the address of a member takes over from it. The member is removed in the usual way, and is
 * not given up: if it has the last replica of a partition, its disk may yet be found.
 *
 * A takeover is decided when a node joins, and never by addresses alone, since members may swap their addresses when they restart. Pure.
 */

type AddressedNode = Pick<NodeRecord, 'id' | 'addresses'>;

const addressOf = ({ addresses }: AddressedNode): string | undefined => addresses['log'] ?? addresses['view'];

/** Returns the nodes that were at this node's address before it. */
export const predecessorsOf = <Node extends AddressedNode>(node: AddressedNode, nodes: Iterable<Node>): Node[] => {
  const address = addressOf(node);
  return address === undefined ? [] : [...nodes].filter((each) => each.id < node.id && addressOf(each) === address);
};

const presentOf = ({ nodes }: Members): NodeRecord[] => [...nodes.values()].filter(({ state }) => state !== 'gone');

/** Returns the members at whose address a newcomer has come. */
export const supersededBy = ({ addresses }: Pick<NodeRecord, 'addresses'>, members: Members): NodeRecord[] =>
  predecessorsOf({ id: Infinity as NodeId, addresses }, presentOf(members));

/** The answer to a newcomer at the address of a member that still sends beats. */
export const addressTaken = (node: NodeRecord): TidelineError =>
  new TidelineError(
    'bad-option',
    `node ${node.id} is up at ${addressOf(node)}: give this node its own --advertise-host or ports`,
  );

/** Says what the node has yet to get from its predecessors, or returns null. What can no longer be had does not count. */
export const takeoverOf = (id: NodeId, { metadata, beats }: NodesNow, voters: readonly NodeId[]): string | null => {
  const node = metadata.members.nodes.get(id);
  const predecessors =
    node === undefined
      ? []
      : predecessorsOf(node, presentOf(metadata.members)).filter(({ leaving }) => leaving === 'removed');
  if (predecessors.length === 0) return null;
  const reported = new ReportedCopies(beats);
  // A new leader lacks the beats of some nodes that are up, and their partitions must not seem lost.
  const notAway = presentOf(metadata.members).filter(({ state }) => state !== 'away');
  const up = new Set([...beats.keys(), ...notAway.map((each) => each.id)]);
  for (const { id: from } of predecessors) {
    const replicas = metadata.partitions.filter(
      ({ place }) =>
        keptCopies(place).map(nodeOfCopy).includes(from) &&
        place.voters.filter((name) => up.has(nodeOfCopy(name))).length * 2 > place.voters.length,
    );
    const views = handoversOf(metadata, reported).filter(
      ({ from: host, missing, remaining }) =>
        host === from && (remaining.length === 0 || (missing?.stuck ?? null) === null),
    );
    const count = replicas.length + views.length;
    if (count > 0) return `taking over from node ${from}: ${count} ${count === 1 ? 'replica' : 'replicas'} to go`;
    if (voters.includes(from)) return `taking over from node ${from}: its vote on the metadata`;
  }
  return null;
};

/**
 * The readiness check `replicas`, by the recorded members. A node that has a predecessor, or does not know its own record yet, waits until
 * the leader of group 0 says that nothing is left to take over.
 */
export const takeoverCheck = (
  { node, lastAnswer }: { readonly node: NodeId; readonly lastAnswer: BeatAnswer | null },
  nodes: readonly AddressedNode[],
): { readonly ok: boolean; readonly detail?: string } => {
  const own = nodes.find(({ id }) => id === node);
  if (own !== undefined && predecessorsOf(own, nodes).length === 0) return { ok: true };
  const detail = lastAnswer === null ? 'the cluster has not said yet what this node takes over' : lastAnswer.takeover;
  return detail === undefined ? { ok: true } : { ok: false, detail };
};
