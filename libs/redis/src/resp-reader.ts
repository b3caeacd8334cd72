/**
 * Commands as Redis clients send them: arrays of byte strings, or a line of words.
 *
 *     *2 CRLF  $3 CRLF GET CRLF  $5 CRLF key-1 CRLF
 *     GET key-1 LF
 *
 * https://redis.io/docs/latest/develop/reference/protocol-spec
 */
export interface RespLimits {
  /** The most arguments of a command, including its name. */
  readonly argumentsMax: number;
  /** A longer argument is skipped, and its command is marked as `oversized`. */
  readonly argumentBytesKeptMax: number;
  /** A longer argument ends the connection. */
  readonly argumentBytesMax: number;
  /** The most bytes of one command's kept arguments. */
  readonly commandBytesMax: number;
  /** The client still has to log in. */
  readonly unauthenticated?: boolean;
}

const INLINE_BYTES_MAX = 64 * 1024;
/** Digits of a length, and its sign. */
const LENGTH_DIGITS_MAX = 20;
/** The smallest buffer for an incomplete command. */
const HELD_BYTES_MIN = 1024;

const CR = 0x0d;
const LF = 0x0a;
const ASTERISK = 0x2a;
const DOLLAR = 0x24;
const MINUS = 0x2d;

/** A fatal error of the connection, after which the start of the next command is unknown. */
export class RespProtocolError extends Error {}

/** The placeholder for a skipped argument. */
const SKIPPED = Buffer.alloc(0);
const NOTHING_READ = Buffer.alloc(0);

/** A native frame begins with its length, which contains a zero byte. A typed line never does. */
const FRAME_LENGTH_BYTES = 4;

/** The result of `readLength` for an incomplete line. */
const INCOMPLETE = -2;

/**
 * Parses commands from a connection's bytes. Arguments are slices of the input, so a caller that keeps one must copy it.
 * Memory is allocated for received bytes only, never for a declared length.
 */
export class RespReader {
  private bytes: Buffer = NOTHING_READ;
  private at = 0;
  private end = 0;
  /** Whether `bytes` is the reader's own buffer, with room after `end`. */
  private held = false;
  /** Number of bytes after `at` that were searched for a line end and have none. */
  private searched = 0;

  private args: Buffer[] = [];
  private argsMissing = 0;
  private argBytes = 0;
  /** Bytes of the next argument; −1: its length is still to be read. */
  private length = -1;
  /** Bytes still to be skipped of an argument that is too long to be kept, its line end included. */
  private bytesToSkip = 0;
  private skipped = false;

  /** Whether the last command from `next` had an argument too long to keep. That argument is empty. */
  oversized = false;

  constructor(public limits: RespLimits) {}

  /** Bytes received but not yet returned as a command. */
  get pendingBytes(): number {
    return this.end - this.at + this.argBytes;
  }

  push(chunk: Buffer): void {
    const left = this.end - this.at;
    if (left === 0) {
      this.bytes = chunk;
      this.at = 0;
      this.end = chunk.length;
      this.held = false;
      return;
    }
    if (!this.held || this.bytes.length - this.end < chunk.length) {
      // Returned arguments are slices of the old buffer, so it must not be overwritten.
      const grown = Buffer.allocUnsafe(Math.max(HELD_BYTES_MIN, 2 * (left + chunk.length)));
      this.bytes.copy(grown, 0, this.at, this.end);
      this.bytes = grown;
      this.at = 0;
      this.end = left;
      this.held = true;
    }
    chunk.copy(this.bytes, this.end);
    this.end += chunk.length;
  }

  /** Returns the name and arguments of the next command, or null if it is incomplete. @throws RespProtocolError */
  next(): readonly Buffer[] | null {
    for (;;) {
      if (this.argsMissing === 0) {
        if (this.at === this.end) return null;
        if (this.bytes[this.at] !== ASTERISK) {
          const args = this.readInline();
          if (args === null) return null;
          if (args.length === 0) continue;
          this.oversized = false;
          return args;
        }
        const count = this.readLength('multibulk', this.limits.argumentsMax);
        if (count === INCOMPLETE) return null;
        // An empty command is skipped, as in Redis.
        if (count <= 0) continue;
        this.argsMissing = count;
        this.args = [];
      }
      if (!this.readArguments()) return null;
      const { args } = this;
      this.oversized = this.skipped;
      this.args = [];
      this.argBytes = 0;
      this.skipped = false;
      return args;
    }
  }

