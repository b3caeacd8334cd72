import { REGISTRY, TYPE, type Pointer } from './lua-api.js';
import type { LuaStack } from './lua-stack.js';
import { SCRIPT_MEMORY_BYTES_MAX, outOfMemory } from './script-limits.js';

/**
 * Takes the place of a function of Lua's own libraries. `original` runs that function on the present stack and within the same call, so its
 * errors name the function and the script's line.
 */
export type Amendment = (lua: LuaStack, original: () => number) => number;

/** The tables that the prelude has made read-only. */
export interface ReadOnlyTables {
  readonly pointers: Set<Pointer>;
  /** The registry's reference to the function that copies what such a table shows. */
  copy: number;
}

/** The most values on the stack of a C function (LUAI_MAXCSTACK). */
const RESULTS_MAX = 8000;
const BYTECODE_MARK = 0x1b;
const INT32_LIMIT = 2 ** 31;
const UINT64_MAX = 2n ** 64n - 1n;

/** Lua's own check of the range overflows. */
const unpack: Amendment = (lua, original) => {
  const isRange = lua.type(1) === TYPE.table && lua.type(2) > TYPE.nil;
  if (isRange && lua.integer(3, 0) - lua.integer(2) >= RESULTS_MAX) lua.fail('too many results to unpack');
  return original();
};

/** Bytecode is not verified, and could do anything within the instance. */
const loadstring: Amendment = (lua, original) => {
  if (lua.view(1)[0] !== BYTECODE_MARK) return original();
  lua.pushNil();
  lua.pushText('a script is text');
  return 2;
};

/** As in Redis, `pcall` returns the error of a command as text. */
const pcall: Amendment = (lua, original) => {
  const results = original();
  if (lua.isTrue(1) || lua.type(2) !== TYPE.table) return results;
  if (lua.pushField(2, 'err') === TYPE.string) lua.api.lua_replace(lua.L, 2);
  else lua.pop();
  return results;
};

/** Reads a number with a base as C's `strtoul` does where a `long` has 64 bits. */
const tonumber: Amendment = (lua, original) => {
  const base = lua.integer(2, 10);
  if (base === 10 || base < 2 || base > 36) return original();
  const [, sign, written = ''] = /^[ \t-\r]*([+-]?)([\da-z]+)[ \t-\r]*(?:\0|$)/i.exec(lua.text(1)) ?? [];
  const digits = base === 16 ? written.replace(/^0x(?=.)/i, '') : written;
  let value: bigint | null = digits === '' ? null : 0n;
  for (let i = 0; value !== null && i < digits.length; i++) {
    const digit = Number.parseInt(digits[i], base);
    if (Number.isNaN(digit)) value = null;
    else if (value <= UINT64_MAX) value = value * BigInt(base) + BigInt(digit);
    lua.machine.count(0);
  }
  if (value === null) lua.pushNil();
  else lua.pushNumber(Number(value > UINT64_MAX ? UINT64_MAX : BigInt.asUintN(64, sign === '-' ? -value : value)));
  return 1;
};

/** Lua's own function copies byte by byte, so that a few megabytes would use up the time that a script has without a pause. */
const rep: Amendment = (lua) => {
  const part = lua.bytes(1);
  const length = part.length * lua.integer(2);
  if (length > SCRIPT_MEMORY_BYTES_MAX) throw outOfMemory();
  if (length > 0) lua.pushRepeated(part, length);
  else lua.pushText('');
  return 1;
};

const CONVERSION = /%([-+ #0]{0,5})(\d{0,2})(?:\.(\d{0,2}))?(.)/gs;
const RADIXES: Readonly<Record<string, number>> = { d: 10, i: 10, u: 10, o: 8, x: 16, X: 16 };

/** Converts a number to 64 bits as x86 does: one that does not fit becomes the lowest. */
export const int64Of = (value: number): bigint =>
  Math.abs(value) < 2 ** 63 ? BigInt(Math.trunc(value)) : -(2n ** 63n);

/** Formats an integer as C's `printf` does, up to the spaces that fill its width. */
const integerText = (number: number, kind: string, flags: string, width: number, precision?: string): string => {
  const isSigned = kind === 'd' || kind === 'i';
  const isAboveSigned = !isSigned && number >= 2 ** 63 && number < 2 ** 64;
  const value = isAboveSigned ? BigInt(number) : isSigned ? int64Of(number) : BigInt.asUintN(64, int64Of(number));
  let prefix = '';
  if (isSigned) prefix = value < 0n ? '-' : (['+', ' '].find((flag) => flags.includes(flag)) ?? '');
  else if (flags.includes('#') && RADIXES[kind] === 16) prefix = '0x';
  const octalMark = kind === 'o' && flags.includes('#') ? '0' : '';
  const digits = octalMark + (value < 0n ? -value : value).toString(RADIXES[kind]);
  const isZeroFilled = precision === undefined && flags.includes('0') && !flags.includes('-');
  const text = prefix + digits.padStart(isZeroFilled ? width - prefix.length : Number(precision ?? 0), '0');
  return kind === 'X' ? text.toUpperCase() : text;
};

/** C's `long` has 32 bits here and 64 in Redis. So an integer that needs more is formatted first, and passed as a string. */
const format: Amendment = (lua, original) => {
  const { api, L } = lua;
  const pattern = lua.text(1);
  let at = 1;
  const amended = pattern.replace(CONVERSION, (whole, flags: string, width: string, precision, kind: string) => {
    lua.machine.count(0);
    if (whole === '%%' || ++at > lua.top || !(kind in RADIXES)) return whole;
    const number = api.lua_tonumber(L, at);
    if (number < INT32_LIMIT && number > (kind === 'd' || kind === 'i' ? -INT32_LIMIT : -1)) return whole;
    lua.pushText(integerText(number, kind, flags, Number(width), precision as string | undefined));
    api.lua_replace(L, at);
    return `%${flags.includes('-') ? '-' : ''}${width}s`;
  });
  if (amended !== pattern) {
    lua.pushText(amended);
    api.lua_replace(L, 1);
  }
  return original();
};

/** The functions in which Redis's Lua differs from this build, by library and name. */
export const amendedFunctions = (readOnly: ReadOnlyTables): Record<string, Readonly<Record<string, Amendment>>> => {
  const isReadOnly = ({ api, L }: LuaStack): boolean => readOnly.pointers.has(api.lua_topointer(L, 1));
  const writing: Amendment = (lua, original) =>
    isReadOnly(lua) ? lua.fail('Attempt to modify a readonly table') : original();
  const reading: Amendment = (lua, original) => {
    if (!isReadOnly(lua)) return original();
    const { api, L } = lua;
    api.lua_rawgeti(L, REGISTRY, readOnly.copy);
    api.lua_pushvalue(L, 1);
    api.lua_call(L, 1, 1);
    api.lua_replace(L, 1);
    return original();
  };
  return {
    _G: {
      unpack,
      loadstring,
      pcall,
      tonumber,
      rawset: writing,
      setmetatable: writing,
      rawget: reading,
      next: reading,
      pairs: reading,
    },
    string: { format, rep },
    table: { insert: writing },
  };
};
