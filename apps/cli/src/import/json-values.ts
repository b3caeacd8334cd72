import { UsageError } from '../exit-code.js';
import type { NamedCell } from './declared-cells.js';

/** The most characters in one value. It is far above the record limit, because spaces and escapes are removed. */
const VALUE_CHARS_MAX = 32 * 1024 * 1024;

/** A value of a file, or a row of its table. */
export interface Row {
  /** The cells of a table's row, as they are written. */
  readonly cells?: readonly NamedCell[];
  /** The line on which the value begins, from 1. */
  readonly line: number;
  /** The JSON text of the value, with all digits of its numbers. */
  readonly json: string;
  readonly value: unknown;
}

/**
 * A streaming parser for a sequence of JSON values, or for the elements of one array. Each value is returned as soon as it is complete, so
 * a file of any size needs the memory of one value.
 */
export class JsonValues {
  /** The text from the unfinished value on. */
  private text = '';
  /** The index up to which `text` has been scanned. */
  private at = 0;
  /** The index in `text` at which the unfinished value begins; −1 between values. */
  private start = -1;
  private depth = 0;
  private isQuoted = false;
  private array: 'none' | 'open' | 'closed' = 'none';
  private last: 'nothing' | 'value' | 'comma' = 'nothing';
  /** Number of the line that ends at `newline`, which is the index of the next line end, or −1 if there is none. */
  private line = 1;
  private newline = -1;

  /** Whether the values are the elements of one array. */
  get isArray(): boolean {
    return this.array !== 'none';
  }

  /** Returns the values that this piece completes. @throws UsageError for text that is not JSON */
  push(piece: string): Row[] {
    const kept = this.start < 0 ? this.at : this.start;
    this.lineAt(kept);
    const length = this.text.length - kept;
    this.text = this.text.slice(kept) + piece;
    this.at -= kept;
    if (this.start > 0) this.start = 0;
    this.newline = this.newline < 0 ? this.text.indexOf('\n', length) : this.newline - kept;
    const rows: Row[] = [];
    this.scan(rows);
    if (this.start >= 0 && this.at - this.start > VALUE_CHARS_MAX)
      this.reject(this.start, `a value begins that is longer than ${VALUE_CHARS_MAX} characters; ${TOO_LONG}`);
    return rows;
  }

  /** Ends the input and returns the last value. @throws UsageError if a value or the array is cut off */
  end(): Row[] {
    const rows: Row[] = [];
    if (this.start >= 0) {
      if (this.depth > 0 || this.isQuoted) this.reject(this.start, `a value begins that does not end; ${UNCLOSED}`);
      this.complete(this.text.length, rows);
    }
    if (this.array === 'open') this.reject(this.text.length, 'the array does not end; the file is cut off');
    return rows;
  }

  private scan(rows: Row[]): void {
    const { text } = this;
    while (this.at < text.length) {
      if (this.isQuoted) {
        const quote = text.indexOf('"', this.at);
        this.at = quote < 0 ? text.length : quote + 1;
        if (quote < 0 || isEscaped(text, quote)) continue;
        this.isQuoted = false;
        if (this.depth === 0) this.complete(this.at, rows);
        continue;
      }
      if (this.depth > 0) {
        QUOTE_OR_BRACKET.lastIndex = this.at;
        const isFound = QUOTE_OR_BRACKET.test(text);
        this.at = isFound ? QUOTE_OR_BRACKET.lastIndex : text.length;
        const found = isFound ? text[this.at - 1] : '';
        if (found === '"') this.isQuoted = true;
        else if (found === '{' || found === '[') this.depth++;
        else if ((found === '}' || found === ']') && --this.depth === 0) this.complete(this.at, rows);
        continue;
      }
      const char = text[this.at];
      if (char === ' ' || char === '\n' || char === '\r' || char === '\t') {
        if (this.start >= 0) this.complete(this.at, rows);
      } else if (this.array === 'open' && (char === ',' || char === ']')) {
        if (this.start >= 0) this.complete(this.at, rows);
        this.separate(char);
      } else if (this.start < 0) this.begin(char);
      this.at++;
    }
  }

  private begin(char: string): void {
    if (char === '/' || char === '#') this.reject(this.at, 'it has a comment, which JSON does not allow');
    if (this.array === 'closed') this.reject(this.at, 'something follows the array');
    if (char === '[' && this.array === 'none' && this.last === 'nothing') {
      this.array = 'open';
      return;
    }
    if (this.array === 'open' && this.last === 'value') this.reject(this.at, 'a comma is missing between two values');
    this.start = this.at;
    if (char === '"') this.isQuoted = true;
    else if (char === '{' || char === '[') this.depth = 1;
  }

  /** Handles a comma between elements, or the end of the array. */
  private separate(char: ',' | ']'): void {
    if (this.last === 'comma' || (char === ',' && this.last === 'nothing')) this.reject(this.at, 'a value is missing');
    if (char === ',') this.last = 'comma';
    else this.array = 'closed';
  }

  private complete(end: number, rows: Row[]): void {
    const { start } = this;
    const json = this.text.slice(start, end);
    const line = this.lineAt(start);
    try {
      rows.push({ line, json, value: JSON.parse(json) as unknown });
    } catch (error) {
      this.reject(start, (error as Error).message);
    }
    this.last = 'value';
    this.start = -1;
  }

  /** Returns the line of a position. Positions must be passed in ascending order. */
  private lineAt(position: number): number {
    while (this.newline >= 0 && this.newline < position) {
      this.line++;
      this.newline = this.text.indexOf('\n', this.newline + 1);
    }
    return this.line;
  }

  private reject(position: number, problem: string): never {
    throw new UsageError(`line ${this.lineAt(position)} is not JSON: ${problem}`);
  }
}

const QUOTE_OR_BRACKET = /["{}[\]]/g;
const UNCLOSED = 'a bracket or a quote is missing, or the file is cut off';
const TOO_LONG = 'a bracket or a quote is missing, or one object wraps the array of records';

const isEscaped = (text: string, quote: number): boolean => {
  let backslashes = 0;
  while (text[quote - 1 - backslashes] === '\\') backslashes++;
  return backslashes % 2 === 1;
};
