import { clients } from './support/clients.js';
import { history } from './support/history.js';
import { locksAndLimits } from './support/locks-and-limits.js';
import { nestTransport, socketIoAdapters } from './support/messaging.js';
import { queues } from './support/queues.js';
import { sentinelClients } from './support/sentinels.js';
import { cacheManager, connectRedis, rateLimiter } from './support/stores.js';
import { testThroughFailover } from './support/through-failover.js';

/** The cache comes last: clearing it removes every key that has no namespace. */
const libraries = [
  history,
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

testThroughFailover(libraries);
