import { list, message, nodeId, nothing, optional, term, text, type Decoded } from '../codec.js';
import { requestCall } from '../service-call.js';
import { logCopy } from './cluster-service-v1.js';

/** Region recovery, version 1. Log nodes serve it on the log service's port when group 0 has lost most of its voters and its leader. */

const request = message({
  /** The lost region. */
  lost: text,
  /** The id of the cluster. Null makes a dry run, which changes nothing and answers what would happen. */
  id: optional(text),
  /** Nodes of other regions that may be abandoned, too, if they do not answer. */
  without: list(nodeId),
});
export type RecoveryRequest = Decoded<typeof request>;

const recovery = message({
  /** The region that is home afterwards. */
  home: text,
  /** The surviving nodes. */
  nodes: list(nodeId),
  /** Nodes of any region that do not answer. They are `gone` afterwards. */
  givenUp: list(nodeId),
  /** Partitions, such as orders/0, of which no copy is left, or whose topic's copies disagree about a split. */
  lost: list(text),
});
export type Recovery = Decoded<typeof recovery>;

const survivor = message({
  node: nodeId,
  logs: list(logCopy),
  /** Nodes whose messages this node ignores until they are gone. */
  isolatedFrom: list(nodeId),
  /** Nodes that this node has abandoned permanently. */
  without: list(nodeId),
});
export type Survivor = Decoded<typeof survivor>;

export const recoveryServiceV1 = {
  /** Any node outside the lost region answers this call. */
  recover: requestCall(0x0901, request, recovery),
  /** Makes the node ignore these nodes, durably once it answers. Null changes nothing. */
  isolate: requestCall(0x0902, message({ from: optional(list(nodeId)) }), survivor),
  /** Makes this node the only voter of group 0. It refuses unless `without` lists the nodes that it is isolated from. */
  revive: requestCall(0x0903, message({ term, without: list(nodeId) }), nothing),
} as const;
