import { reject } from './effects.js';
import type { Problem } from './data-type.js';

/** Arguments of commands are bytes, and numbers are decimal text. All data types parse numbers with this one grammar. */

const [MINUS, ZERO, UPPER_A, UPPER_Z] = Buffer.from('-0AZ');
const TO_LOWER_CASE = 0x20;
const DECIMAL = /^[+-]?(\d+\.?\d*|\.\d+)(e[+-]?\d{1,3})?$/i;
const NUMBER_LENGTH_MAX = 512;

/** Parses a safe integer without leading zeros. Returns null for any other text. */
export const integerOf = (bytes: Buffer): number | null => {
  const { length } = bytes;
  const first = bytes[0] === MINUS ? 1 : 0;
  if (length === first || length > 17 || (bytes[first] === ZERO && length > 1)) return null;
  let value = 0;
  for (let at = first; at < length; at++) {
    const digit = bytes[at] - ZERO;
    if (digit < 0 || digit > 9) return null;
    value = value * 10 + digit;
  }
  if (value > Number.MAX_SAFE_INTEGER) return null;
  return first === 0 ? value : -value;
};

/** Parses a finite double, never −0. Returns null for any other text. */
export const decimalOf = (bytes: Buffer): number | null => {
  if (bytes.length === 0 || bytes.length > NUMBER_LENGTH_MAX) return null;
  const text = bytes.toString('latin1');
  if (!DECIMAL.test(text)) return null;
  const value = Number(text);
  return Number.isFinite(value) ? value + 0 : null;
};

/** Reads what `decimalOf` reads, and `inf`, `+inf`, `-inf`. */
export const scoreOf = (bytes: Buffer): number | null => {
  const integer = integerOf(bytes);
  if (integer !== null) return integer;
  const text = bytes.length <= 9 ? bytes.toString('latin1').toLowerCase() : '';
  if (text === 'inf' || text === '+inf' || text === 'infinity' || text === '+infinity') return Infinity;
  return text === '-inf' || text === '-infinity' ? -Infinity : decimalOf(bytes);
};

/** Whether the argument is this keyword, ignoring case. */
export const isWord = (bytes: Buffer | undefined, word: string): boolean => {
  if (bytes?.length !== word.length) return false;
  for (let i = 0; i < bytes.length; i++) {
    const byte = bytes[i];
    if ((byte >= UPPER_A && byte <= UPPER_Z ? byte + TO_LOWER_CASE : byte) !== word.charCodeAt(i)) return false;
  }
  return true;
};

export const integerProblem = (bytes: Buffer, name: string): Problem =>
  integerOf(bytes) === null
    ? reject('not-an-integer', `${name} is a whole number of at most 2^53 − 1 either way`)
    : null;

/** Checks like `integerProblem`, and rejects numbers outside `min` … `max` with `index-out-of-range`. */
export const withinProblem = (bytes: Buffer, name: string, min: number, max = Number.MAX_SAFE_INTEGER): Problem => {
  const value = integerOf(bytes);
  if (value === null) return integerProblem(bytes, name);
  if (value >= min && value <= max) return null;
  const range = max === Number.MAX_SAFE_INTEGER ? `from ${min} on` : `from ${min} to ${max}`;
  return reject('index-out-of-range', `${name} is a whole number ${range}`);
};

export const decimalProblem = (bytes: Buffer, name: string): Problem =>
  decimalOf(bytes) === null ? reject('not-a-number', `${name} is a decimal number`) : null;

export const scoreProblem = (bytes: Buffer, name: string): Problem =>
  scoreOf(bytes) === null ? reject('not-a-number', `${name} is a decimal number, inf or -inf`) : null;

/** Returns a validator for the arguments at these positions, which must be integers if present. */
export const integersAt =
  (...named: readonly (readonly [at: number, name: string])[]) =>
  (args: readonly Buffer[]): Problem => {
    for (const [at, name] of named) {
      const problem = at < args.length ? integerProblem(args[at], name) : null;
      if (problem !== null) return problem;
    }
    return null;
  };

/** Converts Redis's inclusive start … stop (negative: from the end) to `from` … `to`, exclusive and clamped to the length. */
export const rangeOf = (startArg: Buffer, stopArg: Buffer, length: number): { from: number; to: number } => {
  const start = integerOf(startArg)!;
  const stop = integerOf(stopArg)!;
  const from = Math.max(0, start < 0 ? start + length : start);
  const to = Math.min(length, (stop < 0 ? stop + length : stop) + 1);
  return from < to ? { from, to } : { from: 0, to: 0 };
};

/** Works like `rangeOf` for the bytes or bits of a string, where Redis clamps an end before the first position to the first. */
export const stringRangeOf = (startArg: Buffer, endArg: Buffer, length: number): { from: number; to: number } => {
  const start = integerOf(startArg)!;
  const end = integerOf(endArg)!;
  if (length === 0 || (start < 0 && end < start)) return { from: 0, to: 0 };
  const from = Math.max(0, start < 0 ? start + length : start);
  const to = Math.min(length, Math.max(0, end < 0 ? end + length : end) + 1);
  return from < to ? { from, to } : { from: 0, to: 0 };
};
