/** The common types of columns, each with the values that are most likely to be computed wrongly. */

/** SQL compares any two values of one family. */
export type Family =
  | 'decimal'
  | 'double'
  | 'real'
  | 'boolean'
  | 'text'
  | 'citext'
  | 'uuid'
  | 'moment'
  | 'time'
  | 'interval'
  | 'enum'
  | 'json'
  | 'array'
  | 'row';

export interface ValueType {
  readonly sql: string;
  readonly family: Family;
  /** The texts from which rows and literals are made. */
  readonly values: readonly string[];
  /** PostgreSQL accepts these values, but no number or `Date` holds them. */
  readonly oddValues?: readonly string[];
  /** The most digits that a decimal has before its point, and behind it. */
  readonly digits?: readonly [whole: number, scale: number];
  /** Whether the last digits depend on the order or the precision of the arithmetic, as those of a mean do. */
  readonly isApproximate?: boolean;
  readonly element?: Typed;
  readonly members?: readonly Field[];
}

export interface Typed {
  readonly type: ValueType;
  /** Whether the value comes unchanged from a key or a foreign key, which `declare` leaves as a text. */
  readonly isKey?: boolean;
}

export interface Field extends Typed {
  readonly name: string;
  readonly isNullable: boolean;
}

export const LABELS = ['low', 'medium', 'high', 'null'];
/** A migration adds this label after `declare` has run. */
export const LATER_LABEL = 'urgent';

export const TYPES_SQL = `
  CREATE EXTENSION citext;
  CREATE TYPE level AS ENUM ('${LABELS.join("', '")}');
  CREATE DOMAIN price AS numeric(19,4);
  CREATE DOMAIN quantity AS bigint CHECK (VALUE >= 0);
  CREATE DOMAIN code AS char(4);
  CREATE DOMAIN instant AS timestamptz`;

export const decimal = (sql: string, values: readonly string[], oddValues: readonly string[] = []): ValueType => {
  const longest = (part: number): number =>
    Math.max(...values.map((value) => value.replace('-', '').split('.')[part]?.length ?? 0));
  return { sql, family: 'decimal', values, oddValues, digits: [longest(0), longest(1)] };
};

export const arrayOf = (element: Typed, values: readonly string[] = []): ValueType => ({
  sql: `${element.type.sql}[]`,
  family: 'array',
  values,
  element,
});

export const rowOf = (members: readonly Field[]): ValueType => ({ sql: 'record', family: 'row', values: [], members });

const WHOLES = ['0', '1', '2', '3', '9', '10', '100', '-1', '-10'];
const CENTS = ['0', '0.1', '0.2', '0.30', '1.15', '7.5', '9', '9.99', '10', '100', '-0.05', '-19.99'];
const HALF_CENTS = ['0', '0.005', '1.005', '2.675', '7.5', '7.50', '8.345', '9', '10', '100', '-1.005', '-0.5', '-2.5'];
const FLOATS = ['0', '0.1', '0.2', '0.5', '2.5', '9', '10', '100', '-1.5', '1e-7'];
const TEXTS = ['', 'null', 'all', 'a', 'a/b', 'a%2Fb', '%', 'en', 'en ', 'Zoe', 'é', '9', '10', "it's"];
const CODES = ['', 'en', 'en ', ' en', 'en\t', 'a/b', 'null', 'é', '9', '10'];
/** No day is near the present, so a comparison with `now()` does not depend on when it is made. */
const DAYS = ['1969-12-31', '1970-01-01', '2020-02-29', '2020-03-01', '2020-03-02', '2200-01-01', '9000-12-31'];
const MOMENTS = [
  ...DAYS.map((day) => `${day}T00:00:00Z`),
  '1969-12-31T23:59:59.5Z',
  '2020-02-29T23:59:59.999999Z',
  '2020-03-01T00:00:00.001Z',
  '2020-03-01T09:30:00Z',
];
const ENDLESS = ['infinity', '-infinity'];
const UUIDS = ['0', '9', 'a', 'F', '1'].map((digit) => `${digit.repeat(8)}-0000-4000-8000-${digit.repeat(12)}`);

