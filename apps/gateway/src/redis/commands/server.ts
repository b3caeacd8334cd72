import { result } from '#wire';
import type { Reply } from '#redis';
import { RedisError, wrongArity } from '../errors.js';
import { matchesGlob } from '#kernel';
import { KEYSPACE_EVENTS, checkKeyspaceEvents } from '../keyspace-events.js';
import type { RedisServer } from '../redis-server.js';
import type { RedisSession } from '../redis-session.js';
import { integerOf } from './arguments.js';
import { answer, command, fields, list, text, type CommandRows, wait } from './command.js';
import type { NamedCommand } from './command-table.js';
import { CONFIG_PARAMETERS, CONFIG_VALUES } from './config-parameters.js';
import { subcommands } from './subcommands.js';

/** The version of Redis whose protocol and commands the gateway has. */
export const REDIS_VERSION = '7.2.0';

/** The row of a command in COMMAND INFO: name, number of arguments, flags, first key, last key, step … */
const describe = ({ name, kind, mayBlock, shape }: NamedCommand): Reply => {
  const arity = shape.argsMin === shape.argsMax ? shape.argsMin + 1 : -(shape.argsMin + 1);
  const flags = kind === 'read' ? ['readonly'] : kind === 'write' || kind === 'blocking' ? ['write'] : [];
  if (kind === 'blocking' || mayBlock) flags.push('blocking');
  if (shape.countAt > 0) flags.push('movablekeys');
  return list([
    text(name),
    result.integer(arity),
    { tag: 'set', value: flags.map((flag) => result.word(flag)) },
    result.integer(shape.firstKey),
    result.integer(shape.lastKey),
    result.integer(shape.keyStep),
    { tag: 'set', value: [] },
    list([]),
    list([]),
    list([]),
  ]);
};

const keysOf = ({ shape }: NamedCommand, args: readonly Buffer[]): Buffer[] => {
  const { firstKey, lastKey, keyStep, countAt } = shape;
  const last = lastKey < 0 ? args.length + lastKey : lastKey - 1;
  const keys: Buffer[] = [];
  if (firstKey > 0) for (let at = firstKey - 1; at <= last; at += keyStep) keys.push(args[at]);
  if (countAt === 0) return keys;
  const count = integerOf(args[countAt - 1]);
  if (count < 1 || countAt + count > args.length) throw new RedisError('ERR Invalid arguments specified for command');
  return [...keys, ...args.slice(countAt, countAt + count)];
};

const commandInfo = subcommands('server', {
  count: ['', (_args, session) => answer(result.integer(session.server.commands.size))],
  // Clients show these texts as help while a user types. The gateway has none.
  docs: ['[name…]', () => answer(fields({}))],
  list: ['', (_args, session) => answer(list([...session.server.commands.keys()].map(text)))],
  info: [
    '[name…]',
    (names, session) => {
      if (names.length === 0) return answer(list([...session.server.commands.values()].map(describe)));
      const found = names.map((name) => session.server.commands.get(name.toString().toLowerCase()));
      return answer(list(found.map((one) => (one === undefined ? result.none : describe(one)))));
    },
  ],
  getkeys: [
    'command argument…',
    ([name, ...args], { server }) => {
      const found = server.commands.get(name.toString().toLowerCase());
      if (found === undefined) throw new RedisError('ERR Invalid command specified');
      if (args.length < found.shape.argsMin)
        throw new RedisError('ERR Invalid number of arguments specified for command');
      const keys = keysOf(found, args);
      if (keys.length === 0) throw new RedisError('ERR The command has no key arguments');
      return answer(list(keys.map(result.bytes)));
    },
  ],
});

const config = subcommands('server', {
  get: [
    'parameter…',
    (patterns, { server }) => {
      const lower = patterns.map((pattern) => Buffer.from(pattern.toString().toLowerCase()));
      const names = [...CONFIG_PARAMETERS].filter((name) =>
        lower.some((pattern) => matchesGlob(pattern, Buffer.from(name))),
      );
      const values: Readonly<Record<string, string>> = {
        ...CONFIG_VALUES,
        'notify-keyspace-events': KEYSPACE_EVENTS,
        'proto-max-bulk-len': String(server.services.limits.recordBytesMax),
        port: String(server.settings.port),
        databases: String(server.settings.databases.length),
        maxclients: String(server.settings.connectionsMax),
      };
      return answer(fields(Object.fromEntries(names.map((name) => [name, text(values[name] ?? '')]))));
    },
  ],
  set: [
    '(parameter value)…',
    (args, { user }) => {
      user.allowEverywhere('admin');
      if (args.length % 2 === 1) throw wrongArity('config|set');
      for (let at = 0; at < args.length; at += 2) {
        const name = args[at].toString().toLowerCase();
        if (!CONFIG_PARAMETERS.has(name)) {
          throw new RedisError(`ERR Unknown option or number of arguments for CONFIG SET - '${name}'`);
        }
        if (name === 'notify-keyspace-events') checkKeyspaceEvents(args[at + 1].toString('latin1'));
      }
      return answer(result.ok);
    },
  ],
  resetstat: [
    '',
    (_args, { user }) => {
      user.allowEverywhere('admin');
      return answer(result.ok);
    },
  ],
});

