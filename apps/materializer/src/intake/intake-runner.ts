import type { ClusterDescription } from '#command-log';
import type { NodeId } from '#kernel';

/**
 * Returns the leader of a topic's first partition. If that leader hosts no views, it returns the living host that has been up longest,
 * because a host that has just returned is busy loading its views, and every default read would wait for it.
 */
export const runnerOf = ({ topics, nodes, hostsByAge }: ClusterDescription, topic: string): NodeId | null => {
  const { leader, hosts = [] } = topics.find(({ name }) => name === topic)?.partitions[0] ?? {};
  const described = nodes.find(({ id }) => id === leader);
  if (described === undefined || 'view' in described.addresses) return described?.id ?? null;
  const inTurn = hostsByAge?.filter((host) => hosts.includes(host)) ?? hosts;
  return inTurn.find((host) => nodes.some(({ id, alive }) => id === host && alive)) ?? null;
};
