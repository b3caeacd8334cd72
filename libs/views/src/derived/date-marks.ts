/*
 * JSON has no dates, and a text that looks like a date may be meant as a text. So where a derived view stores a row, or an aggregate keeps
 * a value, a space precedes the text of each `Date`:
 *
 *     {"due": "2026-03-01T09:30:00.000Z","title":"2026-03-01T09:30:00.000Z"}
 *
 * `JSON.stringify` writes no space outside a text, and every parser skips it. So a reader that knows nothing of the mark gets the same
 * value as without it. Other programs' JSON may have such spaces anywhere, so only JSON from `encodeWithDates` may be read by this rule.
 */
import { isDate } from 'node:util/types';
import { encodeRow } from './rows.js';

const MARK = ' ';
const DATE_TEXT = /^(?:\d{4}|[+-]\d{6})-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/;
/** Finds each value of a JSON text that has the form of a date, with its mark. A quote within a text follows a backslash, and a name has a colon behind it. */
const DATE_VALUES = new RegExp(`(?<=^|[:,[])(${MARK}?)("${DATE_TEXT.source.slice(1, -1)}")(?!:)`, 'g');
const DATE_END = Buffer.from('Z"');
const MARKED_START = `${MARK}"`;

const isDateText = (value: unknown): value is string => typeof value === 'string' && DATE_TEXT.test(value);

/** Returns a row's JSON, with a mark on each `Date`. @throws as `encodeRow` */
export const encodeWithDates = (row: unknown): Buffer => {
  const json = encodeRow(row, undefined, 'dates');
  if (!json.includes(DATE_END)) return json;
  const areDates: boolean[] = [];
  const text = JSON.stringify(row, function (this: Record<string, unknown>, name, value: unknown) {
    if (isDateText(value)) areDates.push(isDate(this[name]));
    return value;
  });
  let next = 0;
  return Buffer.from(text.replace(DATE_VALUES, (value) => (areDates[next++] ? MARK + value : value)));
};

/** Takes the value that `JSON.parse` has made of the text, and puts a `Date` wherever the text has a mark. */
export const withMarkedDates = (parsed: unknown, text: string): unknown => {
  if (!text.includes(MARKED_START)) return parsed;
  const areDates = Array.from(text.matchAll(DATE_VALUES), ([, mark]) => mark === MARK);
  let next = 0;
  const revived = (value: unknown): unknown => {
    if (typeof value !== 'object' || value === null)
      return isDateText(value) && areDates[next++] ? new Date(value) : value;
    const members = value as Record<string, unknown>;
    for (const name of Object.keys(members)) members[name] = revived(members[name]);
    return value;
  };
  return revived(parsed);
};

export const parseWithDates = (text: string): unknown => withMarkedDates(JSON.parse(text), text);

/** Returns the JSON as `JSON.stringify` writes it. */
export const withoutDateMarks = (json: Buffer): Buffer =>
  json.includes(MARKED_START) ? Buffer.from(json.toString().replace(DATE_VALUES, '$2')) : json;
