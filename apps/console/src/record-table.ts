import type { LogRecord } from '#api';
import { textOf } from './exact-json';

/**
 * Records as the CSV that `tideline export --log` writes and `tideline import` reads: see apps/cli/src/import/record-table.ts.
 * A leading apostrophe keeps a spreadsheet from taking a cell for a formula.
 */
const HEAD = '\ufeffpartition,offset,timestamp,key,keyBase64,type,value,valueBase64,headers,ttlMs,opBase64\r\n';
const FORMULA = /^\s*[=+\-@\uff1d\uff0b\uff0d\uff20]|^[\t\r\n']|^$/;

const quoted = (text: string): string => (/[",;\t\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text);
const textCell = (text: string | null | undefined): string =>
  text === null || text === undefined ? '' : quoted(FORMULA.test(text) ? `'${text}` : text);

/** Returns the value's stored text. A string is parsed JSON if its content type is JSON, or else it has its bytes in `valueBase64`. */
const valueText = ({ value, headers = {} }: LogRecord): string | null => {
  if (value === undefined || value === null) return null;
  const type = Object.entries(headers).find(([name]) => name.toLowerCase() === 'content-type')?.[1];
  const isJson = /^application\/json|\+json/i.test(String(type));
  return typeof value === 'string' && !isJson ? value : textOf(value);
};

const rowOf = (record: LogRecord): string => {
  const { partition, offset, timestamp, key, keyBase64, type, valueBase64, headers, ttlMs, opBase64 } = record;
  const cells = [
    partition,
    offset,
    new Date(timestamp).toISOString(),
    textCell(key),
    textCell(keyBase64),
    textCell(type),
    textCell(valueText(record)),
    textCell(valueBase64),
    headers ? quoted(JSON.stringify(headers)) : '',
    ttlMs ?? '',
    opBase64 ?? '',
  ];
  return `${cells.join(',')}\r\n`;
};

export const recordTable = (records: readonly LogRecord[]): string => HEAD + records.map(rowOf).join('');
