import { UsageError } from '../exit-code.js';
import { looksLikeFrame, rowsOfFrame } from './data-frames.js';
import type { FileTypes } from './file-types.js';
import { JsonValues, type Row } from './json-values.js';
import { memberPath } from './member-path.js';
import { wrappedMemberOf } from './odd-rows.js';
import { TableRows, delimiterOf } from './table-rows.js';

/** Characters by which the shape of a file is recognised. */
const BEGINNING_CHARS = 64 * 1024;
/** Characters of a line that a message repeats. */
const SHOWN_CHARS = 40;

export interface RowOptions {
  /** Whether the first row of a table names the columns. */
  readonly hasHeader?: boolean;
  /** The member that is to become the key. An object that has it is a record, whatever arrays it holds. */
  readonly key?: string;
  /** The member with the timestamp, which shows the same where there is no key. */
  readonly time?: { readonly field: string } | undefined;
  readonly types?: FileTypes;
}

/**
 * A streaming reader of JSON or CSV. Unless `isTable` is given, it detects the format from the beginning of the text, and refuses rows that
 * are probably not meant as records.
 */
export class RowReader {
  private beginning = '';
  private rows: JsonValues | TableRows | null = null;
  private isFirstRow = true;
  /** The first value, which is held back while it may be the only one and hold the real rows. */
  private wrapper: Row | null = null;

  constructor(
    private readonly isTable: boolean | null,
    private readonly options: RowOptions = {},
  ) {}

  /** Returns the rows that this piece completes. @throws UsageError */
  push(piece: string): Row[] {
    if (this.rows !== null) return this.withoutWrapper(this.rows.push(piece));
    this.beginning += piece;
    return this.beginning.length < BEGINNING_CHARS ? [] : this.withoutWrapper(this.begin(this.beginning));
  }

  /** Ends the input and returns the last rows. @throws UsageError */
  end(): Row[] {
    const first = this.rows === null ? this.begin(`${this.beginning}\n`) : [];
    const rows = this.withoutWrapper([...first, ...this.rows!.end()]);
    return this.wrapper === null ? rows : this.rowsOfOnly(this.wrapper);
  }

  /** Returns the rows of a file that is a single JSON value. @throws UsageError */
  private rowsOfOnly(only: Row): Row[] {
    const { time, key = time?.field, types } = this.options;
    const framed = key === undefined ? null : rowsOfFrame(only, key);
    if (framed !== null) {
      types?.remark(`it is read as a frame of pandas' to_json with ${framed.length} rows`);
      return framed;
    }
    if (key === undefined && looksLikeFrame(only.value))
      types?.remark(
        "it looks like a frame of pandas' to_json, and is appended as one record; --key COLUMN appends its rows",
      );
    const member = wrappedMemberOf(only.value);
    if (member === null || (key !== undefined && memberPath(only.value, key) !== null)) return [only];
    const filter = /^[a-z_]\w*$/i.test(member) ? `.${member}` : '.MEMBER';
    throw new UsageError(
      `it is one object that wraps the array ${JSON.stringify(member)}; jq ${filter} FILE | tideline import - appends its elements, and --format values the object as one record`,
    );
  }

  private withoutWrapper(rows: Row[]): Row[] {
    if (rows.length === 0) return rows;
    const { isFirstRow, wrapper } = this;
    this.isFirstRow = false;
    this.wrapper = isFirstRow && rows.length === 1 && this.mayWrap ? rows[0] : null;
    if (this.wrapper !== null) return [];
    return wrapper === null ? rows : [wrapper, ...rows];
  }

  private get mayWrap(): boolean {
    return this.isTable === null && this.rows instanceof JsonValues && !this.rows.isArray;
  }

  private begin(beginning: string): Row[] {
    this.beginning = '';
    const { hasHeader, types } = this.options;
    // A single column of numbers is JSON too, unless the user speaks of a header.
    const isJson = hasHeader === undefined ? startsAsJson(beginning) : /^\s*[[{]/.test(beginning);
    const isTable = this.isTable ?? !isJson;
    if (!isTable) {
      types?.expectColumns([]);
      this.rows = new JsonValues();
    } else {
      const delimiter = TITLED_JSON.test(beginning) ? null : delimiterOf(beginning);
      if (delimiter === null && this.isTable === null && hasHeader === undefined) {
        const line = JSON.stringify(firstLine(beginning).slice(0, SHOWN_CHARS));
        throw new UsageError(`line 1 is neither JSON nor the header of a CSV table: ${line}`);
      }
      this.rows = new TableRows(delimiter ?? ',', { hasHeader, types, takesTotal: this.isTable === true });
    }
    return this.rows.push(beginning);
  }
}

const firstLine = (text: string): string => /\S[^\r\n]*/.exec(text)?.[0] ?? '';

/** Matches comments above an object or an array. */
const COMMENTED_JSON = /^\s*(?:\/\*|(?:(?:\/\/|#).*[\r\n]\s*)+[[{])/;

/** Matches a title or a Markdown fence above an object or an array, whose commas are no delimiters. */
const TITLED_JSON = /^\s*(?!sep=)[^\s,;|][^,;|\t\r\n]*[\r\n]\s*(?:\{|\[\s*\{)/;

/** Tells whether the text begins with an object, an array, or a line that is a JSON value. */
const startsAsJson = (text: string): boolean => {
  const line = firstLine(text);
  if (line === '' || line.startsWith('{') || line.startsWith('[') || COMMENTED_JSON.test(text)) return true;
  try {
    JSON.parse(line);
    return true;
  } catch {
    return false;
  }
};
