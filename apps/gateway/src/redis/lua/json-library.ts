import { isUtf8 } from 'node:buffer';
import { numberText } from './number-text.js';
import { JSON_NULL, LuaError, LuaTable, type LuaValue } from './lua-value.js';
import type { NativeLibrary } from './lua-state.js';

/** A list's highest index may be SPARSE_RATIO times its number of items, or any index up to SPARSE_SAFE. */
const SPARSE_RATIO = 2;
const SPARSE_SAFE = 10;

/** Returns the highest index of a list, or −1 if the table is not a list. @throws LuaError */
const listLength = ({ entries }: LuaTable): number => {
  let highest = 0;
  for (const [key] of entries) {
    if (typeof key !== 'number' || key < 1 || !Number.isInteger(key)) return -1;
    highest = Math.max(highest, key);
  }
  if (highest > entries.length * SPARSE_RATIO && highest > SPARSE_SAFE) {
    throw new LuaError('Cannot serialise table: excessively sparse array');
  }
  return highest;
};

/** Lua strings are bytes, so `text` is latin1, which preserves each of them. */
const quoted = (text: string): string =>
  JSON.stringify(text)
    .replaceAll('/', String.raw`\/`)
    .replaceAll('\u007f', String.raw`\u007f`);

const write = (value: LuaValue): string => {
  if (value === null || value === JSON_NULL) return 'null';
  if (typeof value === 'boolean') return String(value);
  if (typeof value === 'number') {
    if (!Number.isFinite(value)) throw new LuaError('Cannot serialise number: must not be NaN or Inf');
    return numberText(value);
  }
  if (Buffer.isBuffer(value)) return quoted(value.toString('latin1'));
  const length = value.entries.length === 0 ? -1 : listLength(value);
  if (length < 0) {
    return `{${value.entries.map(([key, item]) => `${quoted(keyText(key))}:${write(item)}`).join(',')}}`;
  }
  const items: string[] = Array(length).fill('null');
  for (const [key, item] of value.entries) items[Number(key) - 1] = write(item);
  return `[${items.join(',')}]`;
};

/** @throws LuaError */
const keyText = (key: LuaValue): string => {
  if (typeof key === 'number') return numberText(key);
  if (Buffer.isBuffer(key)) return key.toString('latin1');
  throw new LuaError('Cannot serialise table: table key must be a number or string');
};

const DEPTH_MAX = 1000;

const read = (value: unknown, encoding: BufferEncoding, depth = 1): LuaValue => {
  if (depth > DEPTH_MAX) throw new LuaError(`Found too many nested data structures (${depth})`);
  if (value === null) return JSON_NULL;
  if (typeof value === 'string') return Buffer.from(value, encoding);
  if (typeof value !== 'object') return value as number | boolean;
  if (Array.isArray(value)) return LuaTable.list(value.map((item) => read(item, encoding, depth + 1)));
  return new LuaTable(
    Object.entries(value).map(([name, item]) => [Buffer.from(name, encoding), read(item, encoding, depth + 1)]),
  );
};

/** `cjson`, as Redis has it, with its default settings. */
export const jsonLibrary: NativeLibrary = {
  encode: ([value = null]) => [Buffer.from(write(value), 'latin1')],
  decode: ([given]) => {
    if (!Buffer.isBuffer(given) && typeof given !== 'number') {
      throw new LuaError("bad argument #1 to 'decode' (string expected)");
    }
    const text = Buffer.isBuffer(given) ? given : Buffer.from(numberText(given));
    // latin1 preserves bytes that are not valid UTF-8.
    const encoding = isUtf8(text) ? 'utf8' : 'latin1';
    let parsed: unknown;
    try {
      parsed = JSON.parse(text.toString(encoding));
    } catch {
      throw new LuaError('Expected value but found invalid token at character 1');
    }
    return [read(parsed, encoding)];
  },
  null: JSON_NULL,
  _NAME: Buffer.from('cjson'),
  _VERSION: Buffer.from('2.1.0'),
};
