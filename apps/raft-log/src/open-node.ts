import { THIS_PROGRAM } from '#kernel';
import type { Transport } from '#net';
import { formatAddress, type TidelineOptions, type Machine, type Platform } from '#platform';
import { openDataDirectory, type DataDirectory } from '#storage';
import { enterCluster } from './enter-cluster.js';

/** The advertised addresses of the process's services, by name. */
export const addressesOf = (options: TidelineOptions): Readonly<Record<string, string>> => {
  const {
    advertiseHost,
    httpPort,
    logPort,
    peerPort,
    nativePort,
    nestPort,
    respPort,
    grpcPort,
    viewPort,
    kafkaPort,
    kafkaAdvertised,
  } = options;
  const edge = { native: nativePort, nest: nestPort, redis: respPort, grpc: grpcPort, view: viewPort };
  const ports = { http: httpPort, ...(options.app === 'standalone' && edge), log: logPort, peer: peerPort };
  const addresses = Object.fromEntries(Object.entries(ports).map(([name, port]) => [name, `${advertiseHost}:${port}`]));
  const kafka = kafkaAdvertised === null ? `${advertiseHost}:${kafkaPort}` : formatAddress(kafkaAdvertised);
  return options.app === 'standalone' ? { ...addresses, kafka } : addresses;
};

/** The parts of a node that this process holds, whether they are open yet or not. */
export const partsOf = ({ app }: TidelineOptions): ('log' | 'views')[] =>
  app === 'standalone' ? ['log', 'views'] : ['log'];

/**
 * Opens and locks the data directory. With a new directory, the node founds or joins a cluster before this resolves.
 * @throws TidelineError `directory-locked` | `directory-foreign` | `unsupported-version` | `storage-damaged`
 */
export const openNode = async (
  { options, machine }: Platform,
  transport: Transport,
  say: (message: string) => void,
): Promise<DataDirectory> => {
  const { region, zone, join } = options;
  const directory = openDataDirectory({ fs: machine.fs, rng: machine.ids, directory: options.dataDir });
  if (directory.membership !== null) return directory;
  try {
    await enterCluster({
      ...machine,
      directory,
      join: join.map(formatAddress),
      listen: { host: options.bind, port: options.logPort },
      newcomer: {
        directory: directory.directoryId,
        addresses: addressesOf(options),
        region,
        zone,
        holds: partsOf(options),
        program: THIS_PROGRAM,
      },
      transport,
      isShared: (address) => resolvesToSeveralHosts(machine, address),
      say,
    });
  } catch (error) {
    directory.close();
    throw error;
  }
  const { nodeId, clusterId, founders } = directory.membership!;
  const isFounder = founders.has(directory.directoryId);
  say(
    isFounder
      ? `founded cluster ${clusterId}, this is node ${nodeId}`
      : `joined cluster ${clusterId} as node ${nodeId}; which replicas it gets: tideline cluster status`,
  );
  return directory;
};

/** Whether a name resolves to several hosts. One host may have both an IPv4 and an IPv6 address. */
const resolvesToSeveralHosts = async (machine: Machine, address: string): Promise<boolean> => {
  const host = address.slice(0, address.lastIndexOf(':')).replace(/^\[|\]$/g, '');
  const found = await machine.lookUp(host).catch(() => []);
  return [4, 6].some(
    (family) => new Set(found.filter((each) => each.family === family).map((each) => each.address)).size > 1,
  );
};
