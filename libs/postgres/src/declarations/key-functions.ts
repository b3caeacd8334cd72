/** Writes the function that makes the key of a parent's row from the fields of a foreign key. key-forms.ts has the forms that it must meet. */
import type { DescribedColumn } from './described-tables.js';
import { hasFreeScale, kindOf } from './field-schemas.js';
import type { Preamble } from './preamble.js';
import { accessOf, propertyOf } from './source-text.js';

/** One column of a foreign key with its field, and the column of the parent's key that it refers to. */
export interface KeyPart {
  readonly field: string;
  readonly own: DescribedColumn;
  readonly other: DescribedColumn;
}

const OWN_FORM = /^(bool|bytea|float[48]|numeric|timestamp(tz)?|citext)$/;
/** The functions convert between the types of each of these families. */
const FAMILIES = [/^(int[248]|oid|numeric|float[48])$/, /^(text|varchar|bpchar|citext|name)$/, /^(date|timestamp)$/];
const TYPES = { boolean: 'boolean', integer: 'number', float: 'number', json: 'unknown', text: 'string' };

/** Whether a key with this column needs `keys: 'fields'`. */
export const needsFieldKeys = ({ type, isArray }: DescribedColumn): boolean => !isArray && OWN_FORM.test(type);

/** The key has PostgreSQL's text of an array or of JSON, which the parsed field no longer tells. */
export const isJoinable = (column: DescribedColumn): boolean => !column.isArray && kindOf(column) !== 'json';

/** Whether the function finds every row that PostgreSQL takes as equal. That depends on the session's zone if only one side has a zone. */
export const isCertain = ({ own, other }: KeyPart): boolean =>
  !other.isComposed &&
  !other.hasLooseCollation &&
  other.type !== 'interval' &&
  !(other.type === 'bpchar' && other.sizes.length === 0) &&
  (own.type === other.type || FAMILIES.some((family) => family.test(own.type) && family.test(other.type)));

/** The function takes a date for its midnight in UTC, which a `timestamp` with a `timeZone` is not. */
export const dependsOnZone = ({ own, other }: KeyPart): boolean =>
  [own.type, other.type].sort().join() === 'date,timestamp';

const numericOf = (value: string, { own, other }: KeyPart, preamble: Preamble): string => {
  const isText = kindOf(own) === 'text';
  if (kindOf(other) === 'float') return `String(${isText ? `Number(${value})` : value})`;
  if (hasFreeScale(other)) return isText ? `${preamble.use('pgTrimmed')}(${value})` : `String(${value})`;
  if (isText && own.sizes[1] === other.sizes[1]) return value;
  const digits = isText ? value : `${value}.toFixed(${Math.max(own.sizes[1] ?? 0, 0)})`;
  return `${preamble.use('pgScaled')}(${digits}, ${other.sizes[1]})`;
};

/** Returns an expression for one part of the key. A join takes no boolean and no NaN, so those become texts. */
const partOf = (part: KeyPart, preamble: Preamble): string => {
  const { field, own, other } = part;
  const value = accessOf('row', field);
  const number = kindOf(own) === 'text' ? `Number(${value})` : value;
  const isSame = own.type === other.type;
  switch (other.type) {
    case 'bool':
      return `String(${value})`;
    case 'numeric':
      return numericOf(value, part, preamble);
    case 'float4':
      return `String(${isSame ? value : `${preamble.use('pgReal')}(${number})`})`;
    case 'float8':
      return `String(${own.type === 'float4' ? `Math.fround(${value})` : number})`;
    case 'citext':
      return `${preamble.use('pgLower')}(${value})`;
    case 'bpchar':
      return other.sizes.length === 0 || (isSame && own.sizes[0] === other.sizes[0])
        ? value
        : `${preamble.use('pgPadded')}(${value}, ${other.sizes[0]})`;
    case 'date':
      return isSame ? value : String.raw`${value}.replace(/[T ]00:00:00\S*/, '')`;
    case 'timestamp':
    case 'timestamptz':
      return own.type === 'date'
        ? `${preamble.use('pgMidnight')}(${value}, '${other.type === 'timestamp' ? '' : '+00'}')`
        : value;
    default:
      return own.type === 'bpchar' ? `${value}.replace(/ +$/, '')` : value;
  }
};

/** Returns the head and the body of an arrow function. `parts` are in the order of the parent's key. */
export const keyFunctionOf = (parts: readonly KeyPart[], preamble: Preamble): readonly [head: string, body: string] => {
  const fields = [...new Map(parts.map(({ field, own }) => [field, own]))];
  const types = fields.map(
    ([field, own]) => `${propertyOf(field)}: ${TYPES[kindOf(own)]}${own.isNullable ? ' | null' : ''}`,
  );
  const head = `(row: { ${types.join('; ')} }) =>`;
  const values = parts.map((part) => partOf(part, preamble));
  if (parts.length === 1 && values[0] === accessOf('row', parts[0].field)) return [head, values[0]];
  // An object lists names of digits first, which would change the order of the parts.
  const hasOwnNames = fields.length === parts.length && !fields.some(([field]) => /^\d+$/.test(field));
  const members = values.map((value, i) => `${hasOwnNames ? propertyOf(parts[i].field) : `part${i + 1}`}: ${value}`);
  const key = parts.length === 1 ? values[0] : `groupKey({ ${members.join(', ')} })`;
  // A foreign key with a null refers to no row, whereas `groupKey` would take the null for the text 'null'.
  const nulls = fields.filter(([, own]) => own.isNullable).map(([field]) => `${accessOf('row', field)} === null`);
  return [head, nulls.length === 0 ? key : `${nulls.join(' || ')} ? null : ${key}`];
};

/** Returns the expression that makes a part of a key from an ordinary field of its type, or null if that field has the key's form. */
const conversionOf = (key: DescribedColumn, preamble: Preamble): string | null => {
  const { type, sizes } = key;
  if (type === 'date') return 'pgDayOf(date)';
  if (type === 'timestamp' || type === 'timestamptz') return 'pgTimeOf(date)';
  if (type === 'bpchar' && sizes.length > 0) return `${preamble.use('pgPadded')}(text, ${sizes[0]})`;
  if (type !== 'numeric' || kindOf(key) === 'float') return null;
  if (sizes.length > 0) return `${preamble.use('pgScaled')}(String(number), ${sizes[1]})`;
  return key.isReferenced ? null : 'its text with the zeros that it was written with';
};

/** A column that no foreign key ties to this key gets no function. Returns the comment that tells how to join by it, or null. */
export const keyAdviceOf = (key: DescribedColumn, preamble: Preamble): string | null => {
  const conversion = key.isArray || key.labels.length > 0 ? null : conversionOf(key, preamble);
  return (
    conversion && `To join or compare ${propertyOf(key.name)} with a column that is no foreign key, give ${conversion}.`
  );
};
