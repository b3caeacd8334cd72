import { ByteWriter } from '#kernel';
import { TYPE } from './lua-api.js';
import type { LuaStack, NativeLibrary } from './lua-stack.js';
import { checkOutput } from './script-limits.js';

/** Tables nested deeper than this are packed as nil. */
const PACKED_DEPTH_MAX = 16;
const UNPACKED_DEPTH_MAX = 1000;

const TEXT = { few: 0xa0, fewMax: 31, sized: 0xd9, sizeMin: 0 };
const LIST = { few: 0x90, fewMax: 15, sized: 0xdb, sizeMin: 1 };
const MAP = { few: 0x80, fewMax: 15, sized: 0xdd, sizeMin: 1 };

/** Writes an integer in 1, 2, 4 or 8 bytes, after a type byte that is `type` plus 0, 1, 2 or 3. */
const writeSized = (writer: ByteWriter, type: number, value: number, sizeMin = 0): void => {
  const magnitude = value < 0 ? -2 * value - 1 : value;
  const size = Math.max(sizeMin, magnitude < 0x100 ? 0 : magnitude < 0x10000 ? 1 : magnitude < 2 ** 32 ? 2 : 3);
  writer.u8(type + size);
  if (size < 3) for (let shift = (8 << size) - 8; shift >= 0; shift -= 8) writer.u8((value >> shift) & 0xff);
  else {
    const bytes = Buffer.alloc(8);
    bytes.writeBigInt64BE(BigInt(value));
    writer.bytes(bytes);
  }
};

/** The length of a text, a list or a map: within the first byte if it is small. */
const writeHead = (writer: ByteWriter, length: number, { few, fewMax, sized: type, sizeMin }: typeof TEXT): void => {
  if (length <= fewMax) writer.u8(few | length);
  else writeSized(writer, type, length, sizeMin);
};

const writeNumber = (writer: ByteWriter, value: number): void => {
  if (!Number.isInteger(value) || value >= 2 ** 63 || value < -(2 ** 63)) {
    const isShort = Math.fround(value) === value;
    const bytes = Buffer.alloc(isShort ? 5 : 9, isShort ? 0xca : 0xcb);
    if (isShort) bytes.writeFloatBE(value, 1);
    else bytes.writeDoubleBE(value, 1);
    writer.bytes(bytes);
  } else if (value >= -32 && value < 0x80) writer.u8(value & 0xff);
  else writeSized(writer, value < 0 ? 0xd0 : 0xcc, value);
};

/** Packs the value on top of the stack and pops it. */
const write = (lua: LuaStack, writer: ByteWriter, depth: number): void => {
  const type = lua.type(-1);
  if (type === TYPE.boolean) writer.u8(lua.isTrue(-1) ? 0xc3 : 0xc2);
  else if (type === TYPE.number) writeNumber(writer, lua.number(-1));
  else if (type === TYPE.string) {
    const bytes = lua.view(-1);
    checkOutput(writer.position + bytes.length, 'a string');
    writeHead(writer, bytes.length, TEXT);
    writer.bytes(bytes);
  } else if (type === TYPE.table && depth < PACKED_DEPTH_MAX && lua.reserve()) writeTable(lua, writer, depth + 1);
  else writer.u8(0xc0);
  lua.pop();
};

const writeTable = (lua: LuaStack, writer: ByteWriter, depth: number): void => {
  checkOutput(writer.position, 'a string');
  const shape = lua.listShape();
  if (shape !== null && shape.highest === shape.count) {
    writeHead(writer, shape.count, LIST);
    for (let index = 1; index <= shape.count; index++) {
      lua.pushItem(-1, index);
      write(lua, writer, depth);
    }
    return;
  }
  let count = 0;
  lua.forEachPair(() => void count++);
  writeHead(writer, count, MAP);
  lua.forEachPair(() => {
    for (const at of [-2, -1]) {
      lua.api.lua_pushvalue(lua.L, at);
      write(lua, writer, depth);
    }
  });
};

/** Pushes the values that the first argument has packed. */
class Unpacker {
  /** The string's own memory. It is located again when Lua's memory has grown, which empties the buffer. */
  private view: Buffer;
  readonly length: number;

  constructor(
    private readonly lua: LuaStack,
    public at: number,
  ) {
    this.view = lua.view(1);
    this.length = this.view.length;
  }

  private get bytes(): Buffer {
    return this.view.length === 0 ? (this.view = this.lua.view(1)) : this.view;
  }

