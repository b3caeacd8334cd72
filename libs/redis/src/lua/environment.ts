import { assert } from '#kernel';
import { amendedFunctions, type Amendment, type ReadOnlyTables } from './amended-functions.js';
import { bitLibrary } from './bit-library.js';
import { jsonLibrary, type JsonState } from './json-library.js';
import { GLOBALS, REGISTRY, STATUS, TYPE } from './lua-api.js';
import type { LuaStack, NativeLibrary } from './lua-stack.js';
import { msgpackLibrary } from './msgpack-library.js';
import { PRELUDE } from './prelude.js';
import { randomLibrary, type RandomState } from './random-library.js';
import { redisLibrary, type CallingScript } from './redis-library.js';
import { structLibrary } from './struct-library.js';

const osLibrary: NativeLibrary = {
  clock: (lua) => {
    lua.pushNumber(performance.now() / 1000);
    return 1;
  },
};

/** Compiles a text. It pushes the function and returns true, or pushes the error message. */
export const compileText = (lua: LuaStack, text: Buffer, name: string): boolean => {
  const { api, L } = lua;
  lua.pushBytes(text);
  lua.pushText(name);
  const status = api.luaL_loadbuffer(L, api.lua_tolstring(L, -2, 0), text.length, api.lua_tolstring(L, -1, 0));
  api.lua_replace(L, -3);
  lua.pop();
  return status === STATUS.ok;
};

/** Adds fields to a global library, which it creates if Lua has none. */
const addLibrary = (lua: LuaStack, name: string, library: NativeLibrary): void => {
  lua.api.lua_pushvalue(lua.L, GLOBALS);
  if (lua.pushField(GLOBALS, name) === TYPE.nil) {
    lua.pop();
    lua.pushTable();
  }
  for (const [field, value] of Object.entries(library)) {
    if (typeof value === 'function') lua.pushFunction(value);
    else if (typeof value === 'string') lua.pushText(value);
    else if (typeof value === 'number') lua.pushNumber(value);
    else lua.api.lua_pushlightuserdata(lua.L, 0);
    lua.setField(field);
  }
  lua.setField(name);
  lua.pop();
};

const amend = (lua: LuaStack, library: string, name: string, amendment: Amendment): void => {
  const { api, L } = lua;
  lua.pushField(GLOBALS, library);
  lua.pushField(-1, name);
  const run = api.__indirect_function_table.get(api.lua_tocfunction(L, -1));
  const original = (): number => run(lua.L);
  // The original runs as the new function, so that needs its upvalue, if any. That of `pairs` is `next`.
  const upvalues = api.lua_getupvalue(L, -1, 1) === 0 ? 0 : 1;
  lua.pushFunction(() => amendment(lua, original), upvalues);
  api.lua_replace(L, -2);
  lua.setField(name);
  lua.pop();
};

/**
 * Gives a new state the read-only globals of Redis's scripts. Returns the registry's reference to the table behind them, in which the host
 * sets KEYS and ARGV.
 */
export const openEnvironment = (lua: LuaStack, script: CallingScript & JsonState & RandomState): number => {
  const { api, L } = lua;
  const libraries = {
    redis: redisLibrary(script),
    cjson: jsonLibrary(script),
    math: randomLibrary(script),
    cmsgpack: msgpackLibrary,
    struct: structLibrary,
    bit: bitLibrary,
    os: osLibrary,
  };
  for (const [name, library] of Object.entries(libraries)) addLibrary(lua, name, library);
  const readOnly: ReadOnlyTables = { pointers: new Set(), copy: 0 };
  for (const [library, functions] of Object.entries(amendedFunctions(readOnly))) {
    for (const [name, amendment] of Object.entries(functions)) amend(lua, library, name, amendment);
  }

  assert(compileText(lua, Buffer.from(PRELUDE), '=prelude'), 'the prelude is not valid Lua');
  api.lua_call(L, 0, 4);
  readOnly.copy = api.luaL_ref(L, REGISTRY);
  lua.forEachPair(() => void readOnly.pointers.add(api.lua_topointer(L, -1)));
  lua.pop();
  const globals = api.luaL_ref(L, REGISTRY);
  // Functions and threads that are made from now on get the read-only table as their globals.
  api.lua_replace(L, GLOBALS);
  return globals;
};
