import { GlobMatcher } from '#kernel';
import { result } from '#wire';
import type { Reply } from '#redis';
import { isKeyspaceName } from '../keyspace-events.js';
import type { RedisSession } from '../redis-session.js';
import type { ChannelKind } from '../subscriptions.js';
import { command, text, type CommandRows, type Plan, wait } from './command.js';
import { subcommands } from './subcommands.js';

const ANY = Buffer.from('*');

const nameOf = (name: Buffer): string => name.toString('latin1');

/** Channels and patterns are counted together, sharded channels separately. */
const countOf = ({ subscriptions }: RedisSession, kind: ChannelKind): number =>
  kind === 'shard' ? subscriptions.shard.size : subscriptions.channel.size + subscriptions.pattern.size;

const confirmation = (session: RedisSession, kind: ChannelKind, word: string, name: string | null): Reply => {
  const shown = name === null ? result.none : result.bytes(Buffer.from(name, 'latin1'));
  return { tag: 'push', value: [text(word), shown, result.integer(countOf(session, kind))] };
};

/** Pushes the confirmations. In a transaction they are returned instead, because each command needs a reply there. */
const confirm = (session: RedisSession, confirmations: readonly Reply[]): Reply => {
  if (session.isExecuting) return { tag: 'several', value: confirmations };
  for (const each of confirmations) session.push(each);
  return { tag: 'nothing' };
};

const subscribe = (kind: ChannelKind, word: string) =>
  command('pubsub', kind === 'pattern' ? 'pattern…' : 'channel…', (args, session) =>
    wait(async () => {
      const { subscriptions: hub } = session.server;
      const names = args.map(nameOf);
      for (const name of names) session.allowListening(kind, name);
      const added = [...new Set(names)].filter((name) => !session.subscriptions[kind].has(name));
      const wantsEvents = kind !== 'shard' && added.some(isKeyspaceName);
      if (wantsEvents) await session.server.keyspaceEvents.add(session);
      await hub.want(kind, added);
      if (session.ended) {
        if (wantsEvents) session.server.keyspaceEvents.review(session);
        for (const name of added) void hub.remove(kind, name, session);
        return { tag: 'nothing' };
      }
      // The subscription is confirmed before its first message can arrive.
      return confirm(
        session,
        names.map((name) => {
          if (!session.subscriptions[kind].has(name)) {
            session.addChannel(kind, name);
            hub.add(kind, name, session);
          }
          return confirmation(session, kind, word, name);
        }),
      );
    }),
  );

const unsubscribe = (kind: ChannelKind, word: string) =>
  command('pubsub', kind === 'pattern' ? '[pattern…]' : '[channel…]', (args, session) =>
    wait(async () => {
      const names = args.length > 0 ? args.map(nameOf) : [...session.subscriptions[kind]];
      const removals: Promise<void>[] = [];
      const confirmations = names.map((name) => {
        if (session.subscriptions[kind].delete(name))
          removals.push(session.server.subscriptions.remove(kind, name, session));
        return confirmation(session, kind, word, name);
      });
      session.server.keyspaceEvents.review(session);
      if (names.length === 0) confirmations.push(confirmation(session, kind, word, null));
      const reply = confirm(session, confirmations);
      await Promise.all(removals);
      return reply;
    }),
  );

const publish = (sharded: boolean) =>
  command('pubsub', 'channel message', ([channel, message], session) => {
    session.allowPublishing(channel);
    const { channels: published } = session.server.services;
    return wait(async () => result.integer((await published.publish({ sharded, channel, message })).clients));
  });

const list =
  (sharded: boolean) =>
  ([pattern = ANY]: readonly Buffer[], session: RedisSession): Plan => {
    session.allowListening('pattern', nameOf(pattern));
    return wait(async () => {
      const { channels } = await session.server.services.channels.list({ sharded });
      const glob = new GlobMatcher();
      return result.list(channels.filter((name) => glob.matches(pattern, name)).map(result.bytes));
    });
  };

const count =
  (sharded: boolean) =>
  (channels: readonly Buffer[], session: RedisSession): Plan => {
    for (const channel of channels) session.allowListening('channel', nameOf(channel));
    return wait(async () => {
      const { clients } = await session.server.services.channels.count({ sharded, channels });
      return result.list(channels.flatMap((channel, i) => [result.bytes(channel), result.integer(clients[i])]));
    });
  };

export const channels: CommandRows = {
  subscribe: subscribe('channel', 'subscribe'),
  psubscribe: subscribe('pattern', 'psubscribe'),
  ssubscribe: subscribe('shard', 'ssubscribe'),
  unsubscribe: unsubscribe('channel', 'unsubscribe'),
  punsubscribe: unsubscribe('pattern', 'punsubscribe'),
  sunsubscribe: unsubscribe('shard', 'sunsubscribe'),
  publish: publish(false),
  spublish: publish(true),
  pubsub: subcommands('pubsub', {
    channels: ['[pattern]', list(false)],
    numsub: ['[channel…]', count(false)],
    numpat: [
      '',
      (_args, { server }) =>
        wait(async () => result.integer((await server.services.channels.list({ sharded: false })).patterns)),
    ],
    shardchannels: ['[pattern]', list(true)],
    shardnumsub: ['[channel…]', count(true)],
  }),
};
