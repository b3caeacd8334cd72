import { TidelineClient } from '#client';
import * as testing from '../../apps/package/src/testing.js';
import { LONG_DEADLINES } from './deadlines.js';

export type { TestNode, TestNodeOptions } from '../../apps/package/src/testing.js';

/**
 * Starts the test node of the package, with a client that has `LONG_DEADLINES`. Beside other specs, a large call can take more than the
 * usual ten seconds. A test whose subject is a deadline connects a client of its own.
 */
export const startTestNode = async (options: testing.TestNodeOptions = {}): Promise<testing.TestNode> => {
  const node = await testing.startTestNode(options);
  await node.client.close();
  const client = await TidelineClient.connect({
    addresses: [node.address],
    clock: node.clock,
    operators: options.operators ?? 'plain',
    ...LONG_DEADLINES,
  });
  const stop = async (): Promise<void> => {
    await client.close();
    await node.stop();
  };
  return { ...node, client, stop };
};
