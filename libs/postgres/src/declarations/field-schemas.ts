/**
 * Chooses the schema of zod for a column, whose values arrive in the form that column-json.ts gives them. Its output has the type with which
 * ordinary TypeScript gives SQL's answer, and it refuses a value that this type cannot hold. A column of a key or a foreign key keeps the
 * form of the key instead, so that a join finds its row.
 */
import { AMOUNT_PLACES_MAX, NUMBER_DIGITS_MAX } from '../column-json.js';
import type { DescribedColumn } from './described-tables.js';
import type { DefinedName, Preamble } from './preamble.js';

/** The form in which a value of a key arrives, or an array's elements. A `float` is a number that can be NaN or infinite. */
export type FieldKind = 'boolean' | 'integer' | 'float' | 'json' | 'text';

const KINDS = new Map<string, FieldKind>([
  ['bool', 'boolean'],
  ['int2', 'integer'],
  ['int4', 'integer'],
  ['oid', 'integer'],
  ['float4', 'float'],
  ['float8', 'float'],
  ['json', 'json'],
  ['jsonb', 'json'],
]);

/** A negative scale adds zeros before the point, and a scale beyond the precision adds zeros behind it. */
const fitsNumber = ([precision = Infinity, scale = 0]: readonly number[]): boolean =>
  Math.max(precision, precision - scale, scale) <= NUMBER_DIGITS_MAX;

export const kindOf = ({ type, sizes, labels }: DescribedColumn): FieldKind => {
  if (labels.length > 0) return 'text';
  return type === 'numeric' && fitsNumber(sizes) ? 'float' : (KINDS.get(type) ?? 'text');
};

/** A `numeric` without a scale keeps the zeros that it was written with, so 7.5 can refer to 7.50. */
export const hasFreeScale = ({ type, sizes, isArray }: DescribedColumn): boolean =>
  type === 'numeric' && sizes.length === 0 && !isArray;

const NATURAL_SCHEMAS = new Map<string, DefinedName>([
  ['int8', 'pgBigint'],
  ['numeric', 'pgNumber'],
  ['money', 'pgMoney'],
  ['date', 'pgDate'],
  ['timestamp', 'pgDate'],
  ['timestamptz', 'pgDate'],
  ['bpchar', 'pgChar'],
]);

const KEY_SCHEMAS = new Map<string, DefinedName>([
  ['int8', 'pgDecimal'],
  ['numeric', 'pgDecimal'],
  ['date', 'pgDayText'],
  ['timestamp', 'pgTimeText'],
  ['timestamptz', 'pgTimeText'],
]);

/** Whether the column is in the key, or at either end of a foreign key. */
export const keepsText = (column: DescribedColumn, isKey: boolean): boolean =>
  isKey || column.isReferenced || column.isReferring;

const definedSchemaOf = (column: DescribedColumn, isKey: boolean): DefinedName | undefined => {
  const { type, sizes } = column;
  if (isKey && column.isReferenced && hasFreeScale(column)) return 'pgNumericKey';
  if (keepsText(column, isKey)) return KEY_SCHEMAS.get(type);
  // The intake would take so long a fraction for an approximation, and round it.
  return type === 'numeric' && (sizes[1] ?? 0) > AMOUNT_PLACES_MAX ? 'pgAmount' : NATURAL_SCHEMAS.get(type);
};

const scalarSchemaOf = (column: DescribedColumn, isKey: boolean, preamble: Preamble): string => {
  if (column.labels.length > 0) return `${preamble.use('pgEnum')}(${preamble.labelsOf(column.type, column.labels)})`;
  const kind = kindOf(column);
  if (kind === 'float') return preamble.use('pgNumber');
  if (column.type === 'bpchar' && column.sizes.length > 0 && keepsText(column, isKey))
    return `${preamble.use('pgCharText')}(${column.sizes[0]})`;
  const defined = definedSchemaOf(column, isKey);
  if (defined !== undefined) return preamble.use(defined);
  return { boolean: 'z.boolean()', integer: 'z.int()', json: 'z.unknown()', text: 'z.string()' }[kind];
};

export const schemaOf = (column: DescribedColumn, isKey: boolean, preamble: Preamble): string => {
  const scalar = scalarSchemaOf(column, isKey, preamble);
  const isJson = kindOf(column) === 'json';
  const schema = column.isArray ? `${isJson ? 'z.array' : preamble.use('pgArray')}(${scalar})` : scalar;
  return column.isNullable && (column.isArray || !isJson) ? `${schema}.nullable()` : schema;
};
