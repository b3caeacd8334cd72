import { createHash } from 'node:crypto';
import type { RespVersion } from '../resp-writer.js';
import { TYPE } from './lua-api.js';
import type { LuaStack, NativeFunction, NativeLibrary } from './lua-stack.js';
import { pushTagged } from './reply-values.js';
import { checkOutput } from './script-limits.js';

/** The running script, as the `redis` library sees it. */
export interface CallingScript {
  /** The protocol version whose replies the script gets. */
  version: RespVersion;
  /** Runs a command and ends the native function with its reply. With `raises`, an error reply becomes an error of Lua. */
  call(command: readonly Buffer[], raises: boolean): number;
}

const LOG_LEVELS = { LOG_DEBUG: 0, LOG_VERBOSE: 1, LOG_NOTICE: 2, LOG_WARNING: 3 };
const DOUBLE_DIGITS = 17;

/** Ends a native function with an error table, raised or returned. */
const refuse = (lua: LuaStack, message: string, raises = true): number => {
  pushTagged(lua, 'err', `ERR ${message}`);
  return raises ? lua.raise() : 1;
};

/** Integers are written in full, and other numbers with all their digits. */
const numberArgument = (lua: LuaStack, value: number): Buffer => {
  if (Number.isSafeInteger(value)) return Buffer.from(String(value), 'latin1');
  const isInteger = Number.isInteger(value) && Math.abs(value) < 2 ** 63;
  return Buffer.from(isInteger ? String(BigInt(value)) : lua.numberText(value, DOUBLE_DIGITS), 'latin1');
};

const calling =
  (script: CallingScript, raises: boolean): NativeFunction =>
  (lua) => {
    const { top } = lua;
    if (top === 0) return refuse(lua, 'Please specify at least one argument for this redis lib call', raises);
    const command: Buffer[] = [];
    let bytes = 0;
    for (let at = 1; at <= top; at++) {
      const type = lua.type(at);
      if (type !== TYPE.string && type !== TYPE.number) {
        return refuse(lua, 'Lua redis lib command arguments must be strings or integers', raises);
      }
      const argument = type === TYPE.string ? lua.bytes(at) : numberArgument(lua, lua.number(at));
      checkOutput((bytes += argument.length), 'a command');
      command.push(argument);
    }
    // The arguments may have filled the stack.
    lua.pop(top);
    return script.call(command, raises);
  };

/** The code of an error comes first; an error without one is an `ERR`. */
const withCode = (message: string): string => {
  const text = message.replace(/^-/, '');
  return text.includes(' ') ? text : `ERR ${text}`;
};

const replying =
  (field: 'ok' | 'err', amended: (text: string) => string): NativeFunction =>
  (lua) => {
    if (lua.top !== 1 || lua.type(1) !== TYPE.string) return refuse(lua, 'wrong number or type of arguments', false);
    lua.pushTable();
    lua.pushText(amended(lua.text(1)));
    lua.setField(field);
    return 1;
  };

/** The `redis` library. Its functions for replication and for the log have no effect here. */
export const redisLibrary = (script: CallingScript): NativeLibrary => ({
  ...LOG_LEVELS,
  REPL_NONE: 0,
  REPL_AOF: 1,
  REPL_SLAVE: 2,
  REPL_REPLICA: 2,
  REPL_ALL: 3,
  REDIS_VERSION: '7.2.0',
  REDIS_VERSION_NUM: 0x00070200,
  call: calling(script, true),
  pcall: calling(script, false),
  error_reply: replying('err', withCode),
  status_reply: replying('ok', (text) => text),
  sha1hex: (lua) => {
    if (lua.top !== 1) return refuse(lua, 'wrong number of arguments');
    const text = lua.api.lua_isstring(lua.L, 1) === 0 ? Buffer.alloc(0) : lua.view(1);
    lua.machine.count(text.length);
    lua.pushText(createHash('sha1').update(text).digest('hex'));
    return 1;
  },
  log: () => 0,
  replicate_commands: (lua) => {
    lua.pushBoolean(true);
    return 1;
  },
  set_repl: () => 0,
  setresp: (lua) => {
    if (lua.top !== 1) return refuse(lua, 'redis.setresp() requires one argument.');
    const version = lua.api.lua_tonumber(lua.L, 1);
    if (version !== 2 && version !== 3) return refuse(lua, 'RESP version must be 2 or 3.');
    script.version = version;
    return 0;
  },
});
