import { UsageError } from '../exit-code.js';
import { CsvRows, type CsvRow } from './csv-rows.js';
import type { Row } from './json-values.js';
import { isRecordTable, recordOfCells } from './record-table.js';

/** The first line of a file for Excel may name the delimiter. */
const NAMED_DELIMITER = /^sep=(.)\r?\n/;
const DELIMITERS = [',', ';', '\t'];
/** Rows that are sampled to detect the delimiter. */
const ROWS_COMPARED = 20;

/** Detects the delimiter from the beginning of a table; null if the text is not a table. @throws UsageError if it is ambiguous */
export const delimiterOf = (beginning: string): string | null => {
  const named = NAMED_DELIMITER.exec(beginning);
  if (named) return named[1];
  const tables = DELIMITERS.map((delimiter) => ({ delimiter, widths: widthsOf(beginning, delimiter) }));
  const candidates = tables.filter(({ widths }) => widths.some((width) => width > 1));
  const even = candidates.filter(({ widths }) => widths.every((width) => width === widths[0]));
  if (even.length > 1) {
    const found = even.map(({ delimiter }) => JSON.stringify(delimiter)).join(' and ');
    throw new UsageError(`its cells may be separated by ${found}; a first line sep=${even[0].delimiter} says by which`);
  }
  return (even[0] ?? candidates[0])?.delimiter ?? null;
};

const widthsOf = (beginning: string, delimiter: string): number[] => {
  const csv = new CsvRows(delimiter);
  try {
    const rows = csv.push(beginning);
    const filled = rows.filter(({ cells }) => cells.some((cell) => cell !== ''));
    return filled.slice(0, ROWS_COMPARED).map(({ cells }) => cells.length);
  } catch {
    // A malformed row is reported when the table is read. Here only the header is measured.
    const header = /^.*\n/.exec(beginning)?.[0] ?? beginning;
    return header === beginning ? [] : widthsOf(header, delimiter);
  }
};

/**
 * Reads a table with a header into objects of strings: the meaning of a cell (01234, 1,50 or 1.234) is not guessed. An exported table of
 * records gives those records.
 */
export class TableRows {
  private readonly csv: CsvRows;
  private header: Header | null = null;
  private isFirstPiece = true;
  private linesBefore = 0;

  constructor(delimiter: string) {
    this.csv = new CsvRows(delimiter);
  }

  /** Returns the rows that this piece completes. The first piece has the header. @throws UsageError */
  push(piece: string): Row[] {
    const named = this.isFirstPiece ? NAMED_DELIMITER.exec(piece) : null;
    this.isFirstPiece = false;
    if (named) this.linesBefore = 1;
    return this.rowsOf(this.csv.push(named ? piece.slice(named[0].length) : piece));
  }

  /** Ends the input and returns the last rows. @throws UsageError */
  end(): Row[] {
    return this.rowsOf(this.csv.end());
  }

  private rowsOf(given: readonly CsvRow[]): Row[] {
    const rows: Row[] = [];
    for (const { line, cells } of given) {
      // Spreadsheets save empty rows, too.
      if (cells.every((cell) => cell.trim() === '')) continue;
      const row = { line: line + this.linesBefore, cells };
      if (this.header === null) this.header = headerOf(row);
      else rows.push(rowOf(this.header, row));
    }
    return rows;
  }
}

interface Header extends CsvRow {
  readonly isOfRecords: boolean;
  /** True if the table is written as `a, b, c`, where the space belongs to the delimiter. */
  readonly isSpaced: boolean;
}

const headerOf = ({ line, cells: given }: CsvRow): Header => {
  const cells = given.map((name) => name.trim());
  const isSpaced = given.length > 1 && given.slice(1).every((name) => name.startsWith(' '));
  const names = new Set<string>();
  for (const name of cells) {
    if (name !== '' && names.has(name))
      throw new UsageError(`line ${line}: two columns are called ${JSON.stringify(name)}`);
    names.add(name);
  }
  return { line, cells, isOfRecords: isRecordTable(cells), isSpaced };
};

const rowOf = (header: Header, { line, cells: given }: CsvRow): Row => {
  const cells = header.isSpaced ? given.map((cell) => cell.replace(/^ /, '')) : given;
  const names = header.cells;
  const nameless = cells.findIndex((cell, i) => cell !== '' && (names[i] ?? '') === '');
  if (nameless >= 0 || cells.length < names.length) {
    const problem =
      nameless < 0
        ? `there are ${cells.length} cells, and ${names.length} in the header`
        : `cell ${nameless + 1} has no name in the header`;
    const help = 'if that is a title, remove what stands above the header';
    throw new UsageError(`line ${line}: ${problem} (line ${header.line}); ${help}`);
  }
  if (header.isOfRecords) {
    const value = recordOfCells(cells, line);
    return { line, json: JSON.stringify(value), value };
  }
  const columns = names.flatMap((name, i) => (name === '' ? [] : [[name, cells[i]] as const]));
  // The JSON is written by hand, because an object would put columns called 2025 and 2026 in front.
  const json = `{${columns.map(([name, cell]) => `${JSON.stringify(name)}:${JSON.stringify(cell)}`).join(',')}}`;
  return { line, json, value: Object.fromEntries(columns) };
};
