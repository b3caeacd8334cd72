import { GLOBALS, REGISTRY, TYPE, type LuaApi, type Pointer } from './lua-api.js';
import type { LuaMachine } from './lua-machine.js';

/** A function that scripts call. It finds its arguments on the stack, and returns the number of results that it has pushed. */
export type NativeFunction = (lua: LuaStack) => number;
/** Null stands for `cjson.null`. */
export type NativeLibrary = Readonly<Record<string, NativeFunction | string | number | null>>;

const SCRATCH_BYTES = 64 * 1024;
/** Up to this length a loop copies bytes faster than a call of Node's. */
const LOOP_BYTES_MAX = 64;
/** The slots that one level of a nested value takes while it is read or built, with an error message. */
const LEVEL_SLOTS = 6;

/**
 * The stack of the Lua thread that is running, with strings as buffers or as text. Text is latin1, which preserves every byte.
 * Positions count from 1 at the bottom, or from −1 at the top.
 */
export class LuaStack {
  readonly api: LuaApi;
  L: Pointer;
  /** Memory through which strings go to Lua, and a word in which Lua returns lengths. */
  private readonly scratch: Pointer;
  private readonly length: Pointer;
  /** The registry's reference to Lua's own `string.format`. */
  private readonly format: number;

  /** Opens a state with the libraries of Lua that need no operating system. */
  constructor(readonly machine: LuaMachine) {
    const api = (this.api = machine.api);
    const L = (this.L = api.luaL_newstate());
    this.scratch = api.malloc(SCRATCH_BYTES);
    this.length = api.malloc(4);
    for (const open of [api.luaopen_base, api.luaopen_table, api.luaopen_math, api.luaopen_string]) open(L);
    this.pushField(GLOBALS, 'string');
    this.pushField(-1, 'format');
    this.format = api.luaL_ref(L, REGISTRY);
    api.lua_settop(L, 0);
  }

  get top(): number {
    return this.api.lua_gettop(this.L);
  }

  pop(count = 1): void {
    this.api.lua_settop(this.L, -count - 1);
  }

  /** Makes room for one more level of a nested value. Returns false if the stack is full. */
  reserve(): boolean {
    return this.api.lua_checkstack(this.L, LEVEL_SLOTS) !== 0;
  }

  type(at: number): number {
    return this.api.lua_type(this.L, at);
  }

  isTrue(at: number): boolean {
    return this.api.lua_toboolean(this.L, at) !== 0;
  }

  /** This and the next four methods raise Lua's error for a bad argument if the value has another type. */
  number(at: number): number {
    return this.api.luaL_checknumber(this.L, at);
  }

  integer(at: number, usual?: number): number {
    return usual === undefined ? this.api.luaL_checkinteger(this.L, at) : this.api.luaL_optinteger(this.L, at, usual);
  }

  /** Returns the string's own memory, which is valid until the next push. */
  view(at: number): Buffer {
    const start = this.locate(at);
    return this.machine.heap.subarray(start, start + this.locatedLength);
  }

  bytes(at: number): Buffer {
    const start = this.locate(at);
    const { heap } = this.machine;
    const length = this.locatedLength;
    this.machine.count(length);
    const bytes = Buffer.allocUnsafe(length);
    if (length > LOOP_BYTES_MAX) heap.copy(bytes, 0, start, start + length);
    else for (let i = 0; i < length; i++) bytes[i] = heap[start + i];
    return bytes;
  }

  text(at: number): string {
    const start = this.locate(at);
    this.machine.count(this.locatedLength);
    return this.machine.heap.toString('latin1', start, start + this.locatedLength);
  }

  private locate(at: number): Pointer {
    return this.api.luaL_checklstring(this.L, at, this.length);
  }

  private get locatedLength(): number {
    return this.machine.heap.readUInt32LE(this.length);
  }

  /** Formats a number as C's `%.{digits}g` does. */
  numberText(value: number, digits: number): string {
    if (Number.isSafeInteger(value) && value !== 0 && Math.abs(value) < 10 ** digits) return String(value);
    const { api, L } = this;
    api.lua_rawgeti(L, REGISTRY, this.format);
    this.pushText(`%.${digits}g`);
    api.lua_pushnumber(L, value);
    api.lua_call(L, 2, 1);
    const text = this.text(-1);
    this.pop();
    return text;
  }

  pushNil(): void {
    this.api.lua_pushnil(this.L);
  }

