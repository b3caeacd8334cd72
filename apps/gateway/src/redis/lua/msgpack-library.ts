import { ByteWriter } from '#kernel';
import { JSON_NULL, LuaError, LuaTable, type LuaValue } from './lua-value.js';
import type { NativeLibrary } from './lua-state.js';

/** Tables nested deeper than this are packed as nil. */
const DEPTH_MAX = 16;

const TEXT = { few: 0xa0, fewMax: 31, sized: 0xd9, sizeMin: 0 };
const LIST = { few: 0x90, fewMax: 15, sized: 0xdb, sizeMin: 1 };
const MAP = { few: 0x80, fewMax: 15, sized: 0xdd, sizeMin: 1 };

/** Encodes an integer in 1, 2, 4 or 8 bytes, after a type byte that is `type` plus 0, 1, 2 or 3. */
const sized = (type: number, value: number, sizeMin = 0): Buffer => {
  const fits = (size: number): boolean =>
    value < 0 ? value >= -(2 ** (8 * 2 ** size - 1)) : value < 2 ** (8 * 2 ** size);
  const size = [0, 1, 2, 3].find((each) => each >= sizeMin && fits(each))!;
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64BE(BigInt.asUintN(64, BigInt(value)));
  return Buffer.concat([Buffer.from([type + size]), bytes.subarray(8 - 2 ** size)]);
};

/** The length of a text, a list or a map: within the first byte if it is small. */
const writeHead = (writer: ByteWriter, length: number, { few, fewMax, sized: type, sizeMin }: typeof TEXT): void => {
  if (length <= fewMax) writer.u8(few | length);
  else writer.bytes(sized(type, length, sizeMin));
};

const numberBytes = (value: number): Buffer => {
  if (!Number.isInteger(value) || Math.abs(value) >= 2 ** 63) {
    const isShort = Math.fround(value) === value;
    const bytes = Buffer.alloc(isShort ? 5 : 9, isShort ? 0xca : 0xcb);
    if (isShort) bytes.writeFloatBE(value, 1);
    else bytes.writeDoubleBE(value, 1);
    return bytes;
  }
  if (value >= -32 && value < 0x80) return Buffer.from([value & 0xff]);
  return sized(value < 0 ? 0xd0 : 0xcc, value);
};

const write = (writer: ByteWriter, value: LuaValue, depth: number): void => {
  if (value === null || value === JSON_NULL) writer.u8(0xc0);
  else if (typeof value === 'boolean') writer.u8(value ? 0xc3 : 0xc2);
  else if (typeof value === 'number') writer.bytes(numberBytes(value));
  else if (Buffer.isBuffer(value)) {
    writeHead(writer, value.length, TEXT);
    writer.bytes(value);
  } else if (depth === DEPTH_MAX) writer.u8(0xc0);
  else {
    const { items, entries } = value;
    const isList = items.length === entries.length;
    writeHead(writer, entries.length, isList ? LIST : MAP);
    if (isList) for (const item of items) write(writer, item, depth + 1);
    else for (const pair of entries) for (const part of pair) write(writer, part, depth + 1);
  }
};

class Unpacker {
  constructor(
    private readonly bytes: Buffer,
    public at: number,
  ) {}

  /** Consumes `length` bytes and returns their start. @throws LuaError */
  private take(length: number): number {
    const start = this.at;
    if (start + length > this.bytes.length) throw new LuaError('Missing bytes in input.');
    this.at += length;
    return start;
  }

  private unsigned(length: number): number {
    return this.bytes.readUIntBE(this.take(length), length);
  }

  private text(length: number): Buffer {
    const start = this.take(length);
    return this.bytes.subarray(start, start + length);
  }

  private list(length: number, depth: number): LuaTable {
    const items: LuaValue[] = [];
    for (let i = 0; i < length; i++) items.push(this.next(depth + 1));
    return new LuaTable(items.flatMap((item, i) => (item === null ? [] : [[i + 1, item] as const])));
  }

