import type { TimeZone } from '#kernel';
import { OID, toJsonOf } from './column-json.js';
import { zoneOf } from './local-times.js';
import type { Column } from './table-catalog.js';
import type { TableShape } from './table-shapes.js';

/** Makes one part of a key from PostgreSQL's text of a value. Different values never get the same part. */
export type KeyForm = (text: string) => string;

const asIs: KeyForm = (text) => text;

/** JavaScript prints these numbers with an exponent. With 15 digits, no two of them are the same double. */
export const TINY = /^-?0\.0{6,290}\d{1,15}$/;

/** Gives `7.5` for `7.50` and `1e-7` for `0.0000001`, as JavaScript prints those numbers. */
const asNumber: KeyForm = (text) => {
  const trimmed = text.includes('.') ? text.replace(/\.?0*$/, '') : text;
  return TINY.test(trimmed) ? String(Number(trimmed)) : trimmed;
};

/** Only the letters that the database folds are folded, since two rows would otherwise share a key. See `CatalogTable.lowered`. */
export const capitalsOf = (lowered: string): RegExp =>
  lowered === 'ié' ? /\p{Lu}/gu : lowered.startsWith('i') ? /[A-Z]/g : /[A-HJ-Z]/g;

const lowerCaseFormOf = (lowered: string): KeyForm => {
  const capitals = capitalsOf(lowered);
  return (text) => text.replace(capitals, (capital) => capital.toLowerCase());
};

/** Returns the form that a join gives a field of this column: the field's value as a text. */
const fieldFormOf = ({ base }: Column, isNumber: boolean, zone: TimeZone | null): KeyForm => {
  if (base.oid === OID.numeric) return isNumber ? asNumber : asIs;
  const converted: readonly number[] = [OID.bool, OID.bytea, OID.float4, OID.float8, OID.timestamp, OID.timestamptz];
  const toJson = toJsonOf(base, isNumber, zone);
  return converted.includes(base.oid) ? (text) => String(JSON.parse(toJson(text))) : asIs;
};

/** Whether the topic declares this column as a number; undefined if it does not declare the column. */
export const isDeclaredAsNumber = ({ topic, fields }: TableShape, column: Column): boolean | undefined => {
  const field = fields.find((each) => each.column === column);
  return topic.fields.find(({ name }) => name === field?.name)?.isNumber;
};

/** Whether `keys: 'fields'` changes the keys of this column. */
export const hasOwnForm = (shape: TableShape, column: Column): boolean => chosenFormOf(shape, column) !== asIs;

const chosenFormOf = (shape: TableShape, column: Column): KeyForm =>
  column.baseName === 'citext'
    ? lowerCaseFormOf(shape.table!.lowered)
    : fieldFormOf(column, isDeclaredAsNumber(shape, column) ?? true, zoneOf(shape.topic));

/** Returns the form of each part of the topic's keys. */
export const keyFormsOf = (shape: TableShape): KeyForm[] =>
  shape.keys.map((column) => (shape.topic.keys === 'fields' ? chosenFormOf(shape, column) : asIs));
