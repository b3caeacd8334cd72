import { isDate } from 'node:util/types';
import { TidelineError, type TimeZone } from '#kernel';
import type { BaseType } from './column-json.js';
import { readingTextOf } from './local-times.js';

/* The reverse of column-json.ts. `json_to_recordset` reads most JSON values as they are, also arrays, and numbers that are given as text. */

const [BYTEA, DATE, TIMESTAMP, TIMESTAMPTZ] = [17, 1082, 1114, 1184];
const BASE64 = /^[\w+/-]*={0,2}$/;
const WITH_OFFSET = /^(.+T[\d:]+)(\.\d+)?([+-]\d\d:\d\d)$/;

export type ToColumn = (value: unknown) => unknown;

const refusal = (message: string): TidelineError => new TidelineError('invalid-value', message);

const toBytes: ToColumn = (value) => {
  if (typeof value !== 'string' || !BASE64.test(value)) throw refusal('a column of bytea takes Base64');
  return `\\x${Buffer.from(value, 'base64').toString('hex')}`;
};

/** A number counts milliseconds since 1970, like the bounds of a window. */
const toTime: ToColumn = (value) => (typeof value === 'number' ? (new Date(value).toJSON() ?? value) : value);

/** A column without a zone would ignore the offset of a text. */
const toUtc: ToColumn = (value) => {
  const [, time, fraction = '', offset] = (typeof value === 'string' && WITH_OFFSET.exec(value)) || [];
  const utc = time === undefined ? null : new Date(`${time}${offset}`).toJSON();
  return utc?.replace('.000Z', fraction) ?? toTime(value);
};

/** A text without `Z` or an offset is a reading of the zone's clocks already. A schema's default or an upgrade may give a Date. */
const toReadingIn =
  (zone: TimeZone): ToColumn =>
  (value) => {
    const moment = toTime(isDate(value) ? value.getTime() : value);
    return (typeof moment === 'string' && readingTextOf(zone, moment)) || moment;
  };

const BY_TYPE: Readonly<Record<number, ToColumn>> = {
  [BYTEA]: toBytes,
  [DATE]: toTime,
  [TIMESTAMP]: toUtc,
  [TIMESTAMPTZ]: toTime,
};

/** Returns the function that prepares a field's value for its column. That function throws `invalid-value`. */
export const toColumnOf = ({ oid, element }: BaseType, zone: TimeZone | null): ToColumn => {
  if (oid === TIMESTAMP && zone !== null) return toReadingIn(zone);
  if (element === null) return (value) => (value === null ? null : (BY_TYPE[oid]?.(value) ?? value));
  const toElement = toColumnOf(element, zone);
  const toArray: ToColumn = (value) => (Array.isArray(value) ? value.map(toArray) : toElement(value));
  return toArray;
};

/** A schema's default or an upgrade may give a bigint. @throws TidelineError `invalid-value` */
export const jsonOfRows = (rows: readonly object[]): string => {
  try {
    return JSON.stringify(rows);
  } catch {
    try {
      return JSON.stringify(rows, (_name, value: unknown) => (typeof value === 'bigint' ? String(value) : value));
    } catch (error) {
      throw refusal(`the value cannot be written as JSON: ${(error as Error).message}`);
    }
  }
};
