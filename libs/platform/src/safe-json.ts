/**
 * JSON from outside. JSON.parse alone accepts input that does harm later: 200,000 nested arrays parse well and then
 * overflow the stack of the code that serializes them, a member `__proto__` turns into a prototype once it is
 * copied, and a million members take seconds. One scan over the text finds all three before anything is built;
 * it does not recurse and allocates only for member names that contain an escape.
 *
 * The scan assumes valid JSON: JSON.parse rejects any other text afterwards.
 */
import { JSON_DEPTH_MAX, TidelineError } from '#kernel';

/** Member names that mean something to the language. */
export const UNSAFE_NAMES: ReadonlySet<string> = new Set(['__proto__', 'constructor', 'prototype']);
const UNSAFE_NAME_CHARS_MAX = 11;
/** An escaped spelling (`\u005f`) is six times as long. */
const ESCAPED_NAME_CHARS_MAX = UNSAFE_NAME_CHARS_MAX * 6;

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const COLON = 0x3a;
const SPACE = 0x20;
const OPEN_BRACKET = 0x5b;
const CLOSE_BRACKET = 0x5d;
const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;
const COMMA = 0x2c;
const DIGIT_0 = 0x30;
const DIGIT_9 = 0x39;
const LETTER_E = 0x65;
/** A number with more digits before its point may be beyond a double. */
const OVERFLOW_DIGITS_MIN = 308;

/** The most object members and array elements in one text. This many take about 50 ms at worst. */
const JSON_MEMBERS_MAX = 50_000;

export interface JsonLimits {
  /** Arrays and objects that may be open at once. */
  readonly depthMax?: number;
  /** True if the caller passes the text on unchanged, so that numbers beyond a double are allowed. */
  readonly isTextKept?: boolean;
}

const utf8 = new TextDecoder('utf-8', { fatal: true });

/** The value, or `malformed-json`, `too-deep`, `unsafe-key` or `request-too-large`. Bytes must be UTF-8. */
export function parseJson(source: string | Uint8Array, limits: JsonLimits = {}): unknown {
  const text = typeof source === 'string' ? source : decode(source);
  const mayOverflow = scan(text, limits.depthMax ?? JSON_DEPTH_MAX);
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    throw new TidelineError('malformed-json', describe(text, error), { cause: error });
  }
  if (mayOverflow && limits.isTextKept !== true) checkFinite(value);
  return value;
}

/** Numbers such as 1e400 are read as Infinity, and would be written as null. @throws TidelineError `malformed-json` */
function checkFinite(value: unknown): void {
  if (value === Infinity || value === -Infinity)
    throw new TidelineError('malformed-json', 'a number is beyond 1.8e308, the largest there is; send it as a string');
  if (typeof value === 'object' && value !== null) for (const member of Object.values(value)) checkFinite(member);
}

/** Applies the checks of `parseJson` to an already parsed value. @throws TidelineError as `parseJson` does */
export function checkParsedJson(value: unknown, depthMax: number): void {
  let members = 0;
  const check = (each: unknown, depth: number): void => {
    if (typeof each !== 'object' || each === null) return;
    if (depth === depthMax) throw tooDeep(depthMax);
    const names = Object.keys(each);
    if ((members += names.length + 1) > JSON_MEMBERS_MAX) throw tooManyMembers();
    for (const name of names) {
      if (UNSAFE_NAMES.has(name)) throw unsafeName(name);
      check((each as Record<string, unknown>)[name], depth + 1);
    }
  };
  check(value, 0);
  checkFinite(value);
}

const tooDeep = (limit: number, position?: number): TidelineError =>
  new TidelineError(
    'too-deep',
    `nested deeper than ${limit} levels${position === undefined ? '' : ` (at character ${position})`}`,
    { details: { limit, ...(position !== undefined && { position }) } },
  );

const tooManyMembers = (): TidelineError =>
  new TidelineError('request-too-large', `a JSON text has at most ${JSON_MEMBERS_MAX} members`, {
    details: { limit: JSON_MEMBERS_MAX },
  });

const unsafeName = (name: string, position?: number): TidelineError =>
  new TidelineError('unsafe-key', `the member name ${JSON.stringify(name)} is not accepted`, {
    details: { name, ...(position !== undefined && { position }) },
  });

function decode(bytes: Uint8Array): string {
  try {
    return utf8.decode(bytes);
  } catch (error) {
    throw new TidelineError('malformed-json', 'the text is not UTF-8', { cause: error });
  }
}

const describe = (text: string, error: unknown): string =>
  text.trim() === '' ? 'empty; expected a JSON value' : error instanceof Error ? error.message : String(error);

/** Returns whether a number has an exponent or very many digits, and checks the depth and the names on the way. */
function scan(text: string, depthMax: number): boolean {
  let mayOverflow = false;
  let digits = 0;
  let depth = 0;
  let members = 0;
  let at = 0;
  while (at < text.length) {
    const char = text.charCodeAt(at);
    if (char === QUOTE) {
      const end = endOfString(text, at);
      if (end < 0) return mayOverflow;
      if (isMemberName(text, end + 1)) checkName(text, at, end);
      at = end + 1;
      digits = 0;
      continue;
    }
    if (char >= DIGIT_0 && char <= DIGIT_9) {
      if (++digits > OVERFLOW_DIGITS_MIN) mayOverflow = true;
      at++;
      continue;
    }
    if (digits > 0 && (char | 0x20) === LETTER_E) mayOverflow = true;
    digits = 0;
    if (char === OPEN_BRACE || char === OPEN_BRACKET) {
      if (++depth > depthMax) {
        throw tooDeep(depthMax, at);
      }
    } else if (char === CLOSE_BRACE || char === CLOSE_BRACKET) depth--;
    // A container has one more member than commas.
    if ((char === COMMA || char === OPEN_BRACE || char === OPEN_BRACKET) && ++members > JSON_MEMBERS_MAX)
      throw tooManyMembers();
    at++;
  }
  return mayOverflow;
}

/** Index of the quote that ends the string whose first quote is at `start`; −1 if it does not end. */
function endOfString(text: string, start: number): number {
  let end = text.indexOf('"', start + 1);
  while (end >= 0 && text.charCodeAt(end - 1) === BACKSLASH) {
    let backslashes = 1;
    while (text.charCodeAt(end - 1 - backslashes) === BACKSLASH) backslashes++;
    if (backslashes % 2 === 0) break;
    end = text.indexOf('"', end + 1);
  }
  return end;
}

/** Tells whether a colon follows from `at` on, which makes the string before it a name. */
function isMemberName(text: string, at: number): boolean {
  let next = text.charCodeAt(at);
  while (next <= SPACE) next = text.charCodeAt(++at);
  return next === COLON;
}

function checkName(text: string, start: number, end: number): void {
  const length = end - start - 1;
  if (length > ESCAPED_NAME_CHARS_MAX) return;
  const first = text.charCodeAt(start + 1);
  // `_`, `c` and `p` begin the three names; anything else needs an escape to become one of them.
  if (first !== 0x5f && first !== 0x63 && first !== 0x70 && first !== BACKSLASH) return;
  let name = text.slice(start + 1, end);
  if (name.includes('\\')) name = unescaped(name);
  if (UNSAFE_NAMES.has(name)) throw unsafeName(name, start);
}

/** A name without its escapes; as it is if they are not valid, which JSON.parse reports soon after. */
function unescaped(name: string): string {
  try {
    return JSON.parse(`"${name}"`) as string;
  } catch {
    return name;
  }
}
