import { afterAll, beforeAll, describe, test } from '@jest/globals';
import { startRealCluster, type RealCluster } from '../../../support/real-cluster.js';
import type { Library, LibraryInUse } from './library.js';
import { TcpForwarder } from './tcp-forwarder.js';

const RESP_PORT_OFFSET = 3;

/** Defines two tests for each library: it works on three nodes, and it goes on after one of them is killed. */
export const testThroughFailover = (libraries: readonly Library[]): void => {
  let cluster: RealCluster;
  let nodes: readonly number[];
  let forwarders: TcpForwarder[];
  const inUse = new Map<string, LibraryInUse>();

  beforeAll(async () => {
    cluster = await startRealCluster({ killable: [1] });
    nodes = cluster.launcher.gateways.map(({ basePort }) => basePort + RESP_PORT_OFFSET);
    const [a, b, c] = nodes;
    // The first node is going to be killed.
    forwarders = await Promise.all([TcpForwarder.listen([a, b, c]), TcpForwarder.listen([c, b])]);
  });
  afterAll(async () => {
    for (const library of inUse.values()) await library.close();
    for (const forwarder of forwarders) await forwarder.close();
    await cluster.stop();
  });

  describe('over three nodes', () => {
    test.each(libraries)('$name works', async ({ name, begin }) => {
      const [first, second] = forwarders.map(({ port }) => port);
      inUse.set(name, await begin({ first, second, nodes }));
    });
  });

  describe('after the node that it is connected to is killed', () => {
    beforeAll(async () => {
      for (const library of inUse.values()) await library.beforeLoss?.();
      await cluster.launcher.gateways[0].kill('SIGKILL');
    });

    test.each(libraries)('$name keeps working, and nothing is lost', async ({ name }) => {
      await inUse.get(name)!.afterLoss();
    });
  });
};
