import type { Command } from 'commander';
import type { TidelineClient, ViewDescription } from '#client';
import { addressesOf, connectTo } from './session.js';

/**
 * Returns the views as one node describes them, and says on stderr which node that is, because nodes differ during a deployment. A client
 * with several addresses sends each request to any of them, so a second client then asks a single node.
 */
export const viewsOfOneNode = async (command: Command, client: TidelineClient): Promise<readonly ViewDescription[]> => {
  const { node, nodes } = client.cluster;
  if (nodes.length < 2) return client.views();
  // A gateway that is a separate program is not among the nodes.
  const address = nodes.find(({ id }) => id === node)?.addresses['native'];
  let single: TidelineClient | null = null;
  if (address !== undefined)
    single = addressesOf(command).length === 1 ? client : await connectTo(command, [address]).catch(() => null);
  try {
    const views = await (single ?? client).views();
    const isNamed = single !== null && (await single.describe()).node === node;
    const who = isNamed ? `node ${node}` : address === undefined ? 'one gateway' : 'one node';
    process.stderr.write(`as ${who} sees it; tideline cluster status shows the problems of all nodes\n`);
    return views;
  } finally {
    if (single !== client) await single?.close();
  }
};
