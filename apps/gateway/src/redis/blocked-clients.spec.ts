import { expect, test } from '@jest/globals';
import type { LogTopic } from '#command-log';
import { NEVER } from 'rxjs';
import type { GatewayServices } from '../service/gateway-services.js';
import { BlockedClients } from './blocked-clients.js';
import type { RedisSession } from './redis-session.js';

test('a client that is rejected for blocking on too many keys does not use up the limit for others', async () => {
  const scheduler = { after: () => () => undefined };
  const services = { reads: { puts: () => NEVER }, time: { scheduler } } as unknown as GatewayServices;
  const blocked = new BlockedClients(services);
  const waitFor = (...keys: readonly string[]) =>
    blocked.wait({
      session: { hasLeft: false, ended: false } as RedisSession,
      database: { name: 'default', partitions: 1 } as LogTopic,
      keys: keys.map((key) => Buffer.from(key)),
      timeoutMs: 0,
      attempt: (again) => Promise.resolve(again ? { tag: 'ok' } : null),
    });
  await expect(waitFor(...Array.from({ length: 10_001 }, (_, i) => `k${i}`))).rejects.toThrow('10000 keys');
  expect(await waitFor('other')).toEqual({ tag: 'ok' });
});
