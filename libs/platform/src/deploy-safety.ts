import { NO_OFFSET, type Offset } from '#kernel';
import type { TidelineOptions } from './options/options.js';

interface DeployingProcess {
  readonly options: Pick<TidelineOptions, 'app' | 'insecure' | 'jwtIssuer'>;
  /** See `Platform`. */
  readonly trustsStrangers: boolean;
}

interface DescribedCluster {
  readonly metadataOffset: Offset;
  readonly nodes: readonly unknown[];
  readonly hasUsers?: boolean | undefined;
}

const MAKE_SECRET =
  'put one secret into DATA-DIR/join-secret of every process, and start them again; openssl rand -hex 32 makes one';

/**
 * Says why this process must neither propose nor load a new release, or returns null. Without a join secret, any process on the machine
 * can append a release through the internal ports, and so get round the right `deploy`. That is harmless in two cases:
 *
 * - The cluster asks nobody for credentials, so everybody has that right.
 * - The cluster is one standalone node with users, which refuses connections on those ports (`LogProcess.rejectionOfStrangers`).
 *
 * Several processes need the ports, and must not fall apart when a user is added. So they keep the ports open, and take no release.
 * A description can be older than the first user, so call `ClusterAdmin.catchUp` before you take it.
 */
export const whyDeploysAreUnsafe = (
  { options, trustsStrangers }: DeployingProcess,
  { metadataOffset, nodes, hasUsers = false }: DescribedCluster,
): string | null => {
  if (!trustsStrangers) return null;
  if (metadataOffset === NO_OFFSET) return 'this process does not know yet whether the cluster has users: try again';
  const isOpenToAll = !hasUsers && options.jwtIssuer === null;
  const hasClosedPorts = hasUsers && options.app === 'standalone' && nodes.length === 1;
  if (isOpenToAll || hasClosedPorts) return null;
  const way = options.insecure ? `leave out --insecure, ${MAKE_SECRET}` : MAKE_SECRET;
  return `this cluster has users and no join secret, so any process on its machine could write a release: ${way}`;
};