  private map(length: number, depth: number): LuaTable {
    const entries: [LuaValue, LuaValue][] = [];
    for (let i = 0; i < length; i++) {
      const key = this.next(depth + 1);
      const value = this.next(depth + 1);
      if (key === null || Number.isNaN(key)) throw new LuaError('Bad data format in input.');
      if (value !== null) entries.push([key, value]);
    }
    return new LuaTable(entries);
  }

  /** @throws LuaError */
  next(depth = 0): LuaValue {
    if (depth > 1000) throw new LuaError('Bad data format in input.');
    const { bytes } = this;
    const type = this.unsigned(1);
    if (type < 0x80) return type;
    if (type >= 0xe0) return type - 0x100;
    if (type < 0x90) return this.map(type & 0x0f, depth);
    if (type < 0xa0) return this.list(type & 0x0f, depth);
    if (type < 0xc0) return this.text(type & 0x1f);
    switch (type) {
      case 0xc0:
        return null;
      case 0xc2:
      case 0xc3:
        return type === 0xc3;
      case 0xca:
        return bytes.readFloatBE(this.take(4));
      case 0xcb:
        return bytes.readDoubleBE(this.take(8));
      case 0xcc:
      case 0xcd:
      case 0xce:
        return this.unsigned(2 ** (type - 0xcc));
      case 0xcf:
        return Number(bytes.readBigUInt64BE(this.take(8)));
      case 0xd0:
      case 0xd1:
      case 0xd2: {
        const length = 2 ** (type - 0xd0);
        return bytes.readIntBE(this.take(length), length);
      }
      case 0xd3:
        return Number(bytes.readBigInt64BE(this.take(8)));
      case 0xc4:
      case 0xc5:
      case 0xc6:
        return this.text(this.unsigned(2 ** (type - 0xc4)));
      case 0xd9:
      case 0xda:
      case 0xdb:
        return this.text(this.unsigned(2 ** (type - 0xd9)));
      case 0xdc:
      case 0xdd:
        return this.list(this.unsigned(2 * (type - 0xdb)), depth);
      case 0xde:
      case 0xdf:
        return this.map(this.unsigned(2 * (type - 0xdd)), depth);
      default:
        throw new LuaError('Bad data format in input.');
    }
  }
}

/** @throws LuaError */
const unpack = (given: LuaValue, from: number, limit: number): { values: LuaValue[]; next: number } => {
  if (!Buffer.isBuffer(given)) throw new LuaError("bad argument #1 to 'unpack' (string expected)");
  if (from < 0 || from > given.length)
    throw new LuaError(`Start offset ${from} greater than input length ${given.length}.`);
  const unpacker = new Unpacker(given, from);
  const values: LuaValue[] = [];
  while (unpacker.at < given.length && values.length < limit) values.push(unpacker.next());
  return { values, next: unpacker.at === given.length ? -1 : unpacker.at };
};

const unpackSome: (count: number | null) => NativeLibrary[string] = (count) => (args) => {
  const [text, ...rest] = args;
  const limit = count ?? Number(rest.shift() ?? 0);
  const { values, next } = unpack(text, Number(rest[0] ?? 0), limit);
  return [next, ...values];
};

/** `cmsgpack`, as Redis has it. */
export const msgpackLibrary: NativeLibrary = {
  pack: (values) => {
    if (values.length === 0) throw new LuaError("bad argument #0 to 'pack' (MessagePack pack needs input.)");
    const writer = new ByteWriter(256);
    for (const value of values) write(writer, value, 0);
    return [Buffer.from(writer.finish())];
  },
  unpack: ([text]) => unpack(text, 0, Infinity).values,
  unpack_one: unpackSome(1),
  unpack_limit: unpackSome(null),
  _NAME: Buffer.from('cmsgpack'),
};
