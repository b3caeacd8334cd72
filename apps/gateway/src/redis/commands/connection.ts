import { isTidelineError } from '#kernel';
import { result } from '#wire';
import { RedisError, RefusedCommand, syntaxError } from '../errors.js';
import type { RedisSession } from '../redis-session.js';
import { integerOf, wordOf } from './arguments.js';
import { clientTracking } from './client-tracking.js';
import { answer, command, fields, list, text, type CommandRows, type Plan, wait } from './command.js';
import { subcommands } from './subcommands.js';
import { REDIS_VERSION } from './info.js';

const NO_PASSWORD =
  'ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?';
const WRONG = 'WRONGPASS invalid username-password pair or user is disabled.';

/**
 * Implements AUTH and HELLO … AUTH. Without a name the secret is a token, or the password of the user `default`.
 * A cluster without users behaves like a Redis whose `default` user has no password. @throws (rejects) RedisError
 */
const authenticate = async (session: RedisSession, name: string | null, secret: string): Promise<void> => {
  const { access } = session.server;
  if (access.isOpen) {
    if (name === null) throw new RedisError(NO_PASSWORD);
    if (name !== 'default') throw new RedisError(WRONG);
    return;
  }
  const address = session.client.remoteAddress.replace(/:\d+$/, '');
  try {
    session.become(await access.identify({ name, secret }, { door: 'redis', address }));
  } catch (error) {
    throw isTidelineError(error, 'unauthorized') ? new RedisError(WRONG) : error;
  }
};

const NAME = /^[!-~]*$/;

/** Spaces and line ends would spoil CLIENT LIST. @throws RedisError */
const nameOf = (argument: Buffer, what: string): string => {
  const name = argument.toString();
  if (!NAME.test(name)) throw new RedisError(`ERR ${what} cannot contain spaces, newlines or special characters.`);
  return name;
};

// A command that changes the reply format or the database waits until all earlier commands are answered.

const hello = (args: readonly Buffer[], session: RedisSession): Plan =>
  wait(async () => {
    let { version, name } = session;
    if (args.length > 0) {
      const asked = args[0].toString('latin1');
      if (!/^\d+$/.test(asked)) throw new RedisError('ERR Protocol version is not an integer or out of range');
      if (asked !== '2' && asked !== '3') throw new RedisError('NOPROTO unsupported protocol version');
      version = asked === '2' ? 2 : 3;
    }
    for (let at = 1; at < args.length; at++) {
      const left = args.length - at - 1;
      const option = wordOf(args[at]);
      if (option === 'AUTH' && left >= 2) {
        await authenticate(session, args[at + 1].toString(), args[at + 2].toString());
        at += 2;
      } else if (option === 'SETNAME' && left >= 1) name = nameOf(args[++at], 'Client names');
      else throw new RedisError(`ERR Syntax error in HELLO option '${args[at].toString()}'`);
    }
    if (!session.user.isIn) {
      throw new RedisError(
        'NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time',
      );
    }
    Object.assign(session, { version, name });
    return fields({
      server: text('redis'),
      version: text(REDIS_VERSION),
      proto: result.integer(version),
      id: result.integer(session.id),
      mode: text('standalone'),
      role: text('master'),
      modules: list([]),
    });
  });

/** NO-EVICT and NO-TOUCH have no effect: clients are never evicted, and reads do not count as a use of an entry. */
const onOrOff = ([word]: readonly Buffer[]): Plan => {
  if (!/^(on|off)$/i.test(word.toString('latin1'))) throw syntaxError();
  return answer(result.ok);
};

const CLIENT_TYPES = ['normal', 'master', 'replica', 'slave', 'pubsub'];

/** @throws RedisError */
const clientTypeOf = (given: string): string => {
  const type = given.toLowerCase();
  if (!CLIENT_TYPES.includes(type)) throw new RedisError(`ERR Unknown client type '${given}'`);
  return type;
};
const typeOf = (session: RedisSession): string => (session.subscribed ? 'pubsub' : 'normal');

/** The test that a filter of CLIENT KILL stands for. @throws RedisError */
const filterOf = ([name, value]: readonly [string, string]): ((session: RedisSession) => boolean) => {
  switch (name) {
    case 'ID':
      if (!/^[1-9]\d*$/.test(value)) throw new RedisError('ERR client-id should be greater than 0');
      return ({ id }) => value === String(id);
    case 'ADDR':
      return ({ client }) => value === client.remoteAddress;
    case 'LADDR':
      return ({ client }) => value === client.localAddress;
    case 'USER':
      return ({ user }) => value === (user.name || 'default');
    case 'TYPE': {
      const type = clientTypeOf(value);
      return (session) => type === typeOf(session);
    }
    case 'SKIPME':
      if (!/^(yes|no)$/i.test(value)) throw syntaxError();
      return () => true;
    default:
      throw syntaxError();
  }
};

