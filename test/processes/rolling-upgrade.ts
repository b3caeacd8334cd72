import { expect } from '@jest/globals';
import type { Cluster } from '#api';
import { THIS_PROGRAM } from '#kernel';
import { SERVERS, isReadyAt, type LaunchedProcess } from '../../apps/cli/src/cluster-launcher.js';
import { runTideline } from '../support/command-line.js';
import { untilTrue } from '../support/until-true.js';

/** The pace of a load during an upgrade. Without a pause it fills the machine, and each node takes several times as long to start. */
export const ROUND_MS = 100;

export const statusOf = async ({ url }: LaunchedProcess): Promise<Cluster> =>
  (await fetch(`${url}/v1/cluster`)).json() as Promise<Cluster>;

export const ready = async (...nodes: LaunchedProcess[]): Promise<void> => {
  for (const node of nodes) await untilTrue(`${node.name} to be ready`, () => isReadyAt(node.url), 60_000);
};

/** Waits until the status at this node has that version for every node. */
export const untilAllRun = (node: LaunchedProcess, version: string): Promise<void> =>
  untilTrue(`all nodes to run ${version}`, async () =>
    (await statusOf(node)).nodes.every((each) => each.version === version),
  );

/** Upgrades three nodes as the manual says. `beforeStop` sees each node while it still runs the earlier release. */
export const upgrade = async (
  nodes: LaunchedProcess[],
  beforeStop?: (node: LaunchedProcess) => Promise<void>,
): Promise<void> => {
  for (const [i, node] of nodes.entries()) {
    const mayStop = ['-a', nodes[(i + 1) % 3].nativeAddress, 'cluster', 'may-stop'];
    expect(await runTideline([...mayStop, String(i + 1), '--wait', '1m'])).toMatchObject({ code: 0 });
    await beforeStop?.(node);
    await node.stop();
    if (i === 0) expect(await runTideline(mayStop)).toMatchObject({ code: 1 });
    node.dist = SERVERS;
    node.start();
    await ready(node);
  }
  // The earlier release may have today's level, so the level alone does not show the upgrade.
  await untilAllRun(nodes[0], THIS_PROGRAM.version);
  await untilTrue('the level to rise', async () => (await statusOf(nodes[0])).level === THIS_PROGRAM.level);
};
