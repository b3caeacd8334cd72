import { isUtf8 } from 'node:buffer';
import { exactText, type FlawedRow } from '#kernel';
import type { ToJson } from './column-json.js';
import { quotedName, quotedTable } from './connection.js';
import { keyFormsOf, type KeyForm } from './key-forms.js';
import type { TableShape } from './table-shapes.js';

/** No record is this large. PostgreSQL's values can be larger than any text of JavaScript. */
export const VALUE_BYTES_MAX = 64 * 1024 * 1024;

/** Returns a value's text. That of an unreadable value begins with a zero, which no text of PostgreSQL has. */
export const textOfBytes = (bytes: Buffer, start: number, end: number): string => {
  if (end - start > VALUE_BYTES_MAX) return '\0';
  const text = bytes.toString('utf8', start, end);
  return !text.includes('\ufffd') || isUtf8(bytes.subarray(start, end))
    ? text
    : `\0${bytes.toString('latin1', start, end)}`;
};

export const isUnreadable = (text: string | null | undefined): boolean => text?.[0] === '\0';

export const whyUnreadable = (text: string): string =>
  text === '\0' ? `more than ${VALUE_BYTES_MAX} bytes` : 'bytes that are not UTF-8';

/** The texts of a row's columns. Undefined stands for a large value that an update has not changed. */
export type Tuple = readonly (string | null | undefined)[];

export interface RowField {
  readonly name: string;
  readonly toJson: ToJson;
}

/** Returns the columns of a topic's fields, followed by those of its key. One column can be among both. */
export const usedColumnsOf = ({ fields, keys }: TableShape): TableShape['keys'] => [
  ...fields.map(({ column }) => column),
  ...keys,
];

/** Makes the keys and values of a table's entries from tuples. */
export class TableRows {
  /** The text before each field's value. */
  private readonly labels: readonly string[];
  private readonly keyForms: readonly KeyForm[];
  /** Where a tuple has the columns of the fields, those of the key, and both. */
  readonly places: Readonly<Record<'fields' | 'keys' | 'used', readonly number[]>>;

  /** `columns` has the names of a tuple's columns. */
  constructor(
    private readonly shape: TableShape,
    private readonly columns: readonly string[],
  ) {
    const { fields } = shape;
    const used = usedColumnsOf(shape).map(({ name }) => columns.indexOf(name));
    this.places = { fields: used.slice(0, fields.length), keys: used.slice(fields.length), used };
    this.labels = fields.map(({ name }, i) => `${i === 0 ? '' : ','}${JSON.stringify(name)}:`);
    this.keyForms = keyFormsOf(shape);
  }

  /** Returns null if the tuple lacks a part of the key. */
  keyOf(tuple: Tuple): string | null {
    const { keys } = this.places;
    let key = '';
    for (let i = 0; i < keys.length; i++) {
      const text = tuple[keys[i]];
      if (text === null || text === undefined) return null;
      const part = isUnreadable(text) ? text : this.keyForms[i](text);
      if (keys.length === 1) return part;
      key += (i === 0 ? '' : '/') + part.replaceAll('%', '%25').replaceAll('/', '%2F');
    }
    return key;
  }

  /** Returns why the tuple gives no entry, or null. */
  flawOf(tuple: Tuple): FlawedRow | null {
    for (const place of this.places.used)
      if (isUnreadable(tuple[place]))
        return { flaw: `has ${whyUnreadable(tuple[place]!)} in the column ${this.columns[place]}` };
    return null;
  }

  /** The tuple must have every field, or `former` those that it lacks. */
  valueOf(tuple: Tuple, former?: Readonly<Record<string, unknown>>): string {
    const { labels, places } = this;
    const { fields } = this.shape;
    let json = '{';
    for (let i = 0; i < fields.length; i++) {
      const text = tuple[places.fields[i]];
      const field = fields[i];
      json +=
        labels[i] +
        (text === null ? 'null' : text === undefined ? exactText(former![field.name] ?? null) : field.toJson(text));
    }
    return `${json}}`;
  }
}

/** Returns the query for the columns that a topic uses, and what makes entries of its rows. */
export const selectionOf = (shape: TableShape): { readonly sql: string; readonly rows: TableRows } => {
  const columns = [...new Set(usedColumnsOf(shape).map(({ name }) => name))];
  // The aliases keep the columns of a result in this order, whatever their names are.
  const list = columns.map((name, i) => `${quotedName(name)} c${i}`).join(', ');
  return { sql: `select ${list} from ${quotedTable(shape.topic.origin)}`, rows: new TableRows(shape, columns) };
};
