import { choice, message, text, u64, type Decoded } from '../codec.js';
import { requestCall } from '../service-call.js';

/** The one call between log nodes of different clusters, version 1, on the port of the log service. Its connection names no cluster. */

const introduction = message({
  clusterId: text,
  /** The node's log service. */
  address: text,
  /**
   * leaderless: the cluster's metadata have no leader. alone: the node is the only one of a restored cluster, although its `--join` names
   * nodes. established: any other cluster.
   */
  standing: choice('leaderless', 'alone', 'established'),
  /** When the node came up in its cluster, ms since 1970. */
  since: u64,
});
export type Introduction = Decoded<typeof introduction>;

export const meetingServiceV1 = {
  meet: requestCall(0x0b01, introduction, introduction),
} as const;
