import type { KeyAndValue } from '#api';
import { ExactNumber, parseExact, textOf } from './exact-json';
import { memberAt, nameOf, pathOf } from './filter';

/** The members of a JSON object by their names in filters. Nested objects are resolved, and lists are not. */
export type Fields = ReadonlyMap<string, unknown>;

export interface FieldColumn {
  readonly name: string;
  readonly path: readonly string[];
  /** The width in characters. */
  readonly chars: number;
  readonly isNumber: boolean;
  readonly hasLists: boolean;
}

/** The most columns that are chosen for the user. */
export const COLUMNS_MAX = 12;
/** Objects at a greater depth stay in one cell. */
export const DEPTH_MAX = 3;
const CELL_CHARS_MAX = 240;
const COLUMN_CHARS_MAX = 48;
/** The number of rows by which a column's width is chosen. */
const MEASURED_ROWS = 200;

const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof ExactNumber);

/** Filters and schemas take a value as JSON whatever its content type, so the table does too. */
const objectIn = ({ value, contentType = '' }: KeyAndValue): object | null => {
  if (typeof value !== 'string' || /json/i.test(contentType) || !/^\s*\{/.test(value))
    return isObject(value) ? value : null;
  try {
    return parseExact(value) as object;
  } catch {
    return null;
  }
};

const flattened = (object: object, prefix = '', depth = 1): [string, unknown][] =>
  Object.entries(object).flatMap(([member, value]): [string, unknown][] =>
    isObject(value) && depth < DEPTH_MAX && Object.keys(value).length > 0
      ? flattened(value, `${prefix}${nameOf(member)}.`, depth + 1)
      : [[prefix + nameOf(member), value]],
  );

const parsed = new WeakMap<KeyAndValue, { readonly object: object | null; readonly fields: Fields }>();

const parsedOf = (row: KeyAndValue) => {
  if (!parsed.has(row)) {
    const object = objectIn(row);
    parsed.set(row, { object, fields: new Map(flattened(object ?? {})) });
  }
  return parsed.get(row)!;
};

/** Returns no fields for a value that is no JSON object. */
export const fieldsOf = (row: KeyAndValue): Fields => parsedOf(row).fields;

/** Returns undefined if the row has no such field. */
export const fieldAt = (row: KeyAndValue, path: readonly string[]): unknown =>
  memberAt(parsedOf(row).object ?? row.value, path);

/** Text is quoted only where it could be taken for another value, or has white space that a cell would hide. */
export const cellText = (value: unknown): string => {
  if (value === undefined) return '–';
  const isPlain = typeof value === 'string' && !/^(|null|true|false|–|-?[\d.]+)$|^[\s"[{]|\s$|\s\s|\p{C}/u.test(value);
  const text = isPlain ? value : textOf(value);
  return text.length > CELL_CHARS_MAX ? `${text.slice(0, CELL_CHARS_MAX)}…` : text;
};

/** Returns the names of all fields: those of the schema, and then the others as the rows have them. */
export const fieldNames = (rows: readonly KeyAndValue[], declared: readonly string[]): ReadonlyMap<string, number> => {
  const counts = new Map(declared.map((name) => [name, Infinity]));
  for (const row of rows) for (const name of fieldsOf(row).keys()) counts.set(name, (counts.get(name) ?? 0) + 1);
  return counts;
};

/** Chooses the fields that most rows have, and keeps their order. */
export const commonFields = (counts: ReadonlyMap<string, number>): string[] => {
  const byCount = [...counts].sort(([, a], [, b]) => (a === b ? 0 : b - a));
  const chosen = new Set(byCount.slice(0, COLUMNS_MAX).map(([name]) => name));
  return [...counts.keys()].filter((name) => chosen.has(name));
};

export const columnOf = (name: string, rows: readonly KeyAndValue[]): FieldColumn => {
  const path = pathOf(name);
  const values = rows.map((row) => fieldAt(row, path)).filter((value) => value !== undefined && value !== null);
  const isNumber =
    values.length > 0 && values.every((value) => typeof value === 'number' || value instanceof ExactNumber);
  // A number that is cut would read as another number, so all of them are measured.
  const measured = isNumber ? values : values.slice(0, MEASURED_ROWS);
  const longest = measured.reduce((most: number, value) => Math.max(most, cellText(value).length), 4);
  return {
    name,
    path,
    isNumber,
    hasLists: values.some(Array.isArray),
    chars: Math.min(COLUMN_CHARS_MAX, Math.max(longest, name.length)),
  };
};

/** Formats the fields of a row that have no column. */
export const otherFieldsText = (row: KeyAndValue, columns: ReadonlySet<string>): string => {
  let text = '';
  for (const [name, value] of fieldsOf(row)) {
    if (text.length > CELL_CHARS_MAX) return `${text}…`;
    if (!columns.has(name)) text += `${text && ', '}${name}: ${cellText(value)}`;
  }
  return text;
};