  pushBoolean(value: boolean): void {
    this.api.lua_pushboolean(this.L, Number(value));
  }

  pushNumber(value: number): void {
    this.api.lua_pushnumber(this.L, value);
  }

  /** `bytes` must not be the result of `view`. */
  pushBytes(bytes: Uint8Array, start = 0, end = bytes.length): void {
    const length = end - start;
    const to = this.allocate(length);
    const { heap } = this.machine;
    if (length > LOOP_BYTES_MAX) heap.set(bytes.subarray(start, end), to);
    else for (let i = 0; i < length; i++) heap[to + i] = bytes[start + i];
    this.pushAllocated(to, length);
  }

  pushText(text: string): void {
    const { length } = text;
    const to = this.allocate(length);
    const { heap } = this.machine;
    if (length > LOOP_BYTES_MAX) heap.write(text, to, 'latin1');
    else for (let i = 0; i < length; i++) heap[to + i] = text.charCodeAt(i);
    this.pushAllocated(to, length);
  }

  /** Pushes a string of `length` bytes that repeats `part`, which must not be the result of `view`. */
  pushRepeated(part: Uint8Array, length: number): void {
    const to = this.allocate(length);
    this.machine.heap.fill(part, to, to + length);
    this.pushAllocated(to, length);
  }

  private allocate(length: number): Pointer {
    this.machine.count(length);
    return length > SCRATCH_BYTES ? this.api.malloc(length) : this.scratch;
  }

  private pushAllocated(bytes: Pointer, length: number): void {
    this.api.lua_pushlstring(this.L, bytes, length);
    if (bytes !== this.scratch) this.api.free(bytes);
  }

  pushTable(items = 0): void {
    this.api.lua_createtable(this.L, items, 0);
  }

  /** `upvalues` values are taken from the stack. */
  pushFunction(run: NativeFunction, upvalues = 0): void {
    const pointer = this.machine.addFunction(() => run(this));
    this.api.lua_pushcclosure(this.L, pointer, upvalues);
  }

  /** Pushes a field of a table, without metamethods, and returns its type. */
  pushField(table: number, name: string): number {
    this.pushText(name);
    this.api.lua_rawget(this.L, below(table));
    return this.type(-1);
  }

  /** Pushes an item of a table, without metamethods, and returns its type. */
  pushItem(table: number, index: number): number {
    this.machine.count(0);
    this.api.lua_rawgeti(this.L, table, index);
    return this.type(-1);
  }

  /** Pops a value into a field of the table below it. */
  setField(name: string): void {
    this.pushText(name);
    this.api.lua_insert(this.L, -2);
    this.api.lua_rawset(this.L, -3);
  }

  /** Pops a value into an item of the table below it. */
  setItem(index: number): void {
    this.api.lua_rawseti(this.L, -2, index);
  }

  /** Calls `visit` for each pair of the table on top, with the key at −2 and the value at −1, until it returns false. */
  forEachPair(visit: () => boolean | void): void {
    const { api, L } = this;
    api.lua_pushnil(L);
    while (api.lua_next(L, -2) !== 0) {
      this.machine.count(0);
      if (visit() === false) return this.pop(2);
      this.pop();
    }
  }

  /** Returns the highest key and the number of keys of the table on top, or null if a key is not a positive integer. */
  listShape(): { readonly highest: number; readonly count: number } | null {
    let highest = 0;
    let count = 0;
    this.forEachPair(() => {
      const key = this.type(-2) === TYPE.number ? this.number(-2) : 0;
      highest = Number.isInteger(key) && key > 0 ? Math.max(highest, key) : -1;
      count++;
      return highest > 0;
    });
    return highest < 0 ? null : { highest, count };
  }

  /** Raises the value on top as an error. */
  raise(): never {
    return this.api.lua_error(this.L);
  }

  /** Raises an error that begins with the script's line. */
  fail(message: string): never {
    this.api.luaL_where(this.L, 1);
    this.pushText(message);
    this.api.lua_concat(this.L, 2);
    return this.raise();
  }

  /** Raises Lua's error for a bad argument. */
  failArgument(at: number, message: string): never {
    this.pushText(message);
    return this.api.luaL_argerror(this.L, at, this.locate(-1));
  }
}

/** Returns the position of the same slot after a push. */
const below = (at: number): number => (at < 0 && at > REGISTRY ? at - 1 : at);
