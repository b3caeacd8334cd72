import { UsageError } from '../exit-code.js';
import { JsonValues, type Row } from './json-values.js';
import { TableRows, delimiterOf } from './table-rows.js';

/** Characters by which the shape of a file is recognised. */
const BEGINNING_CHARS = 64 * 1024;
/** Characters of a line that a message repeats. */
const SHOWN_CHARS = 40;

/** A streaming reader of JSON or CSV. Unless `isTable` is given, it detects the format from the beginning of the text. */
export class RowReader {
  private beginning = '';
  private rows: JsonValues | TableRows | null = null;

  constructor(private readonly isTable: boolean | null) {}

  /** Returns the rows that this piece completes. @throws UsageError */
  push(piece: string): Row[] {
    if (this.rows !== null) return this.rows.push(piece);
    this.beginning += piece;
    return this.beginning.length < BEGINNING_CHARS ? [] : this.begin(this.beginning);
  }

  /** Ends the input and returns the last rows. @throws UsageError */
  end(): Row[] {
    const rows = this.rows === null ? this.begin(`${this.beginning}\n`) : [];
    return [...rows, ...this.rows!.end()];
  }

  private begin(beginning: string): Row[] {
    this.beginning = '';
    const isTable = this.isTable ?? !startsAsJson(beginning);
    if (!isTable) this.rows = new JsonValues();
    else {
      const delimiter = delimiterOf(beginning);
      if (delimiter === null && this.isTable === null) {
        const line = JSON.stringify(firstLine(beginning).slice(0, SHOWN_CHARS));
        throw new UsageError(`line 1 is neither JSON nor the header of a CSV table: ${line}`);
      }
      this.rows = new TableRows(delimiter ?? ',');
    }
    return this.rows.push(beginning);
  }
}

const firstLine = (text: string): string => /\S[^\r\n]*/.exec(text)?.[0] ?? '';

/** An object, an array, or a first line that is a JSON value. */
const startsAsJson = (text: string): boolean => {
  const line = firstLine(text);
  if (line === '' || line.startsWith('{') || line.startsWith('[')) return true;
  try {
    JSON.parse(line);
    return true;
  } catch {
    return false;
  }
};
