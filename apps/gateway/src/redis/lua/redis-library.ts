import { createHash } from 'node:crypto';
import { doubleText, type Reply } from '../resp-writer.js';
import type { NativeLibrary } from './lua-state.js';
import { LuaError, LuaTable, type LuaValue } from './lua-value.js';

/** Runs a command of a script, and returns the reply that a client would get. */
export type CallCommand = (args: readonly Buffer[]) => Reply;

const bytes = (text: string): Buffer => Buffer.from(text);

const errorTable = (message: string): LuaTable => LuaTable.record({ err: bytes(message) });

/** Converts a reply to the Lua value of its RESP2 form. */
const valueOf = (reply: Reply): LuaValue => {
  switch (reply.tag) {
    case 'none':
    case 'no-list':
    case 'nothing':
      return false;
    case 'ok':
      return LuaTable.record({ ok: bytes('OK') });
    case 'word':
      return LuaTable.record({ ok: bytes(reply.value) });
    case 'error':
      return errorTable(reply.value);
    case 'integer':
      return reply.value;
    case 'bytes':
    case 'raw':
      return reply.value;
    case 'double':
      return bytes(doubleText(reply.value));
    case 'text':
    case 'json':
      return bytes(reply.value);
    case 'map':
    case 'pairs':
      return LuaTable.list(reply.value.flat().map(valueOf));
    case 'by-key':
      return LuaTable.list(reply.value.map((pair) => LuaTable.list(pair.map(valueOf))));
    default:
      return LuaTable.list(reply.value.map(valueOf));
  }
};

/** The reply that a client gets for the value that its script returns. */
export const replyOfValue = (value: LuaValue): Reply => {
  if (typeof value === 'number') return { tag: 'integer', value: Number.isFinite(value) ? Math.trunc(value) : 0 };
  if (Buffer.isBuffer(value)) return { tag: 'bytes', value };
  if (value === true) return { tag: 'integer', value: 1 };
  if (!(value instanceof LuaTable)) return { tag: 'none' };
  const error = value.get('err');
  if (Buffer.isBuffer(error)) return { tag: 'error', value: error.toString() };
  const word = value.get('ok');
  if (Buffer.isBuffer(word)) return { tag: 'word', value: word.toString() };
  const double = value.get('double');
  if (typeof double === 'number') return { tag: 'double', value: double };
  const map = value.get('map');
  if (map instanceof LuaTable) {
    return { tag: 'map', value: map.entries.map(([key, item]) => [replyOfValue(key), replyOfValue(item)]) };
  }
  const set = value.get('set');
  if (set instanceof LuaTable) return { tag: 'set', value: set.entries.map(([member]) => replyOfValue(member)) };
  return { tag: 'list', value: value.items.map(replyOfValue) };
};

/** Converts a script's value to an argument. Integers are written in full, other numbers like C's `%.17g`. */
const argumentOf = (value: LuaValue): Buffer => {
  if (Buffer.isBuffer(value)) return value;
  if (typeof value === 'number') return bytes(Number.isInteger(value) ? BigInt(value).toString() : longText(value));
  throw new LuaError(errorTable('ERR Lua redis lib command arguments must be strings or integers'));
};

const longText = (value: number): string => {
  if (!Number.isFinite(value)) return doubleText(value);
  const text = value.toPrecision(17);
  return text.includes('e') ? text : text.replace(/\.?0+$/, '');
};

/** The code of an error comes first; an error without one is an `ERR`. */
const withCode = (message: string): string => {
  const text = message.replace(/^-/, '');
  return text.includes(' ') ? text : `ERR ${text}`;
};

/** The `redis` library. Its replication functions have no effect here. */
export const redisLibrary = (call: CallCommand): NativeLibrary => {
  const reply = (name: string, args: readonly LuaValue[]): LuaValue => {
    if (args.length === 0) {
      return errorTable(`ERR Please specify at least one argument for this redis.${name}() call`);
    }
    return valueOf(call(args.map(argumentOf)));
  };
  const log = { LOG_DEBUG: 0, LOG_VERBOSE: 1, LOG_NOTICE: 2, LOG_WARNING: 3 };
  return {
    ...log,
    REPL_NONE: 0,
    REPL_SLAVE: 1,
    REPL_REPLICA: 1,
    REPL_AOF: 2,
    REPL_ALL: 3,
    REDIS_VERSION: bytes('7.2.0'),
    REDIS_VERSION_NUM: 0x00070200,
    call: (args) => {
      const value = reply('call', args);
      if (value instanceof LuaTable && value.get('err') !== null) throw new LuaError(value);
      return [value];
    },
    pcall: (args) => {
      try {
        return [reply('pcall', args)];
      } catch (error) {
        if (error instanceof LuaError && error.value instanceof LuaTable) return [error.value];
        throw error;
      }
    },
    error_reply: ([message]) => {
      if (!Buffer.isBuffer(message)) throw new LuaError('wrong number or type of arguments');
      return [errorTable(withCode(message.toString()))];
    },
    status_reply: ([message]) => {
      if (!Buffer.isBuffer(message)) throw new LuaError('wrong number or type of arguments');
      return [LuaTable.record({ ok: message })];
    },
    sha1hex: (args) => {
      if (args.length !== 1) throw new LuaError('wrong number of arguments');
      const text = args[0] === null ? Buffer.alloc(0) : argumentOf(args[0]);
      return [bytes(createHash('sha1').update(text).digest('hex'))];
    },
    log: () => [],
    replicate_commands: () => [true],
    set_repl: () => [],
    setresp: ([version]) => {
      if (version !== 2) throw new LuaError('scripts get replies in version 2 of the protocol');
      return [];
    },
  };
};
