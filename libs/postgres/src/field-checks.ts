/** Tries values of each column's type against the column's field. A table may never have such a value, so the findings are warnings. */
import type { DeclaredField } from '#kernel';
import { AMOUNT_PLACES_MAX, NUMBER_DIGITS_MAX, OID, type BaseType, type ToJson } from './column-json.js';
import { comparisonCaveatOf, type ComparedColumn } from './comparison-caveats.js';
import type { PostgresConnection } from './connection.js';
import type { Column } from './table-catalog.js';
import type { TableShape } from './table-shapes.js';

/** Returns null if the topic's schema cannot be tried with a single field. */
export type FieldLookup = (topic: string, field: string) => DeclaredField | null;

export interface ColumnType extends ComparedColumn {
  /** The type as it is declared in SQL. */
  readonly declared: string;
  /** The type without its domains and arrays, such as `numeric(18,2)`. */
  readonly scalar: string;
  /** Whether a domain forbids null. */
  readonly isNotNull: boolean;
}

interface TriedField {
  readonly name: string;
  readonly toJson: ToJson;
  readonly column: Pick<Column, 'name' | 'base' | 'labels' | 'isNullable'>;
}

const COLUMN_TYPES = `
  with recursive layers as (
    select attnum, format_type(atttypid, atttypmod) declared, atttypid oid, atttypmod typmod, false not_null, false in_array, 0 depth,
      exists (select from pg_collation where oid = attcollation and not collisdeterministic) is_loose
    from pg_attribute where attrelid = $1 and attnum > 0 and not attisdropped
    union all
    select attnum, declared, greatest(typbasetype, case when typtype <> 'd' then typelem end), greatest(typmod, typtypmod),
      not_null or typnotnull and not in_array, in_array or typtype <> 'd', depth + 1, is_loose
    from layers join pg_type using (oid) where typtype = 'd' or typoutput = 'array_out'::regproc)
  select distinct on (attnum) attnum,
    json_build_object('declared', declared, 'scalar', format_type(oid, typmod), 'isNotNull', not_null,
      'type', typname, 'hasLooseCollation', is_loose) described
  from layers join pg_type using (oid) order by attnum, depth desc`;

/** These types store the oid of a table, a role or another object, and print its present name. */
const NAMING_TYPE =
  /^(aclitem|reg(class|collation|config|database|dictionary|namespace|oper|operator|proc|procedure|role|type))$/;
