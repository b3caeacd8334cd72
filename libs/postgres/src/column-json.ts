import { parse as parseArray } from 'postgres-array';
import type { TimeZone } from '#kernel';
import { momentTextOf } from './local-times.js';

/** A column's type without its domains. */
export interface BaseType {
  readonly oid: number;
  /** The type of the elements of an array; null for any other type. */
  readonly element: BaseType | null;
}

/** Makes JSON of PostgreSQL's text of a value, under the settings of connection.ts. */
export type ToJson = (text: string) => string;

/** The built-in types that are not stored as their text. Their oids are the same in every version. */
export const OID = {
  bool: 16,
  bytea: 17,
  int8: 20,
  int2: 21,
  int4: 23,
  oid: 26,
  json: 114,
  float4: 700,
  float8: 701,
  timestamp: 1114,
  timestamptz: 1184,
  numeric: 1700,
  jsonb: 3802,
} as const;

const TIMESTAMP = /^(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d)(?:\.(\d+))?(?:\+00)?$/;
const MICROSECOND_DIGITS = 6;
/** A JavaScript number keeps every decimal number with at most this many digits. */
export const NUMBER_DIGITS_MAX = 15;
/** Prices and rates have up to six decimal places, whereas PostgreSQL gives a quotient below 10^12 at least eight. */
export const AMOUNT_PLACES_MAX = 6;
const AMOUNT = new RegExp(String.raw`^(-?\d+\.\d{0,${AMOUNT_PLACES_MAX - 1}}[1-9])0*$`);

const asIs: ToJson = (text) => text;
const asText: ToJson = (text) => JSON.stringify(text);
const asFinite: ToJson = (text) => (Number.isFinite(Number(text)) ? text : `"${text}"`);

/**
 * An integer or an amount that a number would change stays text, so its field refuses it and the row is reported. A longer fraction, such
 * as 0.33333333333333333333, is taken for an approximation, and its reader gets the nearest number.
 */
const asSafe: ToJson = (text) => {
  const number = Number(text);
  const amount = text.length > NUMBER_DIGITS_MAX ? AMOUNT.exec(text)?.[1] : undefined;
  const isKept = Math.abs(number) <= Number.MAX_SAFE_INTEGER && (amount === undefined || amount === String(number));
  return isKept ? text : `"${text}"`;
};

/** All six digits are given, so that the order of the texts is that of the times. Infinity and years beyond 1 to 9999 stay as they are. */
const asTimeIn =
  (zone: TimeZone | null): ToJson =>
  (text) => {
    const [, date, time, digits = ''] = TIMESTAMP.exec(text) ?? [];
    if (date === undefined) return asText(text);
    const fraction = digits.padEnd(MICROSECOND_DIGITS, '0');
    return zone === null ? `"${date}T${time}.${fraction}Z"` : `"${momentTextOf(zone, `${date}T${time}`, fraction)}"`;
  };

const BY_OID = new Map<number, ToJson>([
  [OID.bool, (text) => String(text === 't')],
  [OID.bytea, (text) => `"${Buffer.from(text.slice('\\x'.length), 'hex').toString('base64')}"`],
  [OID.int2, asIs],
  [OID.int4, asIs],
  [OID.oid, asIs],
  [OID.json, asIs],
  [OID.jsonb, asIs],
  [OID.float4, asFinite],
  [OID.float8, asFinite],
  [OID.timestamptz, asTimeIn(null)],
]);

/** `isNumber` says that the field is declared as a number, which decides about `bigint` and `numeric`. `zone` is that of a `timestamp`. */
export const toJsonOf = ({ oid, element }: BaseType, isNumber: boolean, zone: TimeZone | null = null): ToJson => {
  if (oid === OID.timestamp) return asTimeIn(zone);
  if (element === null)
    return BY_OID.get(oid) ?? (isNumber && (oid === OID.int8 || oid === OID.numeric) ? asSafe : asText);
  const ofElement = toJsonOf(element, isNumber, zone);
  const ofAny = (value: unknown): string =>
    Array.isArray(value) ? `[${value.map(ofAny).join(',')}]` : value === null ? 'null' : ofElement(value as string);
  return (text) => ofAny(parseArray(text));
};
