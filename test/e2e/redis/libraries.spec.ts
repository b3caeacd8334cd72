import { afterAll, beforeAll, describe, test } from '@jest/globals';
import { startRealCluster, type RealCluster } from '../../support/real-cluster.js';
import { clients } from './support/clients.js';
import { history } from './support/history.js';
import { locksAndLimits } from './support/locks-and-limits.js';
import type { LibraryInUse } from './support/library.js';
import { otherLanguages } from './support/other-languages.js';
import { nestTransport, socketIoAdapters } from './support/messaging.js';
import { queues } from './support/queues.js';
import { sentinelClients } from './support/sentinels.js';
import { cacheManager, connectRedis, rateLimiter } from './support/stores.js';
import { TcpForwarder } from './support/tcp-forwarder.js';

/** The cache comes last: clearing it removes every key that has no namespace. */
const libraries = [
  history,
  ...otherLanguages,
  ...sentinelClients,
  ...clients,
  connectRedis,
  rateLimiter,
  ...locksAndLimits,
  ...queues,
  nestTransport,
  ...socketIoAdapters,
  cacheManager,
];

const RESP_PORT_OFFSET = 3;

let cluster: RealCluster;
let nodes: readonly number[];
let forwarders: TcpForwarder[];
const inUse = new Map<string, LibraryInUse>();

beforeAll(async () => {
  cluster = await startRealCluster();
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