const TIME_TYPE = /^(date$|time(stamp)?[ (])/;
const FATE_OF_REFUSED = "Views leave such a row out, or halt at it with onError: 'halt'";
const JSON_TYPES = new Set(['string', 'boolean', 'integer', 'number', 'object']);
const UNSAFE_INTEGER = '9007199254740993';
const UNSAFE_AMOUNT = '99999999999999.99';
const UNSAFE_FRACTION = '0.1234567890123456789';
const INTEGERS = ['1', '0', '100', '10000'];

export const scalarOf = (type: BaseType): BaseType => (type.element === null ? type : scalarOf(type.element));

/** Returns texts that PostgreSQL prints for a type. They lie far apart, so that a field with bounds takes one of them. */
const samplesOf = (scalar: string): string[] => {
  const days = ['2025-03-01', '1990-03-01', new Date().toISOString().slice(0, 10), '2100-03-01'];
  const zone = scalar.endsWith('with time zone') ? '+00' : '';
  if (scalar === 'date') return days;
  if (/^timestamp[ (]/.test(scalar)) return days.map((day) => `${day} 00:00:00${zone}`);
  if (/^time[ (]/.test(scalar)) return [`12:00:00${zone}`, `12:00:00.123${zone}`, `12:00:00.123456${zone}`];
  if (/^(real$|double precision$|numeric\(\d+,[1-9])/.test(scalar)) return INTEGERS.map((whole) => `${whole}.5`);
  if (/^interval\b/.test(scalar)) return ['P1DT2H'];
  if (scalar === 'boolean') return ['t', 'f'];
  if (scalar === 'bytea') return [String.raw`\x00ff`];
  if (scalar === 'money') return ['$12.50'];
  return scalar === 'uuid' ? ['3f2b8c1e-5d4a-4b6f-9a7c-0e1d2c3b4a59'] : INTEGERS;
};

/** Whether a field is declared with another type than a sample has. A field that only narrows the type, as `z.email()` does, is not. */
const isOfOtherType = ({ types }: DeclaredField, sample: unknown): boolean => {
  const scalars = types.filter((type) => JSON_TYPES.has(type));
  if (types.includes('array') !== Array.isArray(sample)) return types.includes('array') || scalars.length > 0;
  const [scalar] = [sample].flat(Infinity);
  const fits = scalars.includes(typeof scalar) || (Number.isInteger(scalar) && scalars.includes('integer'));
  return scalars.length > 0 && !fits;
};

const schemaFor = (sample: unknown): string =>
  Array.isArray(sample) ? `z.array(${schemaFor(sample[0])})` : `z.${typeof sample}()`;

const textIn = ({ element }: BaseType, text: string): string =>
  element === null ? text : `{"${textIn(element, text).replaceAll(/["\\]/g, '\\$&')}"}`;

/** Returns what the field gets for PostgreSQL's text of a value, or for an array of that one value. */
const arrivingValueOf = ({ column, toJson }: TriedField, text: string): unknown =>
  JSON.parse(toJson(textIn(column.base, text)));

const nullWarningOf = (name: string, field: DeclaredField): string | null => {
  const read = field.read(null);
  const remedy = 'Declare the field as nullable, as with .nullable(), or make the column NOT NULL';
  if (read === null) return `can be null, which the field ${name} refuses. ${FATE_OF_REFUSED}. ${remedy}`;
  const { value = null } = read;
  // A field that names null replaces it on purpose, unless a union has let a coercion see the null first.
  const isMeant = field.types.some((type) => type.startsWith('null')) && !(value instanceof Date && +value === 0);
  if (value === null || isMeant) return null;
  const shown = JSON.stringify(value, (_, each: unknown) => (typeof each === 'bigint' ? Number(each) : each));
  return `can be null, which the field ${name} turns into ${shown}. ${remedy}`;
};

const valueWarningOf = (tried: TriedField, { declared, scalar }: ColumnType, field: DeclaredField): string | null => {
  const { name, column } = tried;
  const { oid } = scalarOf(column.base);
  // A JSON column can have any value.
  if (oid === OID.json || oid === OID.jsonb) return null;
  const valueOf = (text: string): unknown => arrivingValueOf(tried, text);
  const read = (text: string): ReturnType<DeclaredField['read']> => {
    const value = valueOf(text);
    // The type of an array does not say how many dimensions it has.
    return field.read(value) ?? (Array.isArray(value) ? (field.read([value]) ?? field.read([[value]])) : null);
  };
  const samples = column.labels === '' ? samplesOf(scalar) : (JSON.parse(column.labels) as string[]);
  if (samples.length === 0) return null;
  const [first, refused] = [valueOf(samples[0]), samples.filter((text) => read(text) === null)];
  const refusal = `which the field ${name} refuses. ${FATE_OF_REFUSED}`;
  // Dates and times have a fixed format, so a field that refuses all their samples expects another format.
  if (refused.length === samples.length && (TIME_TYPE.test(scalar) || isOfOtherType(field, first)))
    return `has the type ${declared} and arrives in the form ${JSON.stringify(first)}, ${refusal}. Declare a field that takes this form, such as ${schemaFor(first)}`;
  if (column.labels !== '' && refused.length > 0)
    return `can be ${refused.map((label) => JSON.stringify(label)).join(' or ')}, ${refusal}. Add the missing labels to the field`;

  const givesNumber = (value: unknown): boolean => typeof [value].flat(Infinity)[0] === 'number';
  const [, precision = Infinity, scale] = /\((\d+),(-?\d+)\)/.exec(scalar) ?? [];
  const isWide = oid === OID.int8 || (oid === OID.numeric && Number(precision) > NUMBER_DIGITS_MAX);
  const isWhole = oid === OID.int8 || Number(scale) <= 0 || field.types.includes('integer');
  // An id or a count hardly reaches 2^53, and its row is then reported. So whole numbers matter only if the field would round them.
  const rounds = isWhole
    ? () => givesNumber(read(UNSAFE_INTEGER)?.value)
    : () => givesNumber(first) || samples.some((text) => givesNumber(read(text)?.value));
  // A field that takes NaN and refuses a long amount was written for such a column, as those that `tideline declare` prints are.
  const guardsDigits = (): boolean =>
    read('NaN') !== null && read(Number(scale) > AMOUNT_PLACES_MAX ? UNSAFE_FRACTION : UNSAFE_AMOUNT) === null;
  if (!isWide || !rounds() || guardsDigits()) return null;
  const otherRemedy = isWhole
    ? 'as z.int(), which refuses a value that is too large'
    : `give the column a precision of at most ${NUMBER_DIGITS_MAX}`;
  return `has the type ${declared}, but the field ${name} is a number, which can lose digits after the first ${NUMBER_DIGITS_MAX}. Declare the field as a string, or ${otherRemedy}`;
};

const comparisonWarningOf = (tried: TriedField, type: ColumnType, field: DeclaredField | null): string | null => {
  const caveat = comparisonCaveatOf(type);
  if (caveat === null) return null;
  const output = field?.read(arrivingValueOf(tried, caveat.sample))?.value;
  const isChanged = output !== undefined && [output].flat(Infinity)[0] !== caveat.sample;
  return isChanged ? null : caveat.text;
};

export const warningsOfField = (tried: TriedField, type: ColumnType, field: DeclaredField | null): string[] =>
  [
    field !== null && tried.column.isNullable && !type.isNotNull && nullWarningOf(tried.name, field),
    (field && valueWarningOf(tried, type, field)) ?? comparisonWarningOf(tried, type, field),
    NAMING_TYPE.test(type.scalar) &&
      `has the type ${type.declared}, whose text changes when the object that it names is renamed. No row changes then, so the topic keeps the old name. Store the name in a column of the type text`,
  ].flatMap((warning) => (warning ? `column ${tried.column.name} ${warning}` : []));

/** Returns the type of each column of a table, by the column's number. */
export const declaredTypesOf = async (
  connection: PostgresConnection,
  table: number,
): Promise<Map<number, ColumnType>> => {
  const rows = await connection.rows(COLUMN_TYPES, [table]);
  return new Map(
    rows.map(({ attnum, described }) => {
      const type = JSON.parse(described!) as Omit<ColumnType, 'sizes'>;
      const sizes = /\(([-\d,]+)\)$/.exec(type.scalar)?.[1].split(',').map(Number) ?? [];
      return [Number(attnum), { ...type, sizes }];
    }),
  );
};

export const fieldWarningsOf = async (
  connection: PostgresConnection,
  { topic, table, fields }: TableShape,
  fieldOf: FieldLookup,
): Promise<string[]> => {
  if (table === null) return [];
  const types = await declaredTypesOf(connection, table.oid);
  return fields.flatMap((tried) => {
    const type = types.get(tried.column.number);
    return type === undefined ? [] : warningsOfField(tried, type, fieldOf(topic.name, tried.name));
  });
};
