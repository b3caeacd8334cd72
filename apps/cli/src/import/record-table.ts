import { isUtf8 } from 'node:buffer';
import type { TailRecord } from '#client';
import { UsageError } from '../exit-code.js';

/**
 * Records as a table for spreadsheets, CSV with a byte-order mark, which makes Excel read UTF-8:
 *
 *     partition,offset,timestamp,key,keyBase64,type,value,valueBase64,headers,ttlMs,opBase64
 *
 * The columns are the members of records in REST. An empty cell means that the member is absent. A leading apostrophe escapes text that
 * looks like a formula, is empty or begins with an apostrophe; `recordOfCells` removes it. The console writes the same table
 * (apps/console/src/record-table.ts).
 */
export const RECORD_COLUMNS = [
  'partition',
  'offset',
  'timestamp',
  'key',
  'keyBase64',
  'type',
  'value',
  'valueBase64',
  'headers',
  'ttlMs',
  'opBase64',
] as const;

export const RECORD_TABLE_HEAD = `\ufeff${RECORD_COLUMNS.join(',')}\r\n`;

/** Matches text that Excel and LibreOffice may take for a formula, also behind spaces and with the wide signs of East Asian keyboards. */
const FORMULA = /^\s*[=+\-@\uff1d\uff0b\uff0d\uff20]|^[\t\r\n']|^$/;

/** Escapes user text so that a spreadsheet treats the cell as text. */
const textCell = (text: string): string => quoted(FORMULA.test(text) ? `'${text}` : text);

const quoted = (text: string): string => (/[",;\t\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text);

const bytesCells = (bytes: Buffer | null): readonly [text: string, base64: string] => {
  if (bytes === null) return ['', ''];
  return isUtf8(bytes) ? [textCell(bytes.toString()), ''] : ['', textCell(bytes.toString('base64'))];
};

const headersCell = ({ headers }: TailRecord): string => {
  if (headers.length === 0) return '';
  const byName = new Map<string, (string | { readonly base64: string })[]>();
  for (const { name, value } of headers) {
    const bytes = Buffer.from(value);
    const shown = isUtf8(bytes) ? bytes.toString() : { base64: bytes.toString('base64') };
    byName.set(name, [...(byName.get(name) ?? []), shown]);
  }
  const members = [...byName].map(([name, values]) => [name, values.length === 1 ? values[0] : values] as const);
  return quoted(JSON.stringify(Object.fromEntries(members)));
};

/** A row of the table, its line end included. */
export const recordRow = (record: TailRecord): string => {
  const { partition, offset, timestamp, type, ttlMs, op } = record;
  const cells = [
    partition,
    offset,
    new Date(timestamp).toISOString(),
    ...bytesCells(record.key),
    type === undefined ? '' : textCell(type),
    ...bytesCells(record.value),
    headersCell(record),
    ttlMs ?? '',
    op?.toString('base64') ?? '',
  ];
  return `${cells.join(',')}\r\n`;
};

/** Tells whether a header is that of a table of records. */
export const isRecordTable = (names: readonly string[]): boolean =>
  names.length === RECORD_COLUMNS.length && RECORD_COLUMNS.every((name, i) => names[i] === name);

/** A row of the table as a record in REST. @throws UsageError */
export const recordOfCells = (cells: readonly string[], line: number): Readonly<Record<string, unknown>> => {
  const record: Record<string, unknown> = {};
  for (const [i, name] of RECORD_COLUMNS.entries()) {
    const cell = cells[i];
    if (cell === '') continue;
    const text = cell.startsWith("'") ? cell.slice(1) : cell;
    if (name === 'partition' || name === 'offset' || name === 'ttlMs') record[name] = Number(text);
    else if (name === 'headers') record[name] = headersOf(text, line);
    // The value is passed as bytes, so that its content type cannot change it.
    else if (name === 'value') record['valueBase64'] = Buffer.from(text).toString('base64');
    else record[name] = text;
  }
  return record['valueBase64'] === undefined ? { ...record, value: null } : record;
};

const headersOf = (text: string, line: number): unknown => {
  try {
    return JSON.parse(text) as unknown;
  } catch {
    throw new UsageError(`line ${line}: the headers are not JSON`);
  }
};
