import { LuaError, type LuaValue } from './lua-value.js';
import type { NativeLibrary } from './lua-state.js';

/** Converts a value to a 32-bit integer, modulo 2^32 as in LuaBitOp. */
const wordOf = (value: LuaValue): number => {
  const number = Buffer.isBuffer(value) ? Number(value.toString('latin1')) : Number(value);
  if (value === null || typeof value === 'boolean' || Number.isNaN(number)) {
    throw new LuaError('bad argument #1 to bit operation (number expected)');
  }
  // A number halfway between two whole numbers is rounded to the even one.
  const whole = Math.abs(number % 1) === 0.5 ? 2 * Math.round(number / 2) : Math.round(number);
  return Number(BigInt.asIntN(32, BigInt(Math.abs(number) < 2 ** 63 ? whole : 0)));
};

const combined =
  (combine: (one: number, other: number) => number): NativeLibrary[string] =>
  (values) => [values.map(wordOf).reduce(combine)];

const shifted =
  (shift: (word: number, count: number) => number): NativeLibrary[string] =>
  ([value, count]) => [shift(wordOf(value), wordOf(count) & 31) | 0];

const swapped = (word: number): number =>
  ((word & 0xff) << 24) | ((word & 0xff00) << 8) | ((word >>> 8) & 0xff00) | (word >>> 24);

/** `bit`, as Redis has it: operations on the bits of whole numbers. */
export const bitLibrary: NativeLibrary = {
  tobit: ([value]) => [wordOf(value)],
  bnot: ([value]) => [~wordOf(value)],
  band: combined((one, other) => one & other),
  bor: combined((one, other) => one | other),
  bxor: combined((one, other) => one ^ other),
  lshift: shifted((word, count) => word << count),
  rshift: shifted((word, count) => word >>> count),
  arshift: shifted((word, count) => word >> count),
  rol: shifted((word, count) => (word << count) | (word >>> (32 - count))),
  ror: shifted((word, count) => (word >>> count) | (word << (32 - count))),
  bswap: ([value]) => [swapped(wordOf(value))],
  tohex: ([value, digits = 8]) => {
    const count = Math.min(8, Math.abs(wordOf(digits)));
    const text = (wordOf(value) >>> 0)
      .toString(16)
      .padStart(8, '0')
      .slice(8 - count);
    return [Buffer.from(wordOf(digits) < 0 ? text.toUpperCase() : text)];
  },
};

/** Bytes of each kind of field, unless the format gives them. */
const FIELD_BYTES = { b: 1, B: 1, h: 2, H: 2, i: 4, I: 4, l: 8, L: 8, t: 8, T: 8, f: 4, d: 8, c: 1, x: 1, s: 1 };

interface Field {
  /** The format letter in lower case. */
  readonly kind: string;
  readonly isSigned: boolean;
  readonly bytes: number;
  readonly isLittle: boolean;
  /** Returns the alignment bytes before the field. */
  readonly padding: (at: number) => number;
}

/** The fields that a format such as `>I4c0` describes. @throws LuaError */
const fieldsOf = (format: LuaValue): Field[] => {
  const fields: Field[] = [];
  let isLittle = true;
  let alignment = 1;
  for (const [, letter, digits] of String(format).matchAll(/(.)(\d*)/gs)) {
    const kind = letter.toLowerCase();
    const size = digits === '' ? null : Number(digits);
    if (letter === '>' || letter === '<') isLittle = letter === '<';
    else if (letter === '!') alignment = size ?? 8;
    else if (letter === ' ') continue;
    else {
      const usual = (FIELD_BYTES as Readonly<Record<string, number>>)[letter] ?? 0;
      const bytes = 'iIcxs'.includes(letter) ? (size ?? usual) : usual;
      if (bytes === 0 && letter !== 'c') throw new LuaError(`invalid format option '${letter}'`);
      if (kind === 'i' && bytes > 32) throw new LuaError(`integral size ${bytes} is larger than limit of 32`);
      const unit = 'csx'.includes(letter) ? 1 : Math.min(bytes, alignment);
      const padding = (at: number): number => (unit > 1 ? (unit - (at % unit)) % unit : 0);
      fields.push({ kind, isSigned: letter === kind, bytes, isLittle, padding });
    }
  }
  return fields;
};