  /** Returns true when all arguments have been read. */
  private readArguments(): boolean {
    while (this.argsMissing > 0) {
      if (this.bytesToSkip > 0) {
        const skipped = Math.min(this.bytesToSkip, this.end - this.at);
        this.at += skipped;
        this.bytesToSkip -= skipped;
        if (this.bytesToSkip > 0) return false;
        this.argsMissing--;
        continue;
      }
      if (this.length < 0) {
        if (this.at === this.end) return false;
        const first = this.bytes[this.at];
        if (first !== DOLLAR) throw new RespProtocolError(`expected '$', got '${printable(first)}'`);
        const length = this.readLength('bulk', this.limits.argumentBytesMax);
        if (length === INCOMPLETE) return false;
        if (length < 0) throw new RespProtocolError('invalid bulk length');
        if (length > this.limits.argumentBytesKeptMax) {
          this.bytesToSkip = length + 2;
          this.skipped = true;
          this.args.push(SKIPPED);
          continue;
        }
        this.argBytes += length;
        if (this.argBytes > this.limits.commandBytesMax) {
          throw new RespProtocolError(`command larger than ${this.limits.commandBytesMax} bytes`);
        }
        this.length = length;
      }
      const { at, length } = this;
      // The line end after an argument is not validated, as in Redis.
      if (this.end - at < length + 2) return false;
      this.args.push(this.bytes.subarray(at, at + length));
      this.at = at + length + 2;
      this.length = -1;
      this.argsMissing--;
    }
    return true;
  }

  /** Reads the number in a line such as `*2` or `$5`. Every negative number is returned as −1. */
  private readLength(what: 'multibulk' | 'bulk', max: number): number {
    const { bytes, end } = this;
    let at = this.at + 1;
    const negative = at < end && bytes[at] === MINUS;
    if (negative) at++;
    let value = 0;
    const first = at;
    for (; at < end; at++) {
      const digit = bytes[at] - 0x30;
      if (digit < 0 || digit > 9) break;
      value = value * 10 + digit;
      if (at - first > LENGTH_DIGITS_MAX) throw new RespProtocolError(`invalid ${what} length`);
    }
    if (at >= end) return INCOMPLETE;
    if (bytes[at] !== CR || at === first) throw new RespProtocolError(`invalid ${what} length`);
    if (at + 1 >= end) return INCOMPLETE;
    if (value > max) {
      throw new RespProtocolError(`${this.limits.unauthenticated ? 'unauthenticated' : 'invalid'} ${what} length`);
    }
    this.at = at + 2;
    return negative ? -1 : value;
  }

  private readInline(): Buffer[] | null {
    const { bytes, at, end } = this;
    const lineEnd = bytes.subarray(0, end).indexOf(LF, at + this.searched);
    if (lineEnd < 0) {
      // A native client that uses the wrong port gets an error at once.
      if (bytes.subarray(at, Math.min(end, at + FRAME_LENGTH_BYTES)).includes(0))
        throw new RespProtocolError('this is no command; native clients have another port');
      this.searched = end - at;
      if (this.searched > INLINE_BYTES_MAX) throw new RespProtocolError('too big inline request');
      return null;
    }
    this.searched = 0;
    if (lineEnd - at > INLINE_BYTES_MAX) throw new RespProtocolError('too big inline request');
    this.at = lineEnd + 1;
    const line = bytes.subarray(at, lineEnd > at && bytes[lineEnd - 1] === CR ? lineEnd - 1 : lineEnd);
    const args = splitInlineCommand(line);
    if (args === null) throw new RespProtocolError('unbalanced quotes in request');
    return args;
  }
}

const printable = (byte: number): string => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : ' ');

/** Matches a word that may end in a quoted part, followed by white space or the line's end. White space is ASCII only, as in C. */
const WORD = /([^\t-\r\0 "']*)(?:"((?:\\[^]|[^"\\])*)"|'((?:\\'|\\(?!')|[^'\\])*)')?(?:[\t-\r\0 ]+|$)/y;
const ESCAPED = /\\(?:x([0-9a-f]{2})|([^]))/gi;
const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', b: '\b', a: '\x07' };

const unescaped = (quoted: string): string =>
  quoted.replace(ESCAPED, (_all, hex?: string, letter?: string) =>
    hex === undefined ? (ESCAPES[letter!] ?? letter!) : String.fromCharCode(Number.parseInt(hex, 16)),
  );

/**
 * Splits a line as `redis-cli` and telnet users type it: "…" with \n, \r, \t, \b, \a and \xHH, '…' with \' alone.
 * Returns null if a quote is not closed, or if a word continues after its closing quote.
 */
const splitInlineCommand = (line: Buffer): Buffer[] | null => {
  const text = line.toString('latin1').replace(/^[\t-\r\0 ]+/, '');
  const words: Buffer[] = [];
  for (WORD.lastIndex = 0; WORD.lastIndex < text.length;) {
    const found = WORD.exec(text);
    if (found === null) return null;
    const [, plain, quoted, plainQuoted] = found;
    const end = quoted ? unescaped(quoted) : (plainQuoted?.replaceAll(String.raw`\'`, "'") ?? '');
    words.push(Buffer.from(plain + end, 'latin1'));
  }
  return words;
};
