import { USER_HEADER, type TailRecord } from '#client';
import { recordToJson } from '#client/internal';
import { terminalText } from './terminal-text.js';

/** The form in which a command prints: a table for people, JSON for programs. */
export type OutputFormat = 'table' | 'json';

export const isOutputFormat = (text: string): text is OutputFormat => text === 'table' || text === 'json';

const cell = (value: unknown): string =>
  value === null || value === undefined
    ? '–'
    : terminalText(typeof value === 'object' ? JSON.stringify(value) : String(value as string | number | boolean));

/** Prints one JSON document over several lines. */
const printJson = (value: unknown): void => console.log(terminalText(JSON.stringify(value, null, 2), '\n'));

/** `say` prints one line of a table. */
export const printRows = (
  format: OutputFormat,
  rows: readonly Readonly<Record<string, unknown>>[],
  say: (line: string) => void = console.log,
): void => {
  if (format === 'json') {
    printJson(rows);
    return;
  }
  if (rows.length === 0) {
    say('(none)');
    return;
  }
  // The table has a column for every member that any row has.
  const names = [...new Set(rows.flatMap((row) => Object.keys(row)))];
  const texts = rows.map((row) => names.map((name) => cell(row[name])));
  const widths = names.map((name, i) => Math.max(name.length, ...texts.map((text) => text[i].length)));
  const line = (fields: readonly string[]): string =>
    fields
      .map((field, i) => field.padEnd(widths[i]))
      .join('  ')
      .trimEnd();
  say(line(names));
  for (const text of texts) say(line(text));
};

export const printObject = (format: OutputFormat, value: Readonly<Record<string, unknown>>): void => {
  if (format === 'json') {
    printJson(value);
    return;
  }
  const width = Math.max(...Object.keys(value).map((name) => name.length));
  for (const [name, field] of Object.entries(value)) console.log(`${name.padEnd(width)}  ${cell(field)}`);
};

/** Prints a value as it was stored. On a terminal, control characters are escaped. */
export const printValue = (value: Buffer): void => {
  process.stdout.write(process.stdout.isTTY ? `${terminalText(value.toString(), '\n\t')}\n` : value);
};

/** Formats a record as one line of JSON for `tideline import`: the members that REST shows, its time as ISO 8601, and its user. */
export const recordLine = (record: TailRecord, { isDeclared = false } = {}): string => {
  const { partition, timestamp, headers } = record;
  const user = headers.find(({ name }) => name === USER_HEADER)?.value.toString();
  const time = `"timestamp":${JSON.stringify(new Date(timestamp).toISOString())}`;
  const line = recordToJson(record, partition, isDeclared ? isDeclaredJson : isJson).replace(/"timestamp":\d+/, time);
  return terminalText(user === undefined ? line : `${line.slice(0, -1)},"user":${JSON.stringify(user)}}`);
};

export const isJson = (text: string): boolean => {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
};

const isDeclaredJson = Object.assign((text: string) => isJson(text), { isDeclared: true });

/** Writes a size for people: one decimal, in the largest unit that gives at least 1. */
export const sizeText = (bytes: number): string => {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
  const power = bytes < 1 ? 0 : Math.min(units.length - 1, Math.floor(Math.log2(bytes) / 10));
  const number = bytes / 1024 ** power;
  return `${power === 0 || number >= 100 ? Math.round(number) : number.toFixed(1)} ${units[power]}`;
};

export const countText = (count: number, what: string): string => `${count || 'no'} ${what}${count === 1 ? '' : 's'}`;

export const timeText = (ms: number): string => new Date(ms).toISOString();