const integerBytes = (value: number, { bytes, isLittle }: Field): Buffer => {
  let rest = BigInt(Math.trunc(value));
  const written = Buffer.alloc(bytes);
  for (let i = 0; i < bytes; i++, rest >>= 8n) written[isLittle ? i : bytes - 1 - i] = Number(rest & 0xffn);
  return written;
};

const integerIn = (bytes: Buffer, { isLittle, isSigned }: Field): number => {
  const digits = isLittle ? Buffer.from(bytes).reverse() : bytes;
  const value = BigInt(`0x${digits.toString('hex')}`);
  return Number(isSigned ? BigInt.asIntN(bytes.length * 8, value) : value);
};

/** `struct`, as Redis has it: numbers and strings in the form that programs in C have them. */
export const structLibrary: NativeLibrary = {
  pack: ([format, ...values]) => {
    const parts: Buffer[] = [];
    let at = 0;
    const add = (part: Buffer): void => {
      parts.push(part);
      at += part.length;
    };
    for (const field of fieldsOf(format)) {
      add(Buffer.alloc(field.padding(at)));
      const { kind, bytes, isLittle } = field;
      if (kind === 'x') {
        add(Buffer.alloc(bytes));
        continue;
      }
      const value = values.shift() ?? null;
      if (kind === 's' || kind === 'c') {
        if (!Buffer.isBuffer(value) || value.length < bytes * Number(kind === 'c'))
          throw new LuaError('string too short');
        add(
          kind === 's'
            ? Buffer.concat([value, Buffer.alloc(1)])
            : value.subarray(0, bytes === 0 ? value.length : bytes),
        );
      } else if (kind === 'f' || kind === 'd') {
        const number = Buffer.alloc(bytes);
        if (kind === 'f') number.writeFloatLE(Number(value));
        else number.writeDoubleLE(Number(value));
        add(isLittle ? number : number.reverse());
      } else {
        if (!Number.isFinite(Number(value ?? Number.NaN)))
          throw new LuaError("bad argument to 'pack' (number expected)");
        add(integerBytes(Number(value), field));
      }
    }
    return [Buffer.concat(parts)];
  },
  unpack: ([format, given, from = 1]) => {
    if (!Buffer.isBuffer(given)) throw new LuaError("bad argument #2 to 'unpack' (string expected)");
    const values: LuaValue[] = [];
    let at = Number(from) - 1;
    const take = (length: number): Buffer => {
      if (!(at >= 0) || at + length > given.length) throw new LuaError('data string too short');
      return given.subarray(at, (at += length));
    };
    for (const field of fieldsOf(format)) {
      take(field.padding(at));
      const { kind, bytes, isLittle } = field;
      if (kind === 'x') take(bytes);
      else if (kind === 's') {
        const end = given.indexOf(0, at);
        if (end < 0) throw new LuaError('unfinished string in data');
        values.push(take(end - at));
        at++;
      } else if (kind === 'c') {
        // The previous value is the length of a `c0` string.
        const length = bytes === 0 ? Number(values.pop() ?? Number.NaN) : bytes;
        if (!(length >= 0)) throw new LuaError("format 'c0' needs a previous size");
        values.push(take(length));
      } else if (kind === 'f' || kind === 'd') {
        const number = isLittle ? take(bytes) : Buffer.from(take(bytes)).reverse();
        values.push(kind === 'f' ? number.readFloatLE() : number.readDoubleLE());
      } else values.push(integerIn(take(bytes), field));
    }
    return [...values, at + 1];
  },
  size: ([format]) => {
    let size = 0;
    for (const field of fieldsOf(format)) {
      if (field.kind === 's' || (field.kind === 'c' && field.bytes === 0)) {
        throw new LuaError("variable-size format in 'size'");
      }
      size += field.padding(size) + field.bytes;
    }
    return [size];
  },
};
