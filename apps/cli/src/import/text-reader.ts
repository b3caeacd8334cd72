import { isUtf8 } from 'node:buffer';
import { UsageError } from '../exit-code.js';

const NEWLINE = 0x0a;
/** Bytes needed to detect the encoding: the length of a UTF-32 byte-order mark. */
const START_BYTES = 4;

/** The encoding in which Excel and older programs for Windows save Western languages. It includes Latin-1. */
export const WESTERN = 'windows-1252';

/** The bytes of a file are not UTF-8, and no byte-order mark names another encoding. */
export class NotUtf8Error extends UsageError {}

/**
 * Bytes that Western text in Windows-1252 does not have: unassigned ones, the UTF-8 of common letters and signs, and the long runs of other
 * alphabets.
 */
const NOT_WESTERN =
  /[\x81\x8d\x8f\x90\x9d]|[\xc2-\xc5][\x80-\xbf]|[\xe2\xef][\x80-\xbf]{2}|\xf0\x9f|[\xc0-\xff]{4}|[\x80-\xff]{6}/;

/** Tells whether a file that is not UTF-8 can be taken for Windows-1252. */
export const looksWestern = async (pieces: AsyncIterable<Buffer>): Promise<boolean> => {
  for await (const piece of pieces) if (NOT_WESTERN.test(piece.toString('latin1'))) return false;
  return true;
};

/** A streaming decoder of the given encoding, or else of UTF-8 or UTF-16, with or without a byte-order mark. */
export class TextReader {
  private start: Buffer | null;
  private decoder: InstanceType<typeof TextDecoder>;
  private lines = 1;

  /** @throws UsageError for an unknown encoding */
  constructor(encoding?: string) {
    this.start = encoding === undefined ? Buffer.alloc(0) : null;
    try {
      this.decoder = new TextDecoder(encoding, { fatal: true });
    } catch {
      throw new UsageError(`there is no encoding ${JSON.stringify(encoding)}; examples are windows-1250 and shift_jis`);
    }
  }

  /** @throws UsageError for bytes that are invalid in the detected encoding */
  push(piece: Buffer): string {
    if (this.start === null) return this.decode(piece);
    this.start = Buffer.concat([this.start, piece]);
    return this.start.length < START_BYTES ? '' : this.begin(this.start);
  }

  /** Returns the rest of the text. @throws UsageError when a character is cut off */
  end(): string {
    const text = this.start === null ? '' : this.begin(this.start);
    try {
      return text + this.decoder.decode();
    } catch {
      throw this.invalid(`line ${this.lines}: the file is cut off within a character`);
    }
  }

  private begin(start: Buffer): string {
    this.start = null;
    const encoding = encodingOf(start);
    if (encoding !== 'utf-8') this.decoder = new TextDecoder(encoding, { fatal: true });
    return this.decode(start);
  }

  private decode(piece: Buffer): string {
    try {
      const text = this.decoder.decode(piece, { stream: true });
      for (let at = piece.indexOf(NEWLINE); at >= 0; at = piece.indexOf(NEWLINE, at + 1)) this.lines++;
      return text;
    } catch {
      const { encoding } = this.decoder;
      const line = this.lines + (encoding === 'utf-8' ? countValidLines(piece) : 0);
      const help = '--encoding names another encoding, such as windows-1250';
      throw this.invalid(`line ${line} is not ${encoding.toUpperCase()}; ${help}`);
    }
  }

  private invalid(message: string): UsageError {
    return this.decoder.encoding === 'utf-8' ? new NotUtf8Error(message) : new UsageError(message);
  }
}

/** Detects the encoding. Without a byte-order mark it relies on all formats beginning with an ASCII character. */
const encodingOf = (start: Buffer): string => {
  const [first, second, third, fourth] = start;
  if ((first === 0xff && second === 0xfe && third === 0 && fourth === 0) || (first === 0 && second === 0))
    throw new UsageError('it is UTF-32; save it as UTF-8');
  if ((first === 0xff && second === 0xfe) || second === 0) return 'utf-16le';
  if ((first === 0xfe && second === 0xff) || first === 0) return 'utf-16be';
  return 'utf-8';
};

/** Returns how many lines of a piece are UTF-8 before one that is not. The piece may begin within a character. */
const countValidLines = (piece: Buffer): number => {
  let start = Math.max(
    0,
    piece.findIndex((byte) => (byte & 0xc0) !== 0x80),
  );
  for (let lines = 0; ; lines++) {
    const end = piece.indexOf(NEWLINE, start);
    if (end < 0 || !isUtf8(piece.subarray(start, end))) return lines;
    start = end + 1;
  }
};
