/*
 * JSON has no dates, and a text that looks like a date may be meant as a text. So where a derived view stores a row, or an aggregate keeps
 * a value, a space precedes the text of each `Date`:
 *
 *     {"due": "2026-03-01T09:30:00.000Z","title":"2026-03-01T09:30:00.000Z"}
 *
 * `JSON.stringify` writes no space outside a text, and every parser skips it. So a reader that knows nothing of the mark gets the same
 * value as without it. Other programs' JSON may have such spaces anywhere, so only JSON from `encodeWithDates` may be read by this rule.
 */
import { isDate, isStringObject } from 'node:util/types';
import { hasToJson } from '../topics/value-members.js';
import { encodeRow } from './rows.js';

const MARK = ' ';
const DATE = String.raw`(?:\d{4}|[+-]\d{6})-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z`;
const DATE_TEXT = new RegExp(`^${DATE}$`);
/** Finds each value of a JSON text that has the form of a date. A quote within a text follows a backslash, and a name has a colon behind it. */
const DATE_VALUES = new RegExp(String.raw`(?<!\\)"${DATE}"(?!:)`, 'g');
const MARKED_VALUES = new RegExp(`${MARK}("${DATE}")`, 'g');
/** Most rows without a date lack this byte, and a search for one byte is fast. */
const LETTER_Z = 0x5a;

const isDateText = (value: unknown): value is string =>
  typeof value === 'string' && value.endsWith('Z') && DATE_TEXT.test(value);

/** Notes for each value that `DATE_VALUES` will find, in the same order, whether it is a `Date`. */
const noteDates = (given: unknown, areDates: boolean[]): void => {
  if (typeof given !== 'object' || given === null) {
    if (isDateText(given)) areDates.push(false);
  } else if (isDate(given) && given.toJSON === Date.prototype.toJSON) {
    if (!Number.isNaN(given.getTime())) areDates.push(true);
  } else {
    const value = hasToJson(given) ? given.toJSON() : isStringObject(given) ? given.valueOf() : given;
    if (isDateText(value)) areDates.push(isDate(given));
    else if (typeof value === 'object' && value !== null)
      for (const member of Array.isArray(value) ? value : Object.values(value)) noteDates(member, areDates);
  }
};

/** Returns a row's JSON, with a mark on each `Date`. @throws as `encodeRow` */
export const encodeWithDates = (row: unknown): Buffer => {
  const json = encodeRow(row, undefined, 'dates');
  if (!json.includes(LETTER_Z)) return json;
  const areDates: boolean[] = [];
  noteDates(row, areDates);
  if (!areDates.includes(true)) return json;
  let next = 0;
  return Buffer.from(json.toString().replace(DATE_VALUES, (value) => (areDates[next++] ? MARK + value : value)));
};

/** Takes the value that `JSON.parse` has made of the text, and puts a `Date` wherever the text has a mark. */
export const withMarkedDates = (parsed: unknown, text: string): unknown => {
  if (!text.includes(`${MARK}"`)) return parsed;
  DATE_VALUES.lastIndex = 0;
  const revived = (value: unknown): unknown => {
    if (isDateText(value)) return text[(DATE_VALUES.exec(text)?.index ?? 0) - 1] === MARK ? new Date(value) : value;
    if (typeof value !== 'object' || value === null) return value;
    const members = value as Record<string, unknown>;
    for (const name of Object.keys(members)) members[name] = revived(members[name]);
    return value;
  };
  return revived(parsed);
};

export const parseWithDates = (text: string): unknown => withMarkedDates(JSON.parse(text), text);

/** Returns the JSON as `JSON.stringify` writes it. */
export const withoutDateMarks = (json: Buffer): Buffer =>
  json.includes(LETTER_Z) ? Buffer.from(json.toString().replace(MARKED_VALUES, '$1')) : json;