export const INTEGER = decimal('integer', WHOLES);
export const BIGINT = decimal('bigint', [...WHOLES, '4294967296'], ['9007199254740993', '-9223372036854775808']);
export const DOUBLE: ValueType = { sql: 'double precision', family: 'double', values: FLOATS, oddValues: ['Infinity'] };
export const BOOLEAN: ValueType = { sql: 'boolean', family: 'boolean', values: ['true', 'false'] };
export const TEXT: ValueType = { sql: 'text', family: 'text', values: TEXTS };
export const TIMESTAMPTZ: ValueType = { sql: 'timestamptz', family: 'moment', values: MOMENTS, oddValues: ENDLESS };
const SMALLINT = decimal('smallint', WHOLES);
const NUMERIC = decimal('numeric', HALF_CENTS, ['12345678901234567.89', '100000000000000000001']);
const AMOUNT = decimal('numeric(12,2)', CENTS);
const WIDE_AMOUNT = decimal('numeric(19,4)', [...HALF_CENTS, '0.0001', '1234567.8949'], ['999999999999999.9999']);
const VARCHAR: ValueType = { ...TEXT, sql: 'varchar(20)' };
const CHAR: ValueType = { sql: 'char(6)', family: 'text', values: CODES };
const CITEXT: ValueType = {
  sql: 'citext',
  family: 'citext',
  values: ['ann@a.org', 'Ann@A.org', 'bob', 'Zoe', 'a/b', ''],
};
const UUID: ValueType = { sql: 'uuid', family: 'uuid', values: UUIDS };
const DATE: ValueType = { sql: 'date', family: 'moment', values: DAYS, oddValues: ENDLESS };
const TIMESTAMP: ValueType = { ...TIMESTAMPTZ, sql: 'timestamp' };
const LEVEL: ValueType = { sql: 'level', family: 'enum', values: LABELS };

export const COLUMN_TYPES: readonly ValueType[] = [
  SMALLINT,
  INTEGER,
  BIGINT,
  NUMERIC,
  AMOUNT,
  WIDE_AMOUNT,
  decimal('money', [...CENTS, '1234.5'], ['92233720368547758.07']),
  { sql: 'real', family: 'real', values: FLOATS },
  DOUBLE,
  BOOLEAN,
  TEXT,
  VARCHAR,
  CHAR,
  CITEXT,
  UUID,
  DATE,
  { sql: 'time', family: 'time', values: ['00:00:00', '09:00:00', '09:00:00.5', '10:00:00', '24:00:00'] },
  TIMESTAMP,
  TIMESTAMPTZ,
  { sql: 'interval', family: 'interval', values: ['PT0S', 'P1D', 'PT24H', 'P9D', 'P10D', 'PT-1H-30M'] },
  LEVEL,
  { ...WIDE_AMOUNT, sql: 'price' },
  decimal('quantity', ['0', '1', '9', '10', '100']),
  { ...CHAR, sql: 'code' },
  { ...TIMESTAMPTZ, sql: 'instant' },
  {
    sql: 'jsonb',
    family: 'json',
    values: ['{}', '{"n": 9}', '{"n": 10, "at": "2020-03-01T00:00:00.000Z"}', '[1.5]', 'null'],
  },
  arrayOf({ type: BIGINT }, ['{}', '{9}', '{9,10,100}', '{1,NULL}']),
  arrayOf({ type: NUMERIC }, ['{}', '{7.50}', '{1.005,10,NULL}']),
  arrayOf({ type: TEXT }, ['{}', '{""}', '{a,"null",NULL}', '{a/b,%}']),
  arrayOf({ type: CHAR }, ['{}', '{en}', '{9,"",NULL}']),
  arrayOf({ type: LEVEL }, ['{}', '{low,high}', '{"null",NULL}']),
  arrayOf({ type: TIMESTAMPTZ }, ['{}', '{2020-03-01T00:00:00Z}', '{1970-01-01T00:00:00Z,NULL}']),
];

/** Each list has the type of a key's column, and then the further types that a foreign key to it may have. */
export const KEY_TYPES: readonly (readonly ValueType[])[] = [
  [INTEGER, BIGINT, SMALLINT],
  [BIGINT],
  [decimal('bigint', ['9', '10', '100', '9007199254740992', '9007199254740993'])],
  [AMOUNT, WIDE_AMOUNT],
  [WIDE_AMOUNT],
  [NUMERIC],
  [TEXT, VARCHAR],
  [CHAR],
  [CITEXT],
  [UUID],
  [DATE],
  [TIMESTAMPTZ],
  [LEVEL],
];

export const isPadded = ({ sql }: ValueType): boolean => /^(char\(\d+\)|code)$/.test(sql);

export const quoted = (text: string): string => `'${text.replaceAll("'", "''")}'`;
