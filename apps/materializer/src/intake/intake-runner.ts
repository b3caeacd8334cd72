import type { ClusterDescription } from '#command-log';
import type { NodeId } from '#kernel';

/** Returns the leader of a topic's first partition, or its first living host if that leader hosts no views. */
export const runnerOf = ({ topics, nodes }: ClusterDescription, topic: string): NodeId | null => {
  const { leader, hosts = [] } = topics.find(({ name }) => name === topic)?.partitions[0] ?? {};
  const described = nodes.find(({ id }) => id === leader);
  if (described === undefined || 'view' in described.addresses) return described?.id ?? null;
  return hosts.find((host) => nodes.some(({ id, alive }) => id === host && alive)) ?? null;
};
