import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { TidelineClient } from '#client';
import { ClusterLauncher, type LaunchedProcess } from '../../apps/cli/src/cluster-launcher.js';
import { LONG_DEADLINES } from './deadlines.js';
import { reservePorts } from './free-ports.js';

/** A cluster on real ports and files. Its data directory is removed when it is stopped. */
export interface RealCluster {
  readonly launcher: ClusterLauncher;
  readonly directory: string;
  /** Native addresses of all gateways. */
  readonly addresses: string[];
  /** Connects a client with `LONG_DEADLINES`, which the caller closes. */
  connect(): Promise<TidelineClient>;
  /** The process that leads partition 0 of a topic. */
  leader(topic: string): Promise<LaunchedProcess>;
  stop(): Promise<void>;
}

export const startRealCluster = async (
  options: {
    readonly nodes?: number;
    readonly split?: boolean;
    /** The number of gateways of a split cluster. */
    readonly gateways?: number;
    readonly topics?: string;
    /** The servers of a release, which the last process runs. */
    readonly releaseOfLast?: string;
    /**
     * The ids of the log nodes that get a process of their own, so that the test can kill them. The others run inside the test's process,
     * where each saves seconds of CPU time. Materializers, gateways and a node of a release are always processes.
     */
    readonly killable?: 'all' | readonly number[];
    /** Further options of every process. */
    readonly given?: Readonly<Record<string, string>>;
  } = {},
): Promise<RealCluster> => {
  const nodes = options.nodes ?? 3;
  const split = options.split ?? false;
  const gateways = options.gateways ?? 1;
  const directory = mkdtempSync(join(tmpdir(), 'tideline-test-'));
  const ports = await reservePorts(split ? nodes + 2 + gateways : nodes);
  const shape = {
    nodes,
    dataDir: directory,
    basePort: ports.basePort,
    split,
    gateways,
    options: { 'log-level': 'warn', ...(options.topics ? { topics: options.topics } : {}), ...options.given },
  };
  const { killable = [] } = options;
  const ofRelease = options.releaseOfLast !== undefined && !split ? [nodes] : [];
  // A program that starts only processes does not load the server's modules.
  const launcher =
    killable === 'all'
      ? new ClusterLauncher(shape)
      : new (await import('./worker-node.js')).WorkerLauncher(shape, [...killable, ...ofRelease]);
  if (options.releaseOfLast !== undefined) launcher.processes.at(-1)!.dist = options.releaseOfLast;
  const stop = async (): Promise<void> => {
    await launcher.stop();
    ports.release();
    rmSync(directory, { recursive: true, force: true });
  };
  try {
    await launcher.start();
  } catch (error) {
    await stop();
    throw error;
  }
  const addresses = launcher.gateways.map((process) => process.nativeAddress);
  return {
    launcher,
    directory,
    addresses,
    connect: () => TidelineClient.connect({ addresses, ...LONG_DEADLINES }),
    leader: async (topic) => {
      for (;;) {
        for (const gateway of launcher.gateways.filter((process) => process.running)) {
          const id = await leaderAccordingTo(gateway, topic);
          const process = id > 0 ? launcher.logNodes[id - 1] : undefined;
          if (process?.running) return process;
        }
        await new Promise((resolve) => setTimeout(resolve, 20));
      }
    },
    stop,
  };
};

const leaderAccordingTo = async (gateway: LaunchedProcess, topic: string): Promise<number> => {
  try {
    const response = await fetch(`http://${gateway.httpAddress}/v1/topics`);
    const cluster = (await response.json()) as { topics: { name: string; partitions: { leader: number }[] }[] };
    return cluster.topics.find((t) => t.name === topic)?.partitions[0]?.leader ?? 0;
  } catch {
    return 0;
  }
};
