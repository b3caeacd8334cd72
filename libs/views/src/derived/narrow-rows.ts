/* A *narrow row* has only those fields of a table's row that the later steps of its view read (needed-fields.ts). */
import { ownCopy } from '../boundary/copies.js';

/** The names of some fields. Null stands for the whole row. */
export type Fields = readonly string[] | null;

/** The fields that a user's function can read of one of its arguments. */
export interface Reads {
  readonly fields: Fields;
  /** Set if an arrow function destructures the parameter. It then never has the row itself, and every call reads the same fields. */
  readonly isFixed?: boolean;
}

export type FieldReader = (call: (...given: never[]) => unknown, position: number) => Reads;

/** Values that are nested more deeply count as different. That also ends the comparison of values that contain themselves. */
const COMPARED_DEPTH_MAX = 16;

/** The global `Date` is later replaced by a proxy (record-clock.ts), through which its prototype is slow to reach. */
const DATE_PROTOTYPE = Date.prototype;

export const unionOf = (...all: readonly Fields[]): Fields =>
  all.includes(null) ? null : [...new Set((all as string[][]).flat())];

/** Only such a row is narrowed. An instance of a class may have methods and private fields. */
export const isPlain = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;

export const isPlainDate = (value: unknown): value is Date =>
  typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === DATE_PROTOTYPE;

/** Whether a narrow row would act as this one does. It would run a getter too early, and would show a field that is not enumerable to copies. */
export const canNarrow = (row: unknown, fields: readonly string[]): boolean =>
  isPlain(row) &&
  fields.every((name) => {
    const field = Object.getOwnPropertyDescriptor(row, name);
    return field === undefined || (field.get === undefined && field.enumerable === true);
  });

/** Returns a row with only these fields. Its values are those of the given row. */
export const narrowed = (row: unknown, fields: Fields): unknown => {
  if (fields === null || !isPlain(row)) return row;
  const narrow: Record<string, unknown> = {};
  for (let i = 0; i < fields.length; i++) narrow[fields[i]] = row[fields[i]];
  return narrow;
};

/** Returns a row with only these fields, which has nothing in common with the given one. */
export const narrowCopyOf = (row: unknown, fields: Fields): unknown => {
  if (fields === null || !isPlain(row)) return ownCopy(row);
  const narrow: Record<string, unknown> = {};
  for (let i = 0; i < fields.length; i++) {
    const value = row[fields[i]];
    narrow[fields[i]] = typeof value === 'object' ? ownCopy(value) : value;
  }
  return narrow;
};

const areSameValues = (one: unknown, other: unknown, depth: number): boolean => {
  if (typeof one !== 'object' || one === null) return Object.is(one, other);
  if (isPlainDate(one)) return isPlainDate(other) && Object.is(one.getTime(), other.getTime());
  const areAlike = isPlain(one)
    ? isPlain(other)
    : Array.isArray(one) && Array.isArray(other) && one.constructor === Array && other.constructor === Array;
  if (!areAlike || depth === 0) return false;
  const names = Reflect.ownKeys(one);
  const otherNames = Reflect.ownKeys(other as object);
  return (
    names.length === otherNames.length &&
    names.every(
      (name, i) =>
        name === otherNames[i] && areSameValues(Reflect.get(one, name), Reflect.get(other as object, name), depth - 1),
    )
  );
};

/**
 * Whether a function that reads only these fields cannot tell two rows apart. The order of an object's members counts, since JSON shows
 * it. Instances of classes count as different, since they may have private fields.
 */
export const areSameIn = (fields: Fields, one: unknown, other: unknown): boolean => {
  try {
    if (fields === null || !isPlain(one) || !isPlain(other)) return areSameValues(one, other, COMPARED_DEPTH_MAX);
    for (let i = 0; i < fields.length; i++)
      if (!areSameValues(one[fields[i]], other[fields[i]], COMPARED_DEPTH_MAX)) return false;
    return true;
  } catch {
    // A getter has thrown. If a later function calls it too, that lists the row.
    return false;
  }
};
