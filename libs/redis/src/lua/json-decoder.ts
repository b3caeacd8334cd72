import type { LuaStack } from './lua-stack.js';

/** The names that cjson's errors have for tokens. */
const PUNCTUATION: Readonly<Record<string, string>> = {
  '{': 'T_OBJ_BEGIN',
  '}': 'T_OBJ_END',
  '[': 'T_ARR_BEGIN',
  ']': 'T_ARR_END',
  ':': 'T_COLON',
  ',': 'T_COMMA',
};
const ESCAPED: Readonly<Record<string, string>> = {
  '"': '"',
  '\\': '\\',
  '/': '/',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
};
const WORDS = [
  ['true', true],
  ['false', false],
  ['null', null],
] as const;

const SPACE = /[ \t\n\r]*/y;
const PLAIN_CHARACTERS = /[^"\\\0]*/y;
/** One UTF-16 unit that is no surrogate, or a pair of surrogates. */
const UNICODE_ESCAPE = /\\u(?![dD][89a-fA-F])[\da-fA-F]{4}|\\u[dD][89abAB][\da-fA-F]{2}\\u[dD][c-fC-F][\da-fA-F]{2}/y;
/** The numbers that C's `strtod` reads, apart from hexadecimal fractions. */
const NUMBER = /[+-]?(?:0x[\da-f]+|(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?|inf(?:inity)?|nan)/iy;
const NUMBER_START = /[-+\d]|inf|nan/iy;
/** The beginnings of numbers that JSON does not have. */
const INVALID_NUMBER = /\+|-?(?:0[x\d]|inf|nan)/iy;

/** Builds the Lua value of a JSON text. `JSON.parse` would not do: cjson takes any bytes in strings, and more forms of numbers. */
export class JsonDecoder {
  private at = 0;
  /** The last token: its name in errors, its start, and the value of a string, number or word. */
  private token = '';
  private tokenAt = 0;
  private scalar: string | number | boolean | null = null;

  constructor(
    private readonly lua: LuaStack,
    /** In latin1. */
    private readonly text: string,
    private readonly settings: { readonly decodeDepthMax: number; readonly decodesInvalidNumbers: number },
  ) {}

  pushAll(): void {
    const { text } = this;
    if (text.length > 1 && (text[0] === '\0' || text[1] === '\0')) {
      this.lua.fail('JSON parser does not support UTF-16 or UTF-32');
    }
    this.next();
    this.pushValue(0);
    if (this.next() !== 'T_END') this.expected('the end');
  }

  private expected(what: string): never {
    return this.lua.fail(`Expected ${what} but found ${this.token} at character ${this.tokenAt + 1}`);
  }

  /** Pushes the value that begins with the last token. */
  private pushValue(depth: number): void {
    const { lua, token, scalar } = this;
    if (token === 'T_STRING') lua.pushText(scalar as string);
    else if (token === 'T_NUMBER') lua.pushNumber(scalar as number);
    else if (token === 'T_BOOLEAN') lua.pushBoolean(scalar as boolean);
    else if (token === 'T_NULL') lua.api.lua_pushlightuserdata(lua.L, 0);
    else if (token === 'T_OBJ_BEGIN' || token === 'T_ARR_BEGIN') this.pushTable(token === 'T_OBJ_BEGIN', depth + 1);
    else this.expected('value');
  }

  private pushTable(isObject: boolean, depth: number): void {
    const { lua } = this;
    if (depth > this.settings.decodeDepthMax || !lua.reserve()) {
      lua.fail(`Found too many nested data structures (${depth}) at character ${this.at}`);
    }
    lua.pushTable();
    const end = isObject ? 'T_OBJ_END' : 'T_ARR_END';
    if (this.next() === end) return;
    for (let index = 1; ; index++) {
      if (isObject) this.setField(depth);
      else {
        this.pushValue(depth);
        lua.setItem(index);
      }
      if (this.next() === end) return;
      if (this.token !== 'T_COMMA') this.expected(`comma or ${isObject ? 'object' : 'array'} end`);
      this.next();
    }
  }

  private setField(depth: number): void {
    if (this.token !== 'T_STRING') this.expected('object key string');
    this.pushValue(depth);
    if (this.next() !== 'T_COLON') this.expected('colon');
    this.next();
    this.pushValue(depth);
    this.lua.api.lua_rawset(this.lua.L, -3);
  }

  /** Reads the next token and returns its name. The name of an invalid token says what is wrong with it. */
  private next(): string {
    this.lua.machine.count(0);
    if (this.text.charCodeAt(this.at) <= 0x20) this.take(SPACE);
    this.tokenAt = this.at;
    return (this.token = this.readToken());
  }

  private readToken(): string {
    const first = this.text[this.at] ?? '\0';
    if (first === '"') return this.readString();
    if (first === '\0') return 'T_END';
    if (first in PUNCTUATION) {
      this.at++;
      return PUNCTUATION[first];
    }
    for (const [word, value] of WORDS) {
      if (!this.text.startsWith(word, this.at)) continue;
      this.at += word.length;
      this.scalar = value;
      return value === null ? 'T_NULL' : 'T_BOOLEAN';
    }
    return this.readNumber(first);
  }

  private readNumber(first: string): string {
    if (this.settings.decodesInvalidNumbers === 0 && this.isAt(INVALID_NUMBER)) {
      return /[-\d]/.test(first) ? 'invalid number' : 'invalid token';
    }
    if (!this.isAt(NUMBER_START)) return 'invalid token';
    const written = this.take(NUMBER);
    if (written === '') return first === '+' ? 'invalid token' : 'invalid number';
    const digits = first === '-' || first === '+' ? written.slice(1) : written;
    const magnitude = digits[0] === 'i' || digits[0] === 'I' ? Infinity : Number(digits);
    this.scalar = first === '-' ? -magnitude : magnitude;
    return 'T_NUMBER';
  }

  private readString(): string {
    const { text } = this;
    this.at++;
    let value = this.take(PLAIN_CHARACTERS);
    while (text[this.at] === '\\') {
      this.lua.machine.count(0);
      const letter = text[this.at + 1];
      if (letter in ESCAPED) {
        value += ESCAPED[letter];
        this.at += 2;
      } else {
        const escape = this.take(UNICODE_ESCAPE);
        if (escape === '')
          return this.invalidHere(letter === 'u' ? 'invalid unicode escape code' : 'invalid escape code');
        value += Buffer.from(JSON.parse(`"${escape}"`) as string).toString('latin1');
      }
      value += this.take(PLAIN_CHARACTERS);
    }
    if (text[this.at] !== '"') return this.invalidHere('unexpected end of string');
    this.at++;
    this.scalar = value;
    return 'T_STRING';
  }

  private invalidHere(problem: string): string {
    this.tokenAt = this.at;
    return problem;
  }

  private isAt(pattern: RegExp): boolean {
    pattern.lastIndex = this.at;
    return pattern.test(this.text);
  }

  /** Consumes and returns what the pattern matches here, which may be nothing. */
  private take(pattern: RegExp): string {
    return this.isAt(pattern) ? this.text.slice(this.at, (this.at = pattern.lastIndex)) : '';
  }
}
