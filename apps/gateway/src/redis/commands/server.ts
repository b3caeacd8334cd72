import { result } from '#wire';
import type { Reply } from '#redis';
import { RedisError, wrongArity } from '../errors.js';
import { GlobMatcher, logTimeNow } from '#kernel';
import { KEYSPACE_EVENTS, checkKeyspaceEvents } from '../keyspace-events.js';
import { integerOf } from './arguments.js';
import { answer, command, fields, list, text, type CommandRows, wait } from './command.js';
import type { NamedCommand } from './command-table.js';
import { CONFIG_PARAMETERS, CONFIG_VALUES } from './config-parameters.js';
import { info } from './info.js';
import { subcommands } from './subcommands.js';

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

/** Returns the keys at the positions that the command's usage gives. So it leaves out the key after SORT's option `STORE`. */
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
      const glob = new GlobMatcher();
      const names = [...CONFIG_PARAMETERS].filter((name) =>
        lower.some((pattern) => glob.matches(pattern, Buffer.from(name))),
      );
      const values: Readonly<Record<string, string>> = {
        ...CONFIG_VALUES,
        'notify-keyspace-events': KEYSPACE_EVENTS,
        'proto-max-bulk-len': String(server.services.limits.recordBytesMax),
        port: String(server.settings.port),
        databases: String(server.settings.databases.length),
        maxclients: String(server.settings.connectionsMax),
      };
      return wait(async () => {
        const memory = names.includes('maxmemory') ? await server.services.hostMemory.fullest() : null;
        const all: typeof values = { ...values, maxmemory: String(memory?.bytesMax ?? 0) };
        return fields(Object.fromEntries(names.map((name) => [name, text(all[name] ?? '')])));
      });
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
    (_args, { user, server }) => {
      user.allowEverywhere('admin');
      server.counts.reset();
      return answer(result.ok);
    },
  ],
});

export const server: CommandRows = {
  command: (name) => {
    const row = commandInfo(name);
    const all = command('server', '[subcommand [argument…]]', (args, session) =>
      args.length === 0 ? answer(list([...session.server.commands.values()].map(describe))) : row.plan(args, session),
    )();
    return { ...all, subcommands: row.subcommands };
  },
  config,
  info,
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
  // Every acknowledged write is on disk.
  lastsave: command('server', '', (_args, { server }) =>
    answer(result.integer(Math.floor(logTimeNow(server.services.time.clock) / 1000))),
  ),
  // Both answer as in a Redis that has them turned off, because monitors ask for them.
  slowlog: subcommands('server', {
    get: ['[count]', () => answer(list([]))],
    len: ['', () => answer(result.integer(0))],
    reset: ['', () => answer(result.ok)],
  }),
  latency: subcommands('server', {
    latest: ['', () => answer(list([]))],
    history: ['event', () => answer(list([]))],
    reset: ['[event…]', () => answer(result.integer(0))],
  }),
  time: command('server', '', (_args, { server }) => {
    const now = logTimeNow(server.services.time.clock);
    return answer(list([text(String(Math.floor(now / 1000))), text(String((now % 1000) * 1000))]));
  }),
};
