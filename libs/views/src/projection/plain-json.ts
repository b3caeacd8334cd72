/**
 * Reads *plain* JSON, which most events are. It is short and shallow, and has no white space. Its texts are printable ASCII without escapes,
 * and its numbers have up to 15 digits and no exponent.
 *
 * No check of `parseJson` refuses such JSON, so one pass replaces the decoding, JSON.parse and the checks. JSON.parse would also look up each
 * short text in the engine's table of names, which is slow for the many ids in a log.
 */
import { isSafeMember } from '#maps';

/** The engine's JSON is as fast for longer texts. */
const BYTES_MAX = 256;
const DEPTH_MAX = 8;
/** A double has every whole number of this many digits. One division by a power of ten then rounds as JSON.parse does. */
const DIGITS_MAX = 15;

const SPACE = 0x20;
const QUOTE = 0x22;
const COMMA = 0x2c;
const MINUS = 0x2d;
const POINT = 0x2e;
const ZERO = 0x30;
const NINE = 0x39;
const COLON = 0x3a;
const OPEN_ARRAY = 0x5b;
const BACKSLASH = 0x5c;
const CLOSE_ARRAY = 0x5d;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;
const TILDE = 0x7e;

const isPlainChar = (code: number): boolean => code >= SPACE && code <= TILDE && code !== QUOTE && code !== BACKSLASH;

/** Whether the bytes from `at` on begin with this ASCII text. */
const hasText = (bytes: Buffer, at: number, text: string): boolean => {
  for (let i = 0; i < text.length; i++) if (bytes[at + i] !== text.charCodeAt(i)) return false;
  return true;
};

const NAME_SLOTS = 4096;
/** The names of members that were read lately, by their hashes. The engine finds a property faster by a text that it has seen. */
const names: string[] = Array.from({ length: NAME_SLOTS }, () => '');

/** Each method returns undefined if the JSON is not plain. */
class PlainReader {
  /** The whole JSON, once a text is cut from it. */
  private json = '';
  private at = 0;
  private readonly end: number;

  constructor(private readonly bytes: Buffer) {
    this.end = bytes.length;
  }

  whole(): unknown {
    const value = this.value(DEPTH_MAX);
    return this.at === this.end ? value : undefined;
  }

  private value(depth: number): unknown {
    if (this.at >= this.end || depth === 0) return undefined;
    const first = this.bytes[this.at];
    if (first === QUOTE) return this.text();
    if (first <= NINE) return this.number();
    if (first === OPEN_OBJECT) return this.object(depth - 1);
    if (first === OPEN_ARRAY) return this.array(depth - 1);
    return this.takesWord('null') ? null : this.takesWord('true') ? true : this.takesWord('false') ? false : undefined;
  }

  private takes(byte: number): boolean {
    const isNext = this.at < this.end && this.bytes[this.at] === byte;
    if (isNext) this.at++;
    return isNext;
  }

  private takesWord(word: string): boolean {
    const isNext = hasText(this.bytes, this.at, word);
    if (isNext) this.at += word.length;
    return isNext;
  }

  private object(depth: number): object | undefined {
    const object: Record<string, unknown> = {};
    this.at++;
    if (this.takes(CLOSE_OBJECT)) return object;
    do {
      const name = this.name();
      const member = name !== undefined && this.takes(COLON) ? this.value(depth) : undefined;
      if (member === undefined) return undefined;
      object[name!] = member;
    } while (this.takes(COMMA));
    return this.takes(CLOSE_OBJECT) ? object : undefined;
  }

  private array(depth: number): unknown[] | undefined {
    const array: unknown[] = [];
    this.at++;
    if (this.takes(CLOSE_ARRAY)) return array;
    do {
      const item = this.value(depth);
      if (item === undefined) return undefined;
      array.push(item);
    } while (this.takes(COMMA));
    return this.takes(CLOSE_ARRAY) ? array : undefined;
  }

  private name(): string | undefined {
    if (!this.takes(QUOTE)) return undefined;
    const { bytes, end, at: from } = this;
    let to = from;
    let slot = 0;
    while (to < end && isPlainChar(bytes[to])) slot = (31 * slot + bytes[to++]) & (NAME_SLOTS - 1);
    this.at = to;
    if (!this.takes(QUOTE)) return undefined;
    if (names[slot].length === to - from && hasText(bytes, from, names[slot])) return names[slot];
    const name = bytes.toString('latin1', from, to);
    // An assignment to an inherited name could call a setter, or fail.
    return isSafeMember(name) && !(name in Object.prototype) ? (names[slot] = name) : undefined;
  }

  private text(): string | undefined {
    const { bytes, end } = this;
    const from = this.at + 1;
    let to = from;
    while (to < end && isPlainChar(bytes[to])) to++;
    this.at = to;
    if (!this.takes(QUOTE)) return undefined;
    this.json ||= bytes.toString();
    return this.json.slice(from, to);
  }

  private number(): number | undefined {
    const isNegative = this.takes(MINUS);
    const { bytes, end, at: from } = this;
    let to = from;
    let digits = 0;
    let point = -1;
    for (; to < end; to++) {
      const byte = bytes[to];
      if (byte >= ZERO && byte <= NINE) digits = 10 * digits + (byte - ZERO);
      else if (byte === POINT && point < 0) point = to;
      else break;
    }
    this.at = to;
    const wholeDigits = (point < 0 ? to : point) - from;
    if (wholeDigits === 0 || (wholeDigits > 1 && bytes[from] === ZERO)) return undefined;
    if (to - from > DIGITS_MAX || point === to - 1) return undefined;
    let scale = isNegative ? -1 : 1;
    for (let i = from + wholeDigits + 1; i < to; i++) scale *= 10;
    return digits / scale;
  }
}

/** Returns what JSON.parse would return for these bytes, or undefined if they are not plain JSON. */
export const readPlainJson = (bytes: Buffer): unknown =>
  bytes.length > BYTES_MAX ? undefined : new PlainReader(bytes).whole();
