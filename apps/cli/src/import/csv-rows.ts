import { UsageError } from '../exit-code.js';

/** The most characters in one row, the same as for a JSON value. */
const ROW_CHARS_MAX = 32 * 1024 * 1024;

export interface CsvRow {
  /** The line on which the row begins, from 1. */
  readonly line: number;
  readonly cells: readonly string[];
  /** The indexes of the cells that were in quotes. */
  readonly quoted: readonly number[];
}

/** A streaming CSV parser (RFC 4180): a cell that holds a delimiter, a quote or a line end is quoted. */
export class CsvRows {
  private text = '';
  private line = 1;
  private readonly plainCell: RegExp;

  constructor(private readonly delimiter: string) {
    this.plainCell = new RegExp(`[^${delimiter.replace(/\W/, '\\$&')}\\r\\n]*`, 'y');
  }

  /** Returns the rows that this piece completes. @throws UsageError */
  push(piece: string): CsvRow[] {
    this.text += piece;
    return this.read(false);
  }

  /** Ends the input and returns the last rows. @throws UsageError if a quoted cell is cut off */
  end(): CsvRow[] {
    const rows = this.read(true);
    if (this.text !== '') throw new UsageError(`line ${this.line}: a quote opens a cell that does not end`);
    return rows;
  }

  private read(isLast: boolean): CsvRow[] {
    const rows: CsvRow[] = [];
    let start = 0;
    while (start < this.text.length) {
      const cells: string[] = [];
      const quoted: number[] = [];
      const end = this.readRow(start, { cells, quoted }, isLast);
      if (end < 0) break;
      rows.push({ line: this.line, cells, quoted });
      this.line += lineEndsIn(this.text, start, end);
      start = end;
    }
    this.text = this.text.slice(start);
    if (this.text.length > ROW_CHARS_MAX)
      throw new UsageError(`line ${this.line}: a row is longer than ${ROW_CHARS_MAX} characters; is a quote missing?`);
    return rows;
  }

  /** Returns the position after the row, or −1 if the row is incomplete. */
  private readRow(start: number, { cells, quoted }: { cells: string[]; quoted: number[] }, isLast: boolean): number {
    const { text, delimiter } = this;
    let at = start;
    for (;;) {
      if (text[at] === '"') {
        const quote = closingQuote(text, at);
        if (quote < 0 || (quote === text.length - 1 && !isLast)) return -1;
        quoted.push(cells.length);
        cells.push(text.slice(at + 1, quote).replaceAll('""', '"'));
        at = quote + 1;
        if (at < text.length && text[at] !== delimiter && text[at] !== '\r' && text[at] !== '\n') {
          const line = this.line + lineEndsIn(text, start, at);
          throw new UsageError(`line ${line}: ${JSON.stringify(text[at])} follows the quote that ends a cell`);
        }
      } else {
        this.plainCell.lastIndex = at;
        const [cell] = this.plainCell.exec(text)!;
        cells.push(cell);
        at += cell.length;
      }
      if (text[at] === delimiter) {
        at++;
        continue;
      }
      if (text[at] === '\n') return at + 1;
      // A line feed may follow in the next piece.
      if (at >= text.length - 1 && !isLast) return -1;
      return text[at] === '\r' ? at + (text[at + 1] === '\n' ? 2 : 1) : at;
    }
  }
}

const closingQuote = (text: string, opening: number): number => {
  let quote = text.indexOf('"', opening + 1);
  while (quote >= 0 && text[quote + 1] === '"') quote = text.indexOf('"', quote + 2);
  return quote;
};

const lineEndsIn = (text: string, start: number, end: number): number => {
  let count = 0;
  for (let at = start; at < end; at++) if (text[at] === '\n' || (text[at] === '\r' && text[at + 1] !== '\n')) count++;
  return count;
};
