import { JSON_DEPTH_MAX } from '#kernel';
import { sortableNumber, sortedBytesOf } from '#maps';
import { settled } from '../boundary/json-changes.js';
import { shown } from '../boundary/shown-value.js';
import { decimalOf } from './decimal-sum.js';
import { isValidDate } from './rows.js';
import type { OrderField } from './steps.js';

/*
 * The place of a row in the order of `top` or `collect`, as a text that sorts as the rows do. It has a part for each field of the order:
 *
 *     a boolean             "0", and "0" or "1"
 *     a number or a date    "1", and its sortable number
 *     a text                "2", the hex digits of its sorted bytes, and "."
 *     an array or object    "3", a part for each of its values, and "."
 *     null                  "4" within an array or object. As a field it is "z", which is last in both directions
 *     a numeric field       "6" for zero. Otherwise "7", the place of its first digit in four hex digits, its digits without the zeros
 *                           at both ends, and "."; or for a negative one "5", and the mirror image of that rest
 *
 * No part is the beginning of another, so a descending field is the same part with each character mirrored. These texts are stored in
 * partial aggregates and in the states of streams, so their form must not change.
 */
const PART_END = '.';
const NULL_FIELD = 'z';
/** Mirroring turns "." into "h", "0" into "f", and "f" into "0". */
const MIRROR = 0x96;

const mirrored = (part: string): string =>
  Buffer.from(part, 'latin1')
    .map((byte) => MIRROR - byte)
    .toString();

/** @throws TypeError or RangeError */
const partOf = (value: unknown, depth = JSON_DEPTH_MAX): string => {
  if (typeof value === 'string') return `2${Buffer.from(sortedBytesOf(value), 'latin1').toString('hex')}${PART_END}`;
  if (typeof value === 'boolean') return `0${Number(value)}`;
  if (Number.isFinite(value) || isValidDate(value)) return `1${sortableNumber(Number(value))}`;
  if (value === null || value === undefined) return '4';
  if (typeof value !== 'object' || value instanceof Date)
    throw new TypeError(`an order is by texts, finite numbers, booleans and valid dates, not by ${shown(value)}`);
  if (depth === 0) throw new RangeError(`the value is nested deeper than ${JSON_DEPTH_MAX}`);
  const parts = Object.values(value).map((each) => partOf(each, depth - 1));
  return `3${parts.join('')}${PART_END}`;
};

/** @throws TypeError */
const numericPartOf = (value: unknown): string => {
  const { sign, digits, exponent } = decimalOf(value, 'a numeric order');
  const significant = digits.replace(/^0+/, '');
  if (significant === '') return '6';
  const size = (0x8000 + significant.length + exponent).toString(16) + significant.replace(/0+$/, '') + PART_END;
  return sign === '-' ? `5${mirrored(size)}` : `7${size}`;
};

/** Returns the place of a value in the ascending order of values. @throws TypeError or RangeError */
export const placeOfValue = (value: unknown): string =>
  value === null || value === undefined ? NULL_FIELD : partOf(value);

/** Calls the user's functions of an order, and returns the row's place. @throws their errors, TypeError or RangeError */
export const placeOfRow = (order: readonly OrderField[], row: unknown, context: unknown): string => {
  let place = '';
  for (const { by, isDescending, isNumeric } of order) {
    const value = settled(by(row, context), 'an order');
    const part =
      isNumeric === true && value !== null && value !== undefined ? numericPartOf(value) : placeOfValue(value);
    place += isDescending && part !== NULL_FIELD ? mirrored(part) : part;
  }
  return place;
};
