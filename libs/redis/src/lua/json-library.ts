import { ByteWriter } from '#kernel';
import { JsonDecoder } from './json-decoder.js';
import { TYPE } from './lua-api.js';
import type { LuaStack, NativeFunction, NativeLibrary } from './lua-stack.js';
import { checkOutput } from './script-limits.js';

/** The settings with which each script begins. A switch is 0 for off and 1 for on. */
export const JSON_DEFAULTS = {
  /** Whether a list that is too sparse becomes an object instead of an error. */
  convertsSparse: 0,
  /** A list's highest index may be `sparseRatio` times its number of items, or any index up to `sparseSafe`. */
  sparseRatio: 2,
  sparseSafe: 10,
  encodeDepthMax: 1000,
  decodeDepthMax: 1000,
  digits: 14,
  keepsBuffer: 1,
  /** 2 encodes NaN and the infinities as null. */
  encodesInvalidNumbers: 0,
  decodesInvalidNumbers: 1,
};

export type JsonSettings = Readonly<typeof JSON_DEFAULTS>;

/** The settings of one script's `cjson`. */
export interface JsonState {
  json: JsonSettings;
}

const TYPE_NAMES = ['nil', 'boolean', 'userdata', 'number', 'string', 'table', 'function'];
const QUOTE = 0x22;

const escapeOf = (byte: number): string | null => {
  const character = String.fromCharCode(byte);
  if (character === '/') return String.raw`\/`;
  if (byte === 0x7f) return String.raw`\u007f`;
  const escaped = JSON.stringify(character).slice(1, -1);
  return escaped === character ? null : escaped;
};
const ESCAPES = Array.from({ length: 256 }, (_, byte) => escapeOf(byte));
/** A long string is counted and checked after this many bytes. */
const STRETCH_BYTES = 64 * 1024;

/** Writes the value on top of the stack as JSON. */
class JsonEncoder {
  readonly writer = new ByteWriter(256);

  constructor(
    private readonly lua: LuaStack,
    private readonly settings: JsonSettings,
  ) {}

  value(depth: number): void {
    const { lua } = this;
    checkOutput(this.writer.position, 'a string');
    const type = lua.type(-1);
    if (type === TYPE.string) this.string(-1);
    else if (type === TYPE.number) this.number(-1);
    else if (type === TYPE.boolean) this.ascii(String(lua.isTrue(-1)));
    else if (type === TYPE.table) this.table(depth + 1);
    else if (type === TYPE.nil || type === TYPE.lightUserdata) this.ascii('null');
    else this.refuse(-1, 'type not supported');
  }

  private refuse(at: number, reason: string): never {
    return this.lua.fail(`Cannot serialise ${TYPE_NAMES[this.lua.type(at)]}: ${reason}`);
  }

  private ascii(text: string): void {
    for (let i = 0; i < text.length; i++) this.writer.u8(text.charCodeAt(i));
  }

  private string(at: number): void {
    const { lua, writer } = this;
    const bytes = lua.view(at);
    writer.u8(QUOTE);
    for (let i = 0; i < bytes.length; i++) {
      const escape = ESCAPES[bytes[i]];
      if (escape === null) writer.u8(bytes[i]);
      else this.ascii(escape);
      if ((i + 1) % STRETCH_BYTES !== 0) continue;
      lua.machine.count(STRETCH_BYTES);
      checkOutput(writer.position, 'a string');
    }
    writer.u8(QUOTE);
  }

  private number(at: number): void {
    const { digits, encodesInvalidNumbers } = this.settings;
    const value = this.lua.number(at);
    if (Number.isFinite(value) || encodesInvalidNumbers === 1) {
      this.ascii(Number.isNaN(value) ? 'nan' : this.lua.numberText(value, digits));
    } else if (encodesInvalidNumbers === 0) this.refuse(at, 'must not be NaN or Inf');
    else this.ascii('null');
  }

  private table(depth: number): void {
    const { lua } = this;
    if (depth > this.settings.encodeDepthMax || !lua.reserve())
      lua.fail(`Cannot serialise, excessive nesting (${depth})`);
    const length = this.listLength();
    if (length === 0) return this.object(depth);
    for (let index = 1; index <= length; index++) {
      this.ascii(index === 1 ? '[' : ',');
      lua.pushItem(-1, index);
      this.value(depth);
      lua.pop();
    }
    this.ascii(']');
  }

