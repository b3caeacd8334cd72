/** Types for the parts of fengari that are used here. The package has no types of its own. */
declare module 'fengari/src/defs.js' {
  const defs: { constant_types: Record<string, number> };
  export default defs;
}
declare module 'fengari/src/luaconf.js' {
  const luaconf: { LUA_COMPAT_FLOATSTRING: boolean; lua_number2str(value: number): string };
  export default luaconf;
}
declare module 'fengari/src/lobject.js' {
  interface Value {
    ttisinteger(): boolean;
  }
  const lobject: { TValue: { prototype: Value }; luaO_arith(...operation: unknown[]): void };
  export default lobject;
}
declare module 'fengari/src/lstring.js' {
  import type { LuaThread } from 'fengari';
  interface LuaString {
    readonly realstring: Uint8Array;
    hash: string | null;
  }
  const lstring: {
    luaS_bless(L: LuaThread, bytes: Uint8Array): LuaString;
    luaS_new(L: LuaThread, bytes: Uint8Array): LuaString;
    luaS_hash(bytes: Uint8Array): string;
    luaS_hashlongstr(string: LuaString): string;
  };
  export default lstring;
}
declare module 'fengari/src/lauxlib.js' {
  import type { LuaThread } from 'fengari';
  interface StringBuffer {
    readonly L: LuaThread;
    b: Uint8Array;
    n: number;
  }
  const lauxlib: {
    luaL_buffinitsize(L: LuaThread, buffer: StringBuffer, size: number): Uint8Array;
    luaL_addlstring(buffer: StringBuffer, bytes: Uint8Array, length: number): void;
    luaL_addstring(buffer: StringBuffer, bytes: Uint8Array): void;
    luaL_addvalue(buffer: StringBuffer): void;
    luaL_addchar(buffer: StringBuffer, byte: number): void;
  };
  export default lauxlib;
}
declare module 'fengari' {
  /** A Lua state. */
  export interface LuaThread {
    readonly top: number;
    readonly stack: unknown[];
    /** The stack's limit, which grows with it. */
    stack_last: number;
  }
  export type LuaFunction = (L: LuaThread) => number;
  interface Lua {
    readonly LUA_OK: number;
    readonly LUA_MULTRET: number;
    readonly LUA_REGISTRYINDEX: number;
    readonly LUA_RIDX_GLOBALS: number;
    readonly LUA_MASKCOUNT: number;
    readonly LUA_TBOOLEAN: number;
    readonly LUA_TLIGHTUSERDATA: number;
    readonly LUA_TNUMBER: number;
    readonly LUA_TSTRING: number;
    readonly LUA_TTABLE: number;
    lua_pushnumber(L: LuaThread, value: number): void;
    lua_pushboolean(L: LuaThread, value: boolean): void;
    lua_pushnil(L: LuaThread): void;
    lua_pushlstring(L: LuaThread, bytes: Uint8Array, length: number): void;
    lua_pushcfunction(L: LuaThread, run: LuaFunction): void;
    lua_pushlightuserdata(L: LuaThread, value: unknown): void;
    lua_pushvalue(L: LuaThread, at: number): void;
    lua_createtable(L: LuaThread, items: number, fields: number): void;
    lua_settop(L: LuaThread, top: number): void;
    lua_gettop(L: LuaThread): number;
    lua_pop(L: LuaThread, count: number): void;
    lua_type(L: LuaThread, at: number): number;
    lua_toboolean(L: LuaThread, at: number): boolean;
    lua_tonumber(L: LuaThread, at: number): number;
    lua_tostring(L: LuaThread, at: number): Uint8Array | null;
    lua_rawgeti(L: LuaThread, at: number, index: number): number;
    lua_rawseti(L: LuaThread, at: number, index: number): void;
    lua_rawset(L: LuaThread, at: number): void;
    lua_setfield(L: LuaThread, at: number, name: Uint8Array): void;
    lua_next(L: LuaThread, at: number): number;
    lua_checkstack(L: LuaThread, size: number): boolean;
    lua_pcall(L: LuaThread, args: number, results: number, handler: number): number;
    lua_call(L: LuaThread, args: number, results: number): void;
    lua_error(L: LuaThread): never;
    lua_sethook(L: LuaThread, hook: LuaFunction | null, mask: number, count: number): void;
  }
  interface Auxiliary {
    luaL_newstate(): LuaThread;
    luaL_loadbuffer(L: LuaThread, text: Uint8Array, length: number, name: Uint8Array): number;
    luaL_requiref(L: LuaThread, name: Uint8Array, open: LuaFunction, global: boolean): void;
    luaL_ref(L: LuaThread, at: number): number;
    luaL_unref(L: LuaThread, at: number, reference: number): void;
    luaL_where(L: LuaThread, level: number): void;
  }
  type Libraries = Readonly<Record<'luaopen_base' | 'luaopen_string' | 'luaopen_table' | 'luaopen_math', LuaFunction>>;
  export interface Fengari {
    readonly lua: Lua;
    readonly lauxlib: Auxiliary;
    readonly lualib: Libraries;
    to_luastring(text: string): Uint8Array;
  }
  const fengari: Fengari;
  export default fengari;
}