  /** Consumes `length` bytes and returns their start. */
  private take(length: number): number {
    const start = this.at;
    if (start + length > this.length) this.lua.fail('Missing bytes in input.');
    this.at += length;
    return start;
  }

  private unsigned(length: number): number {
    return this.bytes.readUIntBE(this.take(length), length);
  }

  private pushText(length: number): void {
    const { api, L, machine } = this.lua;
    machine.count(length);
    api.lua_pushlstring(L, this.bytes.byteOffset + this.take(length), length);
  }

  private pushList(length: number, depth: number): void {
    this.lua.pushTable();
    for (let index = 1; index <= length; index++) {
      this.pushNext(depth + 1);
      this.lua.setItem(index);
    }
  }

  private pushMap(length: number, depth: number): void {
    this.lua.pushTable();
    for (let i = 0; i < length; i++) {
      this.pushNext(depth + 1);
      this.pushNext(depth + 1);
      this.lua.api.lua_settable(this.lua.L, -3);
    }
  }

  pushNext(depth: number): void {
    const { lua } = this;
    lua.machine.count(0);
    if (depth > UNPACKED_DEPTH_MAX || !lua.reserve()) lua.fail('stack overflow (too many return values at once)');
    const type = this.unsigned(1);
    if (type < 0x80 || type >= 0xe0) lua.pushNumber(type < 0x80 ? type : type - 0x100);
    else if (type < 0x90) this.pushMap(type & 0x0f, depth);
    else if (type < 0xa0) this.pushList(type & 0x0f, depth);
    else if (type < 0xc0) this.pushText(type & 0x1f);
    else if (type === 0xc0) lua.pushNil();
    else if (type === 0xc2 || type === 0xc3) lua.pushBoolean(type === 0xc3);
    else if (type >= 0xc4 && type <= 0xc6) this.pushText(this.unsigned(2 ** (type - 0xc4)));
    else if (type >= 0xde) this.pushMap(this.unsigned(2 * (type - 0xdd)), depth);
    else if (type >= 0xdc) this.pushList(this.unsigned(2 * (type - 0xdb)), depth);
    else if (type >= 0xd9) this.pushText(this.unsigned(2 ** (type - 0xd9)));
    else lua.pushNumber(this.number(type));
  }

  private number(type: number): number {
    const { bytes } = this;
    if (type === 0xca) return bytes.readFloatBE(this.take(4));
    if (type === 0xcb) return bytes.readDoubleBE(this.take(8));
    if (type === 0xcf) return Number(bytes.readBigUInt64BE(this.take(8)));
    if (type === 0xd3) return Number(bytes.readBigInt64BE(this.take(8)));
    if (type >= 0xcc && type <= 0xce) return this.unsigned(2 ** (type - 0xcc));
    if (type < 0xd0 || type > 0xd2) this.lua.fail('Bad data format in input.');
    const length = 2 ** (type - 0xd0);
    return bytes.readIntBE(this.take(length), length);
  }
}

/** Returns up to `limit` values from the offset `from` on, and before them the next offset or −1. If both are 0, it returns all values. */
const unpack = (lua: LuaStack, limit: number, from: number): number => {
  const unpacker = new Unpacker(lua, from);
  const { length } = unpacker;
  if (from < 0 || limit < 0) lua.fail(`Invalid request to unpack with offset of ${from} and limit of ${length}.`);
  if (from > length) lua.fail(`Start offset ${from} greater than input length ${length}.`);
  const isAll = limit === 0 && from === 0;
  lua.api.lua_settop(lua.L, 1);
  while (unpacker.at < length && (isAll || lua.top <= limit)) unpacker.pushNext(0);
  if (isAll) return lua.top - 1;
  lua.pushNumber(unpacker.at === length ? -1 : unpacker.at);
  lua.api.lua_replace(lua.L, 1);
  return lua.top;
};

/** `cmsgpack`, as Redis has it. */
export const msgpackLibrary: NativeLibrary = {
  pack: (lua) => {
    const { top } = lua;
    if (top === 0) lua.failArgument(0, 'MessagePack pack needs input.');
    const writer = new ByteWriter(256);
    for (let at = 1; at <= top; at++) {
      lua.api.lua_pushvalue(lua.L, at);
      write(lua, writer, 0);
    }
    lua.pushBytes(writer.finish());
    return 1;
  },
  unpack: (lua) => unpack(lua, 0, 0),
  unpack_one: (lua) => unpack(lua, 1, lua.integer(2, 0)),
  unpack_limit: (lua) => unpack(lua, lua.integer(2), lua.integer(3, 0)),
  _NAME: 'cmsgpack',
};
