import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { NO_FAULTS } from '../../../../libs/storage/src/testing/index.js';
import type { SeededCluster } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';

const DOWN_MS_MAX = 2_000;
/** The cluster goes on without a node that has been silent for ten seconds. */
const SILENT_MS = 10_000;
/** This is less than a node's reserve, so the node takes no more records of users. */
const RESERVE_BYTES = 100 * 1024 * 1024;
/** The status reports a full disk within this time, so that the run can wait for its end. */
const FULL_MS_MIN = 3_000;

export interface Strike {
  readonly cluster: SeededCluster;
  readonly node: SeededNode;
  /** Resolves when the commands have ended. */
  readonly ended: Promise<unknown>;
}

export interface Fault {
  /** True if it ends or silences a node. If that node was running the release's code, the others rightly abandon the release. */
  readonly stopsNode: boolean;
  /** True if the node goes on without the others, and so rightly answers stale reads by the release that it has. */
  readonly cutsOff?: true;
  /** Resolves when all nodes run again. */
  strike(strike: Strike): Promise<unknown>;
}

const restart = async (
  cluster: SeededCluster,
  nodes: readonly SeededNode[],
  signal: 'SIGKILL' | 'SIGTERM',
  meanwhile: () => unknown = () => undefined,
): Promise<void> => {
  await Promise.all(nodes.map((node) => node.stop(signal)));
  await meanwhile();
  await pause(cluster.simulation.upTo(DOWN_MS_MAX));
  for (const node of nodes) node.start();
};

const standStill = (node: SeededNode, ms: number): Promise<void> => {
  node.process!.pause(ms);
  return pause(ms);
};

const fillDisks = async (
  { cluster: { simulation, processes }, node, ended }: Strike,
  freeBytes: number,
): Promise<void> => {
  const disks = simulation.pick([[node], processes]).map(({ disk }) => disk);
  for (const disk of disks) disk.faults.capacityBytes = disk.usedBytes + freeBytes;
  await Promise.all([pause(FULL_MS_MIN), Promise.race([ended, pause(simulation.upTo(2 * SILENT_MS))])]);
  for (const disk of disks) disk.faults.capacityBytes = NO_FAULTS.capacityBytes;
};

const stopping = (strike: Fault['strike']): Fault => ({ stopsNode: true, strike });

export const FAULTS: Readonly<Record<string, Fault>> = {
  kill: stopping(({ cluster, node }) => restart(cluster, [node], 'SIGKILL')),
  stop: stopping(({ cluster, node }) => restart(cluster, [node], 'SIGTERM')),
  'power failure': stopping(({ cluster, node }) => restart(cluster, [node], 'SIGKILL', () => node.disk.crash())),
  'down until the end': stopping(({ cluster, node, ended }) => restart(cluster, [node], 'SIGKILL', () => ended)),
  'empty disk': stopping(({ cluster, node }) => restart(cluster, [node], 'SIGKILL', () => node.emptyDisk())),
  'all killed': stopping(({ cluster }) => restart(cluster, cluster.processes, 'SIGKILL')),
  'short pause': {
    stopsNode: false,
    strike: ({ cluster, node }) => standStill(node, cluster.simulation.upTo(SILENT_MS / 2)),
  },
  'long pause': stopping(({ cluster, node }) => standStill(node, SILENT_MS * (0.7 + cluster.simulation.upTo(1)))),
  'cut off': {
    stopsNode: true,
    cutsOff: true,
    strike: async ({ cluster: { simulation, processes }, node, ended }) => {
      const others = processes.filter((each) => each !== node).map(({ process }) => process!.name);
      simulation.network.partition([node.process!.name], others);
      await Promise.race([ended, pause(simulation.upTo(6 * SILENT_MS))]);
      simulation.network.heal();
    },
  },
  'full disk': { stopsNode: false, strike: (strike) => fillDisks(strike, RESERVE_BYTES) },
  // A node ends when it cannot write its log.
  'no byte left': stopping(async (strike) => {
    await fillDisks(strike, 0);
    await pause(DOWN_MS_MAX);
    for (const node of strike.cluster.processes) if (!node.running) node.start();
  }),
  split: {
    stopsNode: false,
    strike: async ({ cluster, node }) => {
      const topic = cluster.simulation.pick(['orders', 'orders', 'usage', 'numbered']);
      const { partitions } = node.admin.describe().topics.find(({ name }) => name === topic)!;
      const words = ['topic', 'alter', topic, '--yes', '--partitions', String(2 * partitions.length)];
      const { code, stderr } = await cluster.tideline(node, ...words);
      // A run may strike one topic twice, and a topic cannot grow again at once.
      assert(code === 0 || /was split|has just gained partitions/.test(stderr), `the split fails: ${stderr}`);
    },
  },
};