/** Returns the fields of INFO by section title. */
const sectionsOf = (
  server: RedisServer,
  keys: readonly number[],
  hasRole: boolean,
): Readonly<Record<string, Readonly<Record<string, string | number>>>> => {
  const { settings, services, connections } = server;
  const { system, user } = process.cpuUsage();
  const uptimeSeconds = Math.floor((services.time.clock.monotonicMs() - server.startedMs) / 1000);
  return {
    Server: {
      redis_version: REDIS_VERSION,
      redis_mode: 'standalone',
      process_id: process.pid,
      tcp_port: settings.port,
      uptime_in_seconds: uptimeSeconds,
      uptime_in_days: Math.floor(uptimeSeconds / 86_400),
    },
    Clients: {
      connected_clients: connections.size,
      maxclients: settings.connectionsMax,
      blocked_clients: server.blocked.count,
      tracking_clients: server.tracking.clients.size,
    },
    Memory: {
      used_memory: process.memoryUsage().rss,
      number_of_cached_scripts: server.scripts.known.count,
      maxmemory: 0,
      maxmemory_policy: 'noeviction',
    },
    // Clients wait until `loading` is 0.
    Persistence: {
      loading: services.topics.knownView(settings.databases[0]) === null ? 1 : 0,
      aof_enabled: 1,
      rdb_changes_since_last_save: 0,
    },
    Stats: {
      total_connections_received: server.connectionsReceived,
      total_commands_processed: server.commandsProcessed,
      ...server.tracking.stats,
    },
    Replication: { ...(hasRole && { role: 'master' }), connected_slaves: 0 },
    CPU: { used_cpu_sys: (system / 1e6).toFixed(6), used_cpu_user: (user / 1e6).toFixed(6) },
    Cluster: { cluster_enabled: 0 },
    Keyspace: Object.fromEntries(
      keys.flatMap((count, db) => (count > 0 ? [[`db${db}`, `keys=${count},expires=0,avg_ttl=0`]] : [])),
    ),
  };
};

const ALL_SECTIONS = new Set(['all', 'default', 'everything']);

const info = async (asked: readonly string[], session: RedisSession): Promise<Reply> => {
  const { server, user } = session;
  // ioredis leaves a node whose first INFO has another role than the one it asked Sentinel for, and a node serves in both roles.
  const hasRole = session.hasAskedInfo || asked.length > 0 || !session.libraryName.startsWith('ioredis');
  session.hasAskedInfo = true;
  const stats = await server.services.reads.stats(user);
  const keys = server.settings.databases.map((name) => stats.find(({ view }) => view === name)?.entries ?? 0);
  const wanted = Object.entries(sectionsOf(server, keys, hasRole)).filter(
    ([title]) => asked.length === 0 || asked.some((name) => ALL_SECTIONS.has(name) || name === title.toLowerCase()),
  );
  const lines = wanted.map(([title, fields]) =>
    [`# ${title}`, ...Object.entries(fields).map(([name, value]) => `${name}:${value}`), ''].join('\r\n'),
  );
  return result.text(lines.join('\r\n'));
};

export const server: CommandRows = {
  command: (name) => {
    const row = commandInfo(name);
    const all = command('server', '[subcommand [argument…]]', (args, session) =>
      args.length === 0 ? answer(list([...session.server.commands.values()].map(describe))) : row.plan(args, session),
    )();
    return { ...all, subcommands: row.subcommands };
  },
  config,
  info: command('server', '[section…]', (names, session) =>
    wait(() =>
      info(
        names.map((name) => name.toString().toLowerCase()),
        session,
      ),
    ),
  ),
  // Every acknowledged write is already on a majority.
  wait: command('server', 'numreplicas timeout', (args, { server }) => {
    args.forEach(integerOf);
    return answer(result.integer(Math.floor(server.services.topics.nodeCount / 2)));
  }),
  cluster: command('server', 'subcommand [argument…]', () => {
    throw new RedisError('ERR This instance has cluster support disabled');
  }),
  // Functions are not supported. FUNCTION FLUSH exists because Redis's own tests begin with it.
  function: subcommands('server', { flush: ['[ASYNC|SYNC]', () => answer(result.ok)] }),
  time: command('server', '', (_args, { server }) => {
    const now = server.services.time.clock.wallMs();
    return answer(list([text(String(Math.floor(now / 1000))), text(String((now % 1000) * 1000))]));
  }),
};