const client = subcommands('connection', {
  id: ['', (_args, { id }) => answer(result.integer(id))],
  getname: ['', (_args, { name }) => answer(name === '' ? result.none : text(name))],
  setname: [
    'name',
    ([name], session) => {
      session.name = nameOf(name, 'Client names');
      return answer(result.ok);
    },
  ],
  setinfo: [
    'LIB-NAME|LIB-VER value',
    ([option, value], session) => {
      const field = { 'LIB-NAME': 'libraryName', 'LIB-VER': 'libraryVersion' } as const;
      const word = wordOf(option);
      if (word !== 'LIB-NAME' && word !== 'LIB-VER') {
        throw new RedisError(`ERR Unrecognized option '${option.toString()}'`);
      }
      session[field[word]] = nameOf(value, word.toLowerCase());
      return answer(result.ok);
    },
  ],
  info: ['', (_args, session) => answer(result.text(`${session.describe()}\n`))],
  list: [
    '[TYPE NORMAL|MASTER|REPLICA|PUBSUB] [ID id…]',
    (args, { server, user }) => {
      user.allowEverywhere('monitor');
      const word = args.length === 0 ? '' : wordOf(args[0]);
      if (args.length > 0 && (args.length === 1 || (word !== 'ID' && (word !== 'TYPE' || args.length > 2))))
        throw syntaxError();
      const type = word === 'TYPE' ? clientTypeOf(args[1].toString()) : null;
      const ids = word === 'ID' ? new Set(args.slice(1).map(integerOf)) : null;
      const sessions = [...server.connections.values()].map(({ session }) => session);
      const listed = sessions.filter(
        (session) => (ids === null || ids.has(session.id)) && (type === null || type === typeOf(session)),
      );
      return answer(result.text(listed.map((session) => `${session.describe()}\n`).join('')));
    },
  ],
  kill: [
    'address|(ID id)|(ADDR address)|(LADDR address)|(TYPE type)|(USER username)|(SKIPME YES|NO)…',
    (args, session) => {
      session.user.allowEverywhere('admin');
      const old = args.length === 1;
      const filters = (old ? [['ADDR', args[0].toString()] as const] : pairsOf(args)).map(filterOf);
      const skipsMe = !old && !pairsOf(args).some(([name, value]) => name === 'SKIPME' && /^no$/i.test(value));
      let killed = 0;
      for (const connection of session.server.connections.values()) {
        if ((connection.session === session && skipsMe) || !filters.every((filter) => filter(connection.session)))
          continue;
        connection.close();
        killed++;
      }
      if (old && killed === 0) throw new RedisError('ERR No such client');
      return answer(old ? result.ok : result.integer(killed));
    },
  ],
  unblock: [
    'id [TIMEOUT|ERROR]',
    ([given, how], session) => {
      session.user.allowEverywhere('admin');
      const id = integerOf(given);
      const word = how === undefined ? 'TIMEOUT' : wordOf(how);
      if (word !== 'TIMEOUT' && word !== 'ERROR') {
        throw new RedisError('ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR');
      }
      const connection = session.server.connections.get(id);
      return answer(result.yes(connection !== undefined && session.server.blocked.release(connection.session, word)));
    },
  ],
  ...clientTracking,
  'no-evict': ['ON|OFF', onOrOff],
  'no-touch': ['ON|OFF', onOrOff],
  reply: [
    'ON|OFF|SKIP',
    ([mode], session) =>
      wait(() => {
        const word = wordOf(mode);
        if (word !== 'ON' && word !== 'OFF' && word !== 'SKIP') throw syntaxError();
        session.repliesSkipped = word === 'ON' ? 0 : word === 'SKIP' ? 2 : Infinity;
        return result.ok;
      }),
  ],
});

const pairsOf = (args: readonly Buffer[]): (readonly [string, string])[] => {
  if (args.length % 2 === 1) throw syntaxError();
  const pairs: (readonly [string, string])[] = [];
  for (let at = 0; at < args.length; at += 2) pairs.push([wordOf(args[at]), args[at + 1].toString()]);
  return pairs;
};

export const connection: CommandRows = {
  hello: command('connection', '[protover [AUTH username password] [SETNAME clientname]]', hello),
  auth: command('connection', '[username] password', (args, session) =>
    wait(async () => {
      await authenticate(session, args.length === 1 ? null : args[0].toString(), args.at(-1)!.toString());
      return result.ok;
    }),
  ),
  ping: command('connection', '[message]', ([message], session) => {
    // In RESP2 a subscribed client expects the answer in the form of a message.
    if (session.subscribed && session.version === 2) {
      return answer(list([text('pong'), result.bytes(message ?? Buffer.alloc(0))]));
    }
    return answer(message === undefined ? result.word('PONG') : result.bytes(message));
  }),
  echo: command('connection', 'message', ([message]) => answer(result.bytes(message))),
  quit: command('connection', '[argument…]', (_args, session) =>
    wait(() => {
      session.quits = true;
      return result.ok;
    }),
  ),
  reset: command('connection', '', (_args, session) =>
    wait(() => {
      session.reset();
      return result.word('RESET');
    }),
  ),
  select: command('connection', 'index', ([index], session) => {
    const number = integerOf(index);
    if (number < 0 || number >= session.server.settings.databases.length) {
      throw new RedisError('ERR DB index is out of range');
    }
    // A transaction runs its commands on entries before all others, so they would miss the change.
    if (session.transaction !== null && number !== session.database) {
      throw new RefusedCommand('ERR SELECT of another database inside MULTI is not allowed');
    }
    return wait(() => {
      session.database = number;
      return result.ok;
    });
  }),
  readonly: command('connection', '', (_args, session) =>
    wait(() => {
      session.readOnly = true;
      return result.ok;
    }),
  ),
  readwrite: command('connection', '', (_args, session) =>
    wait(() => {
      session.readOnly = false;
      return result.ok;
    }),
  ),
  client,
};
