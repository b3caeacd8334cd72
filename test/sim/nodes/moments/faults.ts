import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import { GROUPS_TOPIC } from '#kernel';
import { deployText } from '../deploy-command.js';
import type { SeededCluster } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';

/** The first is too short for an election, and the second outlasts every hold. */
const OUTAGE_MS_MAX = [800, 3_000];
const FULL_HEAP_BYTES = 1.9 * 1024 ** 3;

export interface Strike {
  readonly cluster: SeededCluster;
  /** Returns the text of the views with raised versions. */
  readonly nextViews: () => string;
}

/** Resolves when the fault is over. */
type Fault = (strike: Strike) => Promise<unknown>;
type Harm = (cluster: SeededCluster, node: SeededNode) => Promise<unknown>;

/** Returns the holds that this node runs as the coordinator. */
export const holdsOn = ({ running, gateway }: SeededNode) =>
  running && gateway ? [...gateway.transactions['pinHolds']['running']] : [];

const coordinatorOf = ({ processes }: SeededCluster): SeededNode | undefined =>
  processes.find((node) => holdsOn(node).length > 0) ?? processes.find((node) => node.leads(GROUPS_TOPIC));

/** Each role lists the nodes that have it. */
const ROLES: Readonly<Record<string, (cluster: SeededCluster) => SeededNode[]>> = {
  'the coordinator': (cluster) => cluster.processes.filter((node) => node === coordinatorOf(cluster)),
  'a leader': ({ processes }) => processes.filter((node) => node.leads('orders') || node.leads('shops')),
  'a host': ({ processes }) => processes.filter((node) => node.hasOpened('orders')),
};

const outageMs = ({ simulation }: SeededCluster): number => simulation.upTo(simulation.pick(OUTAGE_MS_MAX));

const HARMS: Readonly<Record<string, Harm>> = {
  kill: async (cluster, node) => {
    await node.stop('SIGKILL');
    await pause(outageMs(cluster));
    node.start();
  },
  pause: (cluster, node) => {
    const ms = outageMs(cluster);
    node.process!.pause(ms);
    return pause(ms);
  },
  handover: async (_cluster, node) => node.handOver(),
  'cut-off': async (cluster, node) => {
    const { network } = cluster.simulation;
    const others = cluster.processes.filter((each) => each !== node).map(({ process }) => process!.name);
    network.partition([node.process!.name], others);
    await pause(outageMs(cluster));
    network.heal();
  },
  // Only one way is slow, so that a host can get records before it hears of their pin.
  delay: (cluster, node) => {
    const { simulation, processes } = cluster;
    const ms = outageMs(cluster);
    const late = simulation.pick(processes.filter((each) => each !== node));
    simulation.network.clog(node.process!.name, late.process!.name, ms);
    return pause(ms);
  },
};

const aimed =
  (role: string, harm: Harm): Fault =>
  ({ cluster }) => {
    const nodes = ROLES[role](cluster);
    return harm(cluster, cluster.simulation.pick(nodes.length > 0 ? nodes : cluster.processes));
  };

const command = async (cluster: SeededCluster, line: string, excuse = /^$/): Promise<void> => {
  const { code, stderr } = await cluster.tideline(cluster.simulation.pick(cluster.processes), ...line.split(' '));
  assert(code === 0 || excuse.test(stderr), `${line} fails: ${stderr}`);
};

export const NEW_VERSION = 'new version';

export const FAULTS: Readonly<Record<string, Fault>> = {
  ...Object.fromEntries(
    Object.entries(HARMS).flatMap(([name, harm]) =>
      Object.keys(ROLES).map((role) => [`${name} of ${role}`, aimed(role, harm)]),
    ),
  ),
  'full heap': aimed('a host', async (_cluster, node) => {
    node.heapBytes = FULL_HEAP_BYTES;
    await pause(OUTAGE_MS_MAX[1]);
    node.heapBytes = 0;
  }),
  // A run may strike twice, and a topic cannot grow again at once.
  split: ({ cluster }) => {
    const { partitions } = cluster.processes[0].admin.describe().topics.find(({ name }) => name === 'orders')!;
    const line = `topic alter orders --yes --partitions ${2 * partitions.length}`;
    return command(cluster, line, /was split|has just gained partitions/);
  },
  erasure: ({ cluster }) => command(cluster, 'erase closed shops --yes'),
  [NEW_VERSION]: ({ cluster, nextViews }) =>
    deployText(
      cluster.processes.map(({ nativeAddress }) => nativeAddress),
      { text: nextViews() },
    ),
};
