import { isDate } from 'node:util/types';
import { JSON_DEPTH_MAX } from '#kernel';
import { Unstorable, depthOfText, mayBeTooDeep } from '#maps';
import { checkStored, type KeptTypes } from '../boundary/json-changes.js';
import { bytesOfState, textOfState, type JsonLimit } from '../projection/definition.js';

/** The conversions between rows and their JSON texts, and estimates of the heap that rows take. */

export const isScalar = (value: unknown): boolean =>
  typeof value === 'string' || typeof value === 'boolean' || value === null || Number.isFinite(value);

/** A test may run in another realm than the schema that has made the date. */
export const isValidDate = (value: unknown): value is Date => isDate(value) && !Number.isNaN(value.getTime());

/** Every whole number with fewer digits is a double. */
const LONG_DIGITS = 16;
const LONG_NUMBER = /(?:^|[^\d."])\d{16}/;
const TEXTS_AND_NUMBERS = /"[^"\\]*(?:\\.[^"\\]*)*"|[-\d][-+.\deE]*/g;
const LONG_WHOLE_NUMBER = /^-?[1-9]\d{15,}$/;

export const isLongWholeNumber = (text: string): boolean => LONG_WHOLE_NUMBER.test(text);

const withDigitsKept = (token: string): string =>
  isLongWholeNumber(token) && String(Number(token)) !== token ? `"${token}"` : token;

const isDigitAt = (json: string | Buffer, at: number): boolean => {
  const code = typeof json === 'string' ? json.charCodeAt(at) : json[at];
  return code >= 0x30 && code <= 0x39;
};

/** Reads few characters of most texts: a run of digits that is long enough is tested from its end, and any other character ends the test. */
const hasLongDigits = (text: string | Buffer): boolean => {
  for (let last = LONG_DIGITS - 1; last < text.length;) {
    let at = last;
    while (isDigitAt(text, at)) if (last - --at === LONG_DIGITS) return true;
    last = at + LONG_DIGITS;
  }
  return false;
};

/** Returns `parsed`, the value of this JSON text, with a text in place of each whole number whose digits a double would change. */
export const unrounded = (parsed: unknown, json: string | Buffer): unknown => {
  if (!hasLongDigits(json)) return parsed;
  const text = json.toString();
  return LONG_NUMBER.test(text) ? JSON.parse(text.replace(TEXTS_AND_NUMBERS, withDigitsKept)) : parsed;
};

/** @throws TypeError or RangeError. Depth is limited because the depth at which the stack overflows differs from host to host. */
export const parseRow = (text: string): unknown => {
  if (mayBeTooDeep(text) && depthOfText(Buffer.from(text)) > JSON_DEPTH_MAX)
    throw new RangeError(`the row is nested deeper than ${JSON_DEPTH_MAX}`);
  try {
    return unrounded(JSON.parse(text), text);
  } catch {
    throw new TypeError('the row is not JSON');
  }
};

const rejectNonFinite = (name: string, value: unknown): unknown => {
  if (typeof value !== 'number' || Number.isFinite(value)) return value;
  throw new RangeError(`the row has the number ${value}${name && ` in field ${name}`}`);
};

/** Returns the row's JSON text. @throws TypeError or RangeError for a row that cannot be stored */
export const encodeRow = (row: unknown, limit?: JsonLimit, keepsTypes: KeptTypes = false): Buffer => {
  const text = textOfState(row, limit);
  const value = bytesOfState(text, limit);
  // JSON.stringify writes NaN and the infinities as null. Every rule refuses them in a row.
  if (text.includes('null')) JSON.stringify(row, rejectNonFinite);
  checkStored(row, limit?.what ?? 'row', keepsTypes);
  return value;
};

export const textOfRow = (row: unknown): string => encodeRow(row).toString();

/** A test may run in another realm than `JSON.parse` and V8's deserializer. */
const STORABLE_PROTOTYPES = [{}, [], new Date(0)].flatMap((sample): unknown[] =>
  [sample, structuredClone(sample)].map(Object.getPrototypeOf),
);

const WORD_BYTES = 8;
const OBJECT_BYTES = 48;
/** An entry of a Map or a Set, whose table is on average two thirds full. */
export const MAP_ENTRY_BYTES = 42;

/** Estimates the heap of a text, at two bytes a character unless it is short. */
export const textBytes = ({ length }: string): number => 20 + (length > 32 ? 2 * length : length);

/** Estimates the heap of a value. @throws RangeError for a value that is nested too deeply or contains itself */
export const heapBytesOf = (value: unknown, depth = JSON_DEPTH_MAX): number => {
  if (typeof value === 'string') return textBytes(value);
  if (typeof value === 'number') return (value | 0) === value ? 0 : 2 * WORD_BYTES;
  if (typeof value !== 'object' || value === null) return 0;
  if (depth === 0) throw new RangeError(`the row is nested deeper than ${JSON_DEPTH_MAX}`);
  if (ArrayBuffer.isView(value)) return OBJECT_BYTES + value.byteLength;
  let bytes = OBJECT_BYTES;
  if (Array.isArray(value)) for (const item of value) bytes += WORD_BYTES + heapBytesOf(item, depth - 1);
  else for (const name in value) bytes += WORD_BYTES + heapBytesOf((value as Record<string, unknown>)[name], depth - 1);
  return bytes;
};

/** Refuses a value that a cache file would give back as something else, such as an instance without its class. @throws Unstorable */
export const assertStorable = (value: unknown): void => {
  if (typeof value === 'function' || typeof value === 'symbol')
    throw new Unstorable(`a step keeps a row with a ${typeof value}`);
  if (typeof value !== 'object' || value === null) return;
  const prototype: unknown = Object.getPrototypeOf(value);
  if (!STORABLE_PROTOTYPES.includes(prototype)) throw new Unstorable('a step keeps a row with an instance of a class');
  for (const part of Object.values(value)) assertStorable(part);
};

/** Returns a hash of an entry, from 1 to 2^52. It is the entry's offset, which is thereby equal on all hosts. */
export const hashOfEntry = (key: Uint8Array, value: Uint8Array): number => {
  let low = 0x811c9dc5 ^ key.length;
  let high = 0x2545f491 ^ value.length;
  for (let i = 0, end = key.length + value.length; i < end; i++) {
    const byte = i < key.length ? key[i] : value[i - key.length];
    low = Math.imul(low ^ byte, 0x85ebca6b);
    low ^= low >>> 15;
    high = Math.imul(high ^ byte, 0xc2b2ae35);
    high ^= high >>> 13;
  }
  return (Math.imul(high ^ low, 0x9e3779b1) >>> 12) * 2 ** 32 + (low >>> 0) + 1;
};
