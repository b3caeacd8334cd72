/** Chooses the schema of zod that takes all values of a column, in the form that column-json.ts gives them. */
import { NUMBER_DIGITS_MAX } from '../column-json.js';
import type { DescribedColumn } from './described-tables.js';
import type { Preamble } from './preamble.js';
import { literalOf } from './source-text.js';

/** The form of a value, or of an array's elements. A `float` is a number that can be NaN or infinite. */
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

const scalarSchemaOf = (column: DescribedColumn, isKey: boolean, preamble: Preamble): string => {
  if (column.labels.length > 0) return `z.enum([${column.labels.map(literalOf).join(', ')}])`;
  if (isKey && column.isReferenced && hasFreeScale(column)) return preamble.use('pgNumericKey');
  const kind = kindOf(column);
  if (kind === 'float') return preamble.use('pgNumber');
  if (kind === 'text' && /^(int8|numeric)$/.test(column.type)) return preamble.use('pgDecimal');
  return { boolean: 'z.boolean()', integer: 'z.int()', json: 'z.unknown()', text: 'z.string()' }[kind];
};

export const schemaOf = (column: DescribedColumn, isKey: boolean, preamble: Preamble): string => {
  const scalar = scalarSchemaOf(column, isKey, preamble);
  const isJson = kindOf(column) === 'json';
  const schema = column.isArray ? `${isJson ? 'z.array' : preamble.use('pgArray')}(${scalar})` : scalar;
  return column.isNullable && (column.isArray || !isJson) ? `${schema}.nullable()` : schema;
};
