import { shown } from '../boundary/shown-value.js';
import { escapedField, unescapedField } from './grouping.js';
import { isValidDate } from './rows.js';

/* The texts of a join on values: those by which it compares values, and the keys of its rows. */

const SHOWN_CHARS_MAX = 100;

/** The key of a left row, and that of its partner if it has one. */
export type PairKeys = readonly [key: string, otherKey: string | null];

/** No key is empty, so the key of a left row without a partner differs from that of every pair. */
export const keyOfPair = ([key, otherKey]: PairKeys): string => `${escapedField(key)}/${escapedField(otherKey ?? '')}`;

/** Returns null for a text that is not the key of any pair. */
export const keysOfPair = (text: string): PairKeys | null => {
  const [key, otherKey = ''] = text.split('/', 2).map(unescapedField);
  const keys = [key, otherKey === '' ? null : otherKey] as const;
  return keyOfPair(keys) === text ? keys : null;
};

/** Returns a text that equal values share, or null for a value that matches nothing. @throws TypeError */
export const textOfValue = (value: unknown, call: string): string | null => {
  const parts = Array.isArray(value) ? Array.from(value, (part) => textOfPart(part, call)) : [textOfPart(value, call)];
  if (parts.includes(null)) return null;
  return parts.length === 1 ? `=${parts[0]}` : JSON.stringify(parts);
};

/** Returns a text of `textOfValue` as a message quotes it. */
export const shownValueOf = (text: string): string => {
  const json = text.startsWith('=') ? JSON.stringify(text.slice(1)) : text;
  return json.length > SHOWN_CHARS_MAX ? `${json.slice(0, SHOWN_CHARS_MAX)}…` : json;
};

const textOfPart = (part: unknown, call: string): string | null => {
  if (part === null || part === undefined) return null;
  if (typeof part === 'string' || typeof part === 'boolean' || typeof part === 'bigint') return String(part);
  if (typeof part === 'number' && Number.isFinite(part)) return String(part);
  if (isValidDate(part)) return part.toISOString();
  throw new TypeError(`${call} compares texts, numbers, booleans and dates, or arrays of them, not ${shown(part)}`);
};
