import type { LuaThread } from 'fengari';
import { fengari } from './interpreter.js';

/** A Lua value outside the interpreter. Strings are buffers that must not be modified, and null is nil. */
export type LuaValue = null | boolean | number | Buffer | LuaTable | typeof JSON_NULL;

/** `cjson.null`: unlike nil it can be in a table. */
export const JSON_NULL = Symbol('null');

/** Keys and values in the order in which the script has them. */
export class LuaTable {
  constructor(readonly entries: readonly (readonly [LuaValue, LuaValue])[]) {}

  static list(items: readonly LuaValue[]): LuaTable {
    return new LuaTable(items.map((item, i) => [i + 1, item]));
  }

  static record(fields: Readonly<Record<string, LuaValue>>): LuaTable {
    return new LuaTable(Object.entries(fields).map(([name, value]) => [Buffer.from(name), value]));
  }

  get(name: string): LuaValue {
    return this.entries.find(([key]) => Buffer.isBuffer(key) && key.toString('latin1') === name)?.[1] ?? null;
  }

  /** The items 1, 2, … up to the first missing index. */
  get items(): LuaValue[] {
    const byNumber = new Map(this.entries);
    const items: LuaValue[] = [];
    for (let value = byNumber.get(1); value !== undefined; value = byNumber.get(items.length + 1)) items.push(value);
    return items;
  }
}

/** An error that is raised in a script: text, or a table such as `redis.call` raises. */
export class LuaError extends Error {
  constructor(readonly value: string | LuaTable) {
    super(typeof value === 'string' ? value : 'a table');
  }
}

const DEPTH_MAX = 1000;

/** `visit` is called for each value in a table. Shared tables can make these far more than the script has created. */
export const readValue = (L: LuaThread, at: number, visit: () => void, depth = 0): LuaValue => {
  const { lua } = fengari;
  switch (lua.lua_type(L, at)) {
    case lua.LUA_TNUMBER:
      return lua.lua_tonumber(L, at);
    case lua.LUA_TSTRING: {
      const bytes = lua.lua_tostring(L, at)!;
      return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    }
    case lua.LUA_TBOOLEAN:
      return lua.lua_toboolean(L, at);
    case lua.LUA_TLIGHTUSERDATA:
      return JSON_NULL;
    case lua.LUA_TTABLE: {
      if (depth === DEPTH_MAX || !lua.lua_checkstack(L, 4)) throw new LuaError('excessive nesting');
      const entries: [LuaValue, LuaValue][] = [];
      lua.lua_pushvalue(L, at);
      lua.lua_pushnil(L);
      while (lua.lua_next(L, -2) !== 0) {
        visit();
        // A numeric key is read as a number, because reading it as a string would change it in place.
        entries.push([readValue(L, -2, visit, depth + 1), readValue(L, -1, visit, depth + 1)]);
        lua.lua_pop(L, 1);
      }
      lua.lua_pop(L, 1);
      return new LuaTable(entries);
    }
    default:
      return null;
  }
};

export const pushValue = (L: LuaThread, value: LuaValue): void => {
  const { lua } = fengari;
  if (value === null) lua.lua_pushnil(L);
  else if (value === JSON_NULL) lua.lua_pushlightuserdata(L, null);
  else if (typeof value === 'number') lua.lua_pushnumber(L, value);
  else if (typeof value === 'boolean') lua.lua_pushboolean(L, value);
  else if (Buffer.isBuffer(value)) lua.lua_pushlstring(L, value, value.length);
  else {
    if (!lua.lua_checkstack(L, 4)) throw new LuaError('excessive nesting');
    lua.lua_createtable(L, 0, 0);
    for (const [key, item] of value.entries) {
      pushValue(L, key);
      pushValue(L, item);
      lua.lua_rawset(L, -3);
    }
  }
};
