import type { LuaStack, NativeFunction, NativeLibrary } from './lua-stack.js';

/** After this is added, the low bits of a double are the number, rounded to even and modulo 2^32. */
const ROUNDING = 2 ** 52 + 2 ** 51;
const double = Buffer.alloc(8);

const wordAt = (lua: LuaStack, at: number): number => {
  double.writeDoubleLE(lua.number(at) + ROUNDING);
  return double.readInt32LE();
};

const returning =
  (compute: (lua: LuaStack) => number): NativeFunction =>
  (lua) => {
    lua.pushNumber(compute(lua) | 0);
    return 1;
  };

const combined = (combine: (one: number, other: number) => number): NativeFunction =>
  returning((lua) => {
    let word = wordAt(lua, 1);
    for (let at = lua.top; at > 1; at--) word = combine(word, wordAt(lua, at));
    return word;
  });

const shifted = (shift: (word: number, count: number) => number): NativeFunction =>
  returning((lua) => shift(wordAt(lua, 1), wordAt(lua, 2) & 31));

const swapped = (word: number): number =>
  ((word & 0xff) << 24) | ((word & 0xff00) << 8) | ((word >>> 8) & 0xff00) | (word >>> 24);

/** `bit`, as Redis has it: operations on integers of 32 bits. */
export const bitLibrary: NativeLibrary = {
  tobit: returning((lua) => wordAt(lua, 1)),
  bnot: returning((lua) => ~wordAt(lua, 1)),
  band: combined((one, other) => one & other),
  bor: combined((one, other) => one | other),
  bxor: combined((one, other) => one ^ other),
  lshift: shifted((word, count) => word << count),
  rshift: shifted((word, count) => word >>> count),
  arshift: shifted((word, count) => word >> count),
  rol: shifted((word, count) => (word << count) | (word >>> (32 - count))),
  ror: shifted((word, count) => (word >>> count) | (word << (32 - count))),
  bswap: returning((lua) => swapped(wordAt(lua, 1))),
  tohex: (lua) => {
    const all = (wordAt(lua, 1) >>> 0).toString(16).padStart(8, '0');
    const digits = lua.top < 2 ? 8 : wordAt(lua, 2);
    const text = all.slice(8 - Math.min(8, Math.abs(digits)));
    lua.pushText(digits < 0 ? text.toUpperCase() : text);
    return 1;
  },
};
