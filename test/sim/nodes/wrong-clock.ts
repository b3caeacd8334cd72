import { setTimeout as pause } from 'node:timers/promises';
import type { SeededCluster } from './seeded-cluster.js';
import type { SeededNode } from './seeded-node.js';

/** The least of these is beyond what the status reports, and beyond every time to live and window of the runs. */
const ERRORS_MS = [30_000, 3_600_000, 365 * 86_400_000];
/** The longer time lets the node's own, smoothed clock drift by more than a second. It is the rarer one, since it costs more events. */
const WRONG_MS = [2_000, 2_000, 12_000];
/** This many nodes outvote one clock. */
const NODES_MIN = 3;

/** Sets the node's clock ahead or back for a while, and then right again. `meanwhile` runs at a random moment, and may make that longer. */
export const withWrongClock = async (
  { simulation }: SeededCluster,
  node: SeededNode,
  meanwhile: () => Promise<void>,
): Promise<void> => {
  const wrongMs = simulation.pick(WRONG_MS);
  node.clockAheadMs = simulation.pick([1, -1]) * simulation.pick(ERRORS_MS);
  simulation.note(`the clock of ${node.name} is ${node.clockAheadMs} ms ahead, for ${wrongMs} ms`);
  await Promise.all([pause(wrongMs), pause(simulation.upTo(wrongMs)).then(meanwhile)]);
  node.clockAheadMs = 0;
  simulation.note(`the clock of ${node.name} is right again`);
};

/** The fault for runs without an operator. Half of the time, the node starts again with the wrong clock. */
export const wrongClockOn = async (cluster: SeededCluster, node: SeededNode): Promise<void> => {
  if (cluster.processes.length < NODES_MIN) return;
  await withWrongClock(cluster, node, async () => {
    if (cluster.simulation.pick([true, false])) return;
    await node.stop();
    node.start();
    await cluster.ready([node]);
  });
};
