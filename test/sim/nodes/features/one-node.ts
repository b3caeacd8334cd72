import { TidelineClient } from '#client';
import type { SeededCluster } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';

/** Founds a cluster of one node, and connects a client to it. */
export const startOneNode = async (
  cluster: SeededCluster,
  options: { readonly args?: readonly string[]; readonly views?: string } = {},
): Promise<{ node: SeededNode; client: TidelineClient }> => {
  const [node] = await cluster.start({ nodes: 1, ...options });
  return { node, client: await TidelineClient.connect({ addresses: [node.nativeAddress] }) };
};
