import { UsageError } from '../exit-code.js';
import { CsvRows, type CsvRow } from './csv-rows.js';
import { FileTypes } from './file-types.js';
import { objectText } from './json-texts.js';
import type { Row } from './json-values.js';
import { dataCellOf, isTotal } from './odd-rows.js';
import { isRecordTable, recordOfCells } from './record-table.js';

/** The first line of a file for Excel may name the delimiter. */
const NAMED_DELIMITER = /^sep=(.)(?:\r\n?|\n)/;
const DELIMITERS = [',', ';', '\t'];
/** This delimiter counts only if no other fits, since it is common within cells. */
const BAR = '|';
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
  const [first = 0, ...others] = even.length === 0 ? widthsOf(beginning, BAR) : [];
  if (first > 1 && (others.every((width) => width === first) || candidates.every(({ widths }) => widths[0] === 1)))
    return BAR;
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

export interface TableOptions {
  /** Whether the first row names the columns; if not, they are called 1, 2 and so on. By default it must not look like data. */
  readonly hasHeader?: boolean | undefined;
  /** Whether a last row that looks like a total is read as any other. By default it is refused. */
  readonly takesTotal?: boolean;
  readonly types?: FileTypes | undefined;
}

/**
 * Reads a table into objects. Cells stay strings unless `types` says otherwise. An exported table of records gives those records.
 */
export class TableRows {
  private readonly csv: CsvRows;
  private readonly types: FileTypes;
  private header: Header | null = null;
  private last: CsvRow | null = null;
  private isFirstPiece = true;
  private linesBefore = 0;

  constructor(
    private readonly delimiter: string,
    private readonly options: TableOptions = {},
  ) {
    this.csv = new CsvRows(delimiter);
    this.types = options.types ?? new FileTypes();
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
    const rows = this.rowsOf(this.csv.end());
    const { last } = this;
    if (last !== null && !this.options.takesTotal && isTotal(last.cells))
      throw new UsageError(`line ${last.line} looks like a total; remove it, or import it too with --format csv`);
    return rows;
  }

  private rowsOf(given: readonly CsvRow[]): Row[] {
    // Spreadsheets save empty rows, too.
    const filled = given
      .filter(({ cells }) => cells.some((cell) => cell.trim() !== ''))
      .map((row) => ({ ...row, line: row.line + this.linesBefore }));
    if (filled.length === 0) return [];
    const { hasHeader } = this.options;
    if (this.header === null && hasHeader === undefined) assertHeader(filled.slice(0, ROWS_COMPARED));
    const header = (this.header ??=
      hasHeader === false ? numberedHeader(filled[0]) : headerOf(filled.shift()!, this.types));
    this.types.expectColumns(header.isOfRecords ? [] : header.names);
    this.last = filled.at(-1) ?? this.last;
    // Tables that were joined end to end repeat their header.
    return filled
      .filter((row) => hasHeader === false || !repeats(header, row))
      .map((row) => rowOf(header, row, this.types, this.delimiter));
  }
}

const assertHeader = ([first, ...below]: readonly CsvRow[]): void => {
  const cell = dataCellOf(
    first.cells,
    below.map(({ cells }) => cells),
  );
  if (cell === null) return;
  const help = 'say --no-header if it is a record, or --header if it names the columns';
  throw new UsageError(`line ${first.line} looks like data (${JSON.stringify(cell)}); ${help}`);
};

const repeats = ({ cells: names }: Header, { cells }: CsvRow): boolean =>
  names.length > 1 && names.every((name, i) => name === cells[i]?.replace(/^\ufeff/, '').trim());

interface Header extends CsvRow {
  /** The member that each column becomes; empty for a column that must have no content. */
  readonly names: readonly string[];
  readonly isOfRecords: boolean;
  /** True if the table is written as `a, b, c`, where the space belongs to the delimiter. */
  readonly isSpaced: boolean;
}

const isSpacedRow = (cells: readonly string[]): boolean =>
  cells.length > 1 && cells.slice(1).every((cell) => cell.startsWith(' '));

const numberedHeader = ({ line, cells, quoted }: CsvRow): Header => {
  const names = cells.map((_, i) => String(i + 1));
  return { line, cells: names, names, quoted, isOfRecords: false, isSpaced: isSpacedRow(cells) };
};

/**
 * Columns without a name in front, such as the index of pandas and R, are called by their number. Elsewhere they are the sign of a title.
 * A repeated name gets `.1`, `.2` and so on, as those programs read it.
 */
const headerOf = ({ line, cells: given, quoted }: CsvRow, types: FileTypes): Header => {
  const cells = given.map((name) => name.trim());
  const firstNamed = cells.findIndex((name) => name !== '');
  const taken = new Set(cells);
  const names = cells.map((cell, i) => {
    if (cell === '' ? i > firstNamed : cells.indexOf(cell) === i) return cell;
    const base = cell || String(i + 1);
    let name = base;
    for (let n = 1; taken.has(name); n++) name = `${base}.${n}`;
    taken.add(name);
    types.remark(
      `column ${i + 1} has ${cell === '' ? 'no name' : "an earlier column's name"}, and is called ${JSON.stringify(name)}`,
    );
    return name;
  });
  return { line, cells, names, quoted, isOfRecords: isRecordTable(cells), isSpaced: isSpacedRow(given) };
};

const rowOf = (header: Header, { line, cells: given, quoted }: CsvRow, types: FileTypes, delimiter: string): Row => {
  const cells = header.isSpaced ? given.map((cell) => cell.replace(/^ /, '')) : given;
  const { names } = header;
  const quotesTexts = header.quoted.length === names.length;
  const nameless = cells.findIndex((cell, i) => cell !== '' && (names[i] ?? '') === '');
  if (nameless >= 0 || cells.length < names.length) {
    const problem =
      nameless < 0
        ? `there are ${cells.length} cells, and ${names.length} in the header`
        : `cell ${nameless + 1} has no name in the header`;
    const ofR = quotesTexts && cells.length === names.length + 1 ? "; R's write.table needs col.names = NA" : '';
    const help = `if that is a title, remove what stands above the header${ofR}`;
    throw new UsageError(`line ${line}: ${problem} (line ${header.line}); ${help}`);
  }
  if (header.isOfRecords) {
    const value = recordOfCells(cells, line);
    return { line, json: JSON.stringify(value), value };
  }
  const members = names.flatMap((name, i) => {
    const text = cells[i];
    if (header.cells[i] === '' && text === '') return [];
    const isBareNa = text === 'NA' && quotesTexts && !quoted.includes(i);
    return types.cellOf(name, { text, line, isBareNa }, delimiter);
  });
  // The JSON is written by hand, because an object would put columns called 2025 and 2026 in front.
  const json = objectText(members.map((cell) => [cell.name, cell.json]));
  return { line, json, value: JSON.parse(json) as unknown, cells: members };
};
