/*
 * The *form* of a field's value. A byte is one character (latin1). Forms sort as their values do, and none is the beginning of another.
 *
 *     null, or no such field   01           a number   04, then `sortableBitsOf`
 *     false                    02           a text     05, then `prefixOf`
 *     true                     03           other      06: an object, or a list as a whole. No condition has this form
 *                                           empty      07: stands in place of the elements of an empty list
 */
import { prefixOf, sortableBitsOf } from '#maps';

/** A value that a query can compare. A `Date` stands for its ISO text. */
export type FieldValue = string | number | boolean | null;

/** The fields of each index, in their order. */
export type FieldLists = readonly (readonly string[])[];

/** Returns a stored JSON text as its readers get it, or undefined if it is no JSON. It throws nothing. */
export interface RowReader {
  (key: Buffer, text: string): unknown;
  /** Set once the reader has given up the topic's schema, so that no query can be answered. */
  failure?: string;
  /** Set once the schema had to be stopped for a row, which the reader then gives as it is stored. */
  hasStopped?: boolean;
  /** Present if queries must fail rather than misjudge a row. Returns why these fields of a row that it has read cannot be compared, or null. */
  problemIn?: (row: unknown, fields: readonly string[]) => string | null;
}

const [NULL, FALSE, TRUE, NUMBER, TEXT, OTHER, EMPTY] = '\x01\x02\x03\x04\x05\x06\x07';
export const NULL_FORM = NULL;
export const EMPTY_FORM = EMPTY;
const NUMBER_FORM_BYTES = 9;
const NO_ELEMENTS = [EMPTY];
const ASCII = /^[^\x80-\xff]*$/;

export const INDEXES_MAX = 16;
export const INDEX_FIELDS_MAX = 8;
const FIELD_CHARS_MAX = 128;

export const readJsonRow: RowReader = (_key, text) => {
  try {
    return JSON.parse(text) as unknown;
  } catch {
    return undefined;
  }
};

/** Returns a row's field, or undefined. Dots lead into nested objects, unless the row has a member of the whole name. */
export const fieldIn = (row: unknown, field: string): unknown => {
  if (typeof row !== 'object' || row === null || Array.isArray(row)) return undefined;
  const own = (row as Record<string, unknown>)[field];
  const dot = own === undefined ? field.indexOf('.') : -1;
  return dot < 0 ? own : fieldIn((row as Record<string, unknown>)[field.slice(0, dot)], field.slice(dot + 1));
};

/** Returns the form of a value as JSON would store it. */
export const formOf = (given: unknown): string => {
  const value = given instanceof Date ? given.toJSON() : given;
  if (typeof value === 'string') return TEXT + prefixOf(value);
  if (typeof value === 'number')
    return Number.isFinite(value) ? NUMBER + sortableBitsOf(value).toString('latin1') : NULL;
  if (typeof value === 'boolean') return value ? TRUE : FALSE;
  return value === null || value === undefined ? NULL : OTHER;
};

/** Returns the forms by which conditions find a value: those of a list's different elements, and otherwise its own. There is at least one. */
export const formsOf = (value: unknown): readonly string[] => {
  if (!Array.isArray(value)) return [formOf(value)];
  return value.length === 0 ? NO_ELEMENTS : [...new Set(value.map(formOf))];
};

/** Returns the form of a key, which has one character for each byte, as that of a text. */
export const formOfKey = (key: string): string => `${TEXT}${key.replaceAll('\0', '\0\x01')}\0\0`;

/** Returns the bytes of a text's form, or null for the form of another value. */
export const textBytesOf = (form: string): string | null =>
  form[0] === TEXT ? form.slice(1, -2).replaceAll('\0\x01', '\0') : null;

const CAPITAL_I = 0x49;
const DOT_ABOVE = 0x307;

/** Removes the combining dot after each I. With millions of them, `replaceAll` would take twenty times as long. */
const withoutDotsOnI = (text: string): string => {
  if (!text.includes('I\u0307')) return text;
  const kept = Buffer.allocUnsafe(2 * text.length);
  let end = 0;
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    if (unit === DOT_ABOVE && text.charCodeAt(i - 1) === CAPITAL_I) continue;
    kept[end++] = unit & 0xff;
    kept[end++] = unit >> 8;
  }
  return kept.toString('utf16le', 0, end);
};

/**
 * Returns a text that is equal for texts that differ only in case. Lower case alone would not do: a Greek sigma has two lower forms, and
 * "Straße" is "STRASSE" in capitals. The Turkish İ loses its dot, so that "istanbul" finds "İstanbul".
 */
export const foldedText = (text: string): string => withoutDotsOnI(text.toLowerCase().toUpperCase());

export const foldedForm = (form: string): string => {
  const bytes = textBytesOf(form);
  if (bytes === null) return form;
  return ASCII.test(bytes) ? form.toUpperCase() : formOf(foldedText(Buffer.from(bytes, 'latin1').toString()));
};

/** Returns where the form that begins at `start` ends. */
export const formEndIn = (text: string, start: number): number => {
  const kind = text[start];
  if (kind === TEXT) return text.indexOf('\0\0', start) + 2;
  return start + (kind === NUMBER ? NUMBER_FORM_BYTES : 1);
};

/** Returns the least text above all that begin with this one, or null if there is none. */
export const textAbove = (prefix: string): string | null => {
  let last = prefix.length - 1;
  while (last >= 0 && prefix[last] === '\xff') last--;
  return last < 0 ? null : prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1);
};

export const isFieldName = (name: unknown): name is string =>
  typeof name === 'string' && name !== '' && name.length <= FIELD_CHARS_MAX && name !== '$key';

/** Returns what is wrong with the option `by`, or null. */
export const byProblem = (by: unknown): string | null => {
  if (by === undefined) return null;
  if (Array.isArray(by) && by.flat().includes('$key'))
    return 'by cannot name $key, since every index ends with the key anyway';
  if (!Array.isArray(by) || !by.every((fields) => Array.isArray(fields) && fields.every(isFieldName)))
    return "by has a list of fields for each index, as [['author', 'createdAt']]";
  if (by.length > INDEXES_MAX) return `by has at most ${INDEXES_MAX} indexes`;
  const isWrong = (fields: string[]): boolean =>
    fields.length === 0 || fields.length > INDEX_FIELDS_MAX || new Set(fields).size < fields.length;
  return by.some(isWrong) ? `an index of by has 1 to ${INDEX_FIELDS_MAX} different fields` : null;
};