  /** Returns 0 for a table that becomes an object. */
  private listLength(): number {
    const { convertsSparse, sparseRatio, sparseSafe } = this.settings;
    const { highest, count } = this.lua.listShape() ?? { highest: 0, count: 0 };
    if (sparseRatio === 0 || highest <= count * sparseRatio || highest <= sparseSafe) return highest;
    return convertsSparse === 1 ? 0 : this.refuse(-1, 'excessively sparse array');
  }

  private object(depth: number): void {
    const { lua, writer } = this;
    this.ascii('{');
    const start = writer.position;
    lua.forEachPair(() => {
      if (writer.position > start) this.ascii(',');
      if (lua.type(-2) === TYPE.string) this.string(-2);
      else if (lua.type(-2) === TYPE.number) {
        writer.u8(QUOTE);
        this.number(-2);
        writer.u8(QUOTE);
      } else this.refuse(-2, 'table key must be a number or string');
      this.ascii(':');
      this.value(depth);
    });
    this.ascii('}');
  }
}

/** A setting with its values: the words of a switch, or the range of an integer. */
type Setting = { readonly name: keyof JsonSettings } & (
  | { readonly words: readonly string[] }
  | { readonly min: number; readonly max?: number }
);
const SWITCH = ['off', 'on'];
const INTEGER_MAX = 2 ** 31 - 1;

const settingAt = (lua: LuaStack, at: number, setting: Setting): number => {
  if ('words' in setting) {
    if (lua.type(at) === TYPE.boolean) return Number(lua.isTrue(at));
    const index = setting.words.indexOf(lua.text(at));
    return index < 0 ? lua.failArgument(at, `invalid option '${lua.text(at)}'`) : index;
  }
  const { min, max = INTEGER_MAX } = setting;
  const value = lua.integer(at);
  return value < min || value > max ? lua.failArgument(1, `expected integer between ${min} and ${max}`) : value;
};

/** Returns a function that changes the settings for which it gets arguments, and returns them all. */
const configuring =
  (state: JsonState, ...settings: readonly Setting[]): NativeFunction =>
  (lua) => {
    if (lua.top > settings.length) lua.failArgument(settings.length + 1, 'found too many arguments');
    lua.api.lua_settop(lua.L, settings.length);
    for (const [i, setting] of settings.entries()) {
      if (lua.type(i + 1) !== TYPE.nil) state.json = { ...state.json, [setting.name]: settingAt(lua, i + 1, setting) };
      const value = state.json[setting.name];
      if (!('words' in setting)) lua.pushNumber(value);
      else if (value < SWITCH.length) lua.pushBoolean(value === 1);
      else lua.pushText(setting.words[value]);
    }
    return settings.length;
  };

const checkOneArgument = (lua: LuaStack): void => {
  if (lua.top !== 1) lua.failArgument(1, 'expected 1 argument');
};

/** `cjson`, as Redis has it, except that a setting holds for one script. */
export const jsonLibrary = (state: JsonState): NativeLibrary => ({
  encode: (lua) => {
    checkOneArgument(lua);
    const encoder = new JsonEncoder(lua, state.json);
    encoder.value(0);
    lua.pushBytes(encoder.writer.finish());
    return 1;
  },
  decode: (lua) => {
    checkOneArgument(lua);
    new JsonDecoder(lua, lua.text(1), state.json).pushAll();
    return 1;
  },
  encode_sparse_array: configuring(
    state,
    { name: 'convertsSparse', words: SWITCH },
    { name: 'sparseRatio', min: 0 },
    { name: 'sparseSafe', min: 0 },
  ),
  encode_max_depth: configuring(state, { name: 'encodeDepthMax', min: 1 }),
  decode_max_depth: configuring(state, { name: 'decodeDepthMax', min: 1 }),
  encode_number_precision: configuring(state, { name: 'digits', min: 1, max: 14 }),
  encode_keep_buffer: configuring(state, { name: 'keepsBuffer', words: SWITCH }),
  encode_invalid_numbers: configuring(state, { name: 'encodesInvalidNumbers', words: [...SWITCH, 'null'] }),
  decode_invalid_numbers: configuring(state, { name: 'decodesInvalidNumbers', words: SWITCH }),
  // The prelude takes this function for `cjson.new`. It replaces all settings, by their text or by nil for the defaults, and returns the old ones.
  swap_settings: (lua) => {
    const old = JSON.stringify(state.json);
    state.json = lua.type(1) === TYPE.nil ? JSON_DEFAULTS : (JSON.parse(lua.text(1)) as JsonSettings);
    lua.pushText(old);
    return 1;
  },
  null: null,
  _NAME: 'cjson',
  _VERSION: '2.1.0',
});
