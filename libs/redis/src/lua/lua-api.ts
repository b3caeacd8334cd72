/** An address in the memory of a Lua instance. */
export type Pointer = number;

/** The part of Lua's C API (Lua 5.1 Reference Manual, chapters 3 and 4) and of Emscripten's runtime that is used here. */
export interface LuaApi {
  readonly memory: { readonly buffer: ArrayBuffer; grow(pages: number): number };
  /** C's function pointers are indexes of this table. */
  readonly __indirect_function_table: {
    get(index: number): (...args: number[]) => number;
    set(index: number, run: unknown): void;
    grow(count: number): number;
  };
  __wasm_call_ctors(): void;
  stackSave(): Pointer;
  stackRestore(top: Pointer): void;
  setThrew(hasThrown: number, value: number): void;
  malloc(bytes: number): Pointer;
  free(bytes: Pointer): void;

  luaL_newstate(): Pointer;
  luaopen_base(L: Pointer): number;
  luaopen_string(L: Pointer): number;
  luaopen_table(L: Pointer): number;
  luaopen_math(L: Pointer): number;
  luaL_loadbuffer(L: Pointer, text: Pointer, length: number, name: Pointer): number;
  luaL_ref(L: Pointer, table: number): number;
  luaL_unref(L: Pointer, table: number, reference: number): void;
  luaL_where(L: Pointer, level: number): void;
  luaL_argerror(L: Pointer, at: number, message: Pointer): never;
  luaL_checknumber(L: Pointer, at: number): number;
  luaL_checkinteger(L: Pointer, at: number): number;
  luaL_optinteger(L: Pointer, at: number, usual: number): number;
  luaL_checklstring(L: Pointer, at: number, length: Pointer): Pointer;

  lua_newthread(L: Pointer): Pointer;
  lua_resume(L: Pointer, args: number): number;
  lua_yield(L: Pointer, results: number): number;
  lua_sethook(L: Pointer, hook: number, mask: number, count: number): number;
  lua_call(L: Pointer, args: number, results: number): void;
  lua_error(L: Pointer): never;

  lua_gettop(L: Pointer): number;
  lua_settop(L: Pointer, top: number): void;
  lua_checkstack(L: Pointer, slots: number): number;
  lua_insert(L: Pointer, at: number): void;
  lua_replace(L: Pointer, at: number): void;
  lua_concat(L: Pointer, count: number): void;

  lua_type(L: Pointer, at: number): number;
  lua_isnumber(L: Pointer, at: number): number;
  lua_isstring(L: Pointer, at: number): number;
  lua_toboolean(L: Pointer, at: number): number;
  lua_tonumber(L: Pointer, at: number): number;
  lua_tolstring(L: Pointer, at: number, length: Pointer): Pointer;
  lua_topointer(L: Pointer, at: number): Pointer;
  lua_tocfunction(L: Pointer, at: number): number;
  lua_getupvalue(L: Pointer, at: number, upvalue: number): Pointer;

  lua_pushnil(L: Pointer): void;
  lua_pushboolean(L: Pointer, value: number): void;
  lua_pushnumber(L: Pointer, value: number): void;
  lua_pushlstring(L: Pointer, bytes: Pointer, length: number): void;
  lua_pushlightuserdata(L: Pointer, value: Pointer): void;
  lua_pushcclosure(L: Pointer, run: number, upvalues: number): void;
  lua_pushvalue(L: Pointer, at: number): void;

  lua_createtable(L: Pointer, items: number, fields: number): void;
  lua_next(L: Pointer, table: number): number;
  lua_rawget(L: Pointer, table: number): void;
  lua_rawgeti(L: Pointer, table: number, index: number): void;
  lua_rawset(L: Pointer, table: number): void;
  lua_rawseti(L: Pointer, table: number, index: number): void;
  lua_settable(L: Pointer, table: number): void;
}

/** The results of `lua_type`. `cjson.null` is the only light userdata that scripts have. */
export const TYPE = { none: -1, nil: 0, boolean: 1, lightUserdata: 2, number: 3, string: 4, table: 5 } as const;

/** Positions on the stack that stand for the registry and for the globals. */
export const REGISTRY = -10_000;
export const GLOBALS = -10_002;

/** Results of `lua_resume`. All others are errors. */
export const STATUS = { ok: 0, yielded: 1 } as const;

/** Masks of `lua_sethook`, and the event that the mask `count` causes. */
export const HOOK = { return: 2, count: 8, countEvent: 3 } as const;
