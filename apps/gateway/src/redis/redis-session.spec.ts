import { expect, test } from '@jest/globals';
import { AccessRules } from '#access';
import { systemClock } from '#kernel';
import type { LogTopic } from '#command-log';
import { Account } from '../access/user.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { BlockedClients } from './blocked-clients.js';
import { COMMAND_TABLE } from './commands/command-table.js';
import type { RedisServer } from './redis-server.js';
import { RedisSession, type RedisClient } from './redis-session.js';

/** These tests cover clients that disconnect while one of their commands is running. */
const account = new Account('ada', AccessRules.everything);
const subscribed: string[] = [];
const server = {
  settings: { databases: ['default'] },
  services: { time: { clock: systemClock } },
  access: { guest: () => account.by('redis') },
  subscriptions: {
    want: (_kind: string, names: readonly string[]) => Promise.resolve(void subscribed.push(...names)),
    add: () => undefined,
    remove: (_kind: string, name: string) => Promise.resolve(void subscribed.splice(subscribed.indexOf(name), 1)),
  },
  blocked: new BlockedClients({} as ProtocolServices),
} as unknown as RedisServer;
const client: RedisClient = {
  remoteAddress: '',
  unreadBytes: 0,
  unsentBytes: 0,
  localAddress: '',
  push: () => undefined,
  pushAfterReplies: () => undefined,
  close: () => undefined,
};

test('a client that disconnects during SUBSCRIBE leaves no subscription', async () => {
  const session = new RedisSession(1, server, client);
  const plan = COMMAND_TABLE.get('subscribe')!.plan([Buffer.from('news'), Buffer.from('other')], session);
  const done = 'run' in plan ? plan.run() : null;
  session.end();
  await done;
  expect(subscribed).toEqual([]);
});

test("a client that disconnects during a blocking command's first attempt is not left blocked", async () => {
  const session = new RedisSession(1, server, client);
  const request = { session, database: {} as LogTopic, keys: [Buffer.from('list')], timeoutMs: 0 };
  const reply = server.blocked.wait({
    ...request,
    attempt: () => {
      session.end();
      return Promise.resolve(null);
    },
  });
  expect([await reply, server.blocked.count]).toEqual([null, 0]);
});

test('a client that disconnects during login leaves no listener on the account', () => {
  const session = new RedisSession(1, server, client);
  session.end();
  session.become(account.by('redis'));
  expect(account.listeners.size).toBe(0);
});
