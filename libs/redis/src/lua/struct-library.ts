import { ByteWriter } from '#kernel';
import { int64Of } from './amended-functions.js';
import type { LuaStack, NativeLibrary } from './lua-stack.js';
import { checkOutput } from './script-limits.js';

/** Bytes of each kind of field, unless the format gives them. A string `s` ends with a zero byte instead. */
const FIELD_BYTES = { b: 1, B: 1, h: 2, H: 2, i: 4, I: 4, l: 8, L: 8, t: 8, T: 8, f: 4, d: 8, c: 1, x: 1, s: 0 };
const INTEGER_BYTES_MAX = 32;
const SIZE_MAX = 2 ** 31 - 1;

interface Field {
  readonly letter: string;
  readonly bytes: number;
  readonly isLittle: boolean;
  /** The field begins at a multiple of this. */
  readonly alignment: number;
}

/** The fields that the first argument describes, such as `>I4c0`. */
function* fieldsOf(lua: LuaStack): Generator<Field> {
  let isLittle = true;
  let alignmentMax = 1;
  for (const [[letter], digits] of lua.text(1).matchAll(/[iIc!](\d+)|./gs)) {
    lua.machine.count(0);
    const size = digits === undefined ? null : Number(digits);
    if (size !== null && size > SIZE_MAX) lua.fail('integral size overflow');
    if (letter === '>' || letter === '<') isLittle = letter === '<';
    else if (letter === '!') {
      alignmentMax = size ?? 8;
      if (!Number.isInteger(Math.log2(alignmentMax))) lua.fail(`alignment ${alignmentMax} is not a power of 2`);
    } else if (letter !== ' ') {
      if (!(letter in FIELD_BYTES)) lua.failArgument(1, `invalid format option '${letter}'`);
      const bytes = size ?? FIELD_BYTES[letter as keyof typeof FIELD_BYTES];
      if (letter !== 'c' && bytes > INTEGER_BYTES_MAX) {
        lua.fail(`integral size ${bytes} is larger than limit of ${INTEGER_BYTES_MAX}`);
      }
      yield { letter, bytes, isLittle, alignment: letter === 'c' ? 1 : Math.max(1, Math.min(bytes, alignmentMax)) };
    }
  }
}

const paddingBefore = ({ alignment }: Field, at: number): number =>
  (alignment - (at & (alignment - 1))) & (alignment - 1);

const numberBytes = (value: number, { letter, bytes, isLittle }: Field): Buffer => {
  const written = Buffer.alloc(Math.max(bytes, 8));
  if (letter === 'f') written.writeFloatLE(value);
  else if (letter === 'd') written.writeDoubleLE(value);
  else
    written.writeBigUInt64LE(BigInt.asUintN(64, value >= 2 ** 63 && value < Infinity ? BigInt(value) : int64Of(value)));
  const field = written.subarray(0, bytes);
  return isLittle ? field : field.reverse();
};

const numberIn = (field: Buffer, { letter, isLittle }: Field): number => {
  const little = Buffer.alloc(8);
  (isLittle ? field : Buffer.from(field).reverse()).copy(little);
  if (letter === 'f') return little.readFloatLE();
  if (letter === 'd') return little.readDoubleLE();
  const value = little.readBigUInt64LE();
  return Number(letter === letter.toLowerCase() ? BigInt.asIntN(8 * Math.min(8, field.length), value) : value);
};

const pack = (lua: LuaStack): number => {
  const writer = new ByteWriter(64);
  let argument = 2;
  for (const field of fieldsOf(lua)) {
    const { letter, bytes } = field;
    for (let padding = paddingBefore(field, writer.position); padding > 0; padding--) writer.u8(0);
    if (letter === 'x') writer.u8(0);
    else if (letter === 's' || letter === 'c') {
      const text = lua.view(argument++);
      if (text.length < bytes) lua.failArgument(argument, 'string too short');
      checkOutput(writer.position + (bytes || text.length), 'a string');
      writer.bytes(text.subarray(0, bytes || text.length));
      if (letter === 's') writer.u8(0);
    } else writer.bytes(numberBytes(lua.number(argument++), field));
  }
  lua.pushBytes(writer.finish());
  return 1;
};

const unpack = (lua: LuaStack): number => {
  // The data is located anew for each field, because a push may move it, and a copy would make reading it piece by piece quadratic.
  const dataBytes = lua.view(2).length;
  let at = lua.integer(3, 1) - 1;
  if (at < 0) lua.failArgument(3, 'offset must be 1 or greater');
  const take = (length: number): Buffer => {
    if (length < 0 || at + length > dataBytes) lua.failArgument(2, 'data string too short');
    return Buffer.from(lua.view(2).subarray(at, (at += length)));
  };
  const argumentCount = lua.top;
  for (const field of fieldsOf(lua)) {
    const { letter, bytes } = field;
    at += paddingBefore(field, at);
    const fixed = take(bytes);
    if (!lua.reserve()) lua.fail('stack overflow (too many results)');
    if (letter === 's') {
      const end = lua.view(2).indexOf(0, at);
      if (end < 0) lua.fail('unfinished string in data');
      lua.pushBytes(take(end - at));
      at++;
    } else if (letter === 'c' && bytes === 0) {
      const hasSize = lua.top > argumentCount && lua.api.lua_isnumber(lua.L, -1) !== 0;
      const size = hasSize ? lua.integer(-1) : lua.fail("format 'c0' needs a previous size");
      lua.pop();
      lua.pushBytes(take(size));
    } else if (letter === 'c') lua.pushBytes(fixed);
    else if (letter !== 'x') lua.pushNumber(numberIn(fixed, field));
  }
  lua.pushNumber(at + 1);
  return lua.top - argumentCount;
};

const size = (lua: LuaStack): number => {
  let total = 0;
  for (const field of fieldsOf(lua)) {
    if (field.letter === 's') lua.failArgument(1, "option 's' has no fixed size");
    if (field.letter === 'c' && field.bytes === 0) lua.failArgument(1, "option 'c0' has no fixed size");
    total += paddingBefore(field, total) + field.bytes;
  }
  lua.pushNumber(total);
  return 1;
};

/** `struct`, as Redis has it: numbers and strings in the form that programs in C have them. */
export const structLibrary: NativeLibrary = { pack, unpack, size };
