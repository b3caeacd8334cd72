import { KEY_BYTES_MAX, partitionOf } from '#kernel';
import { settled } from '../boundary/json-changes.js';
import { running } from '../boundary/running-call.js';
import { shown } from '../boundary/shown-value.js';
import { bytesOfKey, textOfKey } from '../projection/key-text.js';
import type { ViewEvent } from '../projection/view-event.js';
import { AGGREGATORS, type Aggregator, type Input } from './aggregates.js';
import { isScalar, isValidDate } from './rows.js';
import type { AggregateCall, AggregateStep, WindowOptions } from './steps.js';
import type { GroupFields } from './table.js';
import { paneOf, shapeOf, startText, type WindowShape } from './windows.js';

/** The fields of a group as they are kept and stored. A date is `DATE_FIELD`, followed by its ISO text. */
export type StoredFields = Readonly<Record<string, string | number | boolean | null>>;

/** This is not valid Unicode, so no text of a group has it. */
const DATE_FIELD = '\ud800D';

export const isDateField = (field: unknown): field is string =>
  typeof field === 'string' && field.startsWith(DATE_FIELD);

/** Returns the fields as the group's row has them, in a new object. */
export const shownFieldsOf = (fields: StoredFields): Record<string, unknown> => {
  const row: Record<string, unknown> = Object.assign({}, fields);
  for (const name in fields) if (isDateField(fields[name])) row[name] = new Date(fields[name].slice(DATE_FIELD.length));
  return row;
};

/** The values that one row, or one partial aggregate, adds to its groups. */
export interface Contribution {
  readonly fields: StoredFields;
  /** The result of `fieldsKeyOf`, where it is known already. */
  readonly fieldsKey?: string | null;
  /** The start of the pane; null without windows. */
  readonly pane: number | null;
  /** The number of rows or events that this stands for. */
  readonly rows: number;
  /** For each aggregate, the input of a row, or the inputs of a partial aggregate. */
  readonly inputs: readonly (Input | readonly Input[])[];
}

/** The contribution of one row or event. An aggregate that skips it has an empty list. */
export interface RowContribution extends Contribution {
  readonly inputs: readonly (Input | readonly never[])[];
}

export const NO_INPUTS: readonly never[] = [];
const NO_FIELDS: StoredFields = {};
/** The rest of a key is left for the start of a window. */
const FIELDS_BYTES_MAX = KEY_BYTES_MAX - 32;
const LONE_SURROGATE = /\p{Surrogate}/u;
/** The other lone surrogates stand for bytes (key-text.ts). */
const NEITHER_TEXT_NOR_BYTE = /[\ud800-\udc7f\udd00-\udfff]/u;
/** The key that stands for the empty text, because no entry has an empty key. */
const EMPTY_TEXT_KEY = '""';
const FURTHER_MARK = '%~';
const FURTHER_KEY = /%~\d+$/;

export const escapedField = (text: string): string =>
  text.includes('/') || text.includes('%') ? text.replaceAll('%', '%25').replaceAll('/', '%2F') : text;

export const unescapedField = (text: string): string =>
  text.includes('%') ? text.replaceAll('%2F', '/').replaceAll('%25', '%') : text;

/**
 * Returns the fields' texts joined with `/`, or null if there are no fields. Of several fields, `/` and `%` are written as in a URL, so
 * that different groups have different keys.
 */
export const fieldsKeyOf = (fields: StoredFields): string | null => {
  const names = Object.keys(fields);
  if (names.length === 0) return null;
  const first = fields[names[0]];
  if (names.length === 1 && typeof first === 'number') return `${first}`;
  const key = names.length === 1 ? String(first) : names.map((name) => escapedField(String(fields[name]))).join('/');
  return LONE_SURROGATE.test(key) ? textOfKey(bytesOfKey(key.replaceAll(DATE_FIELD, ''))) : key;
};

/** Returns the key of a group, from the result of `fieldsKeyOf` and the start of its window. */
export const groupKeyOf = (fieldsKey: string | null, start: number | null): string => {
  if (start === null) return fieldsKey === '' ? EMPTY_TEXT_KEY : (fieldsKey ?? 'all');
  return fieldsKey === null ? startText(start) : `${fieldsKey}/${startText(start)}`;
};

/** Returns the key of the group with these fields, in the order of `groupBy`, and with this `windowStart` if it has a window. */
export const groupKey = (fields: GroupFields, windowStart?: string | number | Date): string => {
  const start = windowStart === undefined ? null : new Date(windowStart).getTime();
  const key = groupKeyOf(fieldsKeyOf(checkedScalars(fields)), start);
  if (key === 'null' && Object.values(fields)[0] === null) running.hasNamedNullGroup = true;
  return key;
};

/**
 * Different fields can make one key, as 1 and '1' do. Returns the keys of `count` such groups: the key itself, and then the key followed by
 * `%~` and a number. The numbers are the lowest that give the key's partition, so that one host has all these groups.
 */
export const keysOfNamesakes = (key: string, count: number, partitions: number): string[] => {
  const keys = [key];
  const partition = partitionOf(bytesOfKey(key), partitions);
  for (let number = 2; keys.length < count; number++) {
    const further = key + FURTHER_MARK + number;
    if (partitionOf(bytesOfKey(further), partitions) === partition) keys.push(further);
  }
  return keys;
};

export const areSameFields = (one: StoredFields, other: StoredFields): boolean => {
  for (const name in one) if (one[name] !== other[name]) return false;
  return true;
};

const checkedScalars = (given: unknown): StoredFields => {
  if (typeof given !== 'object' || given === null || Array.isArray(given))
    throw new TypeError(`groupBy returns an object of fields, not ${shown(given)}`);
  let fields = given as StoredFields;
  for (const name in fields) {
    const field: unknown = fields[name];
    if (typeof field === 'string' && NEITHER_TEXT_NOR_BYTE.test(field))
      throw new RangeError('the key of the group is not valid Unicode');
    if (isScalar(field)) continue;
    if (!isValidDate(field))
      throw new TypeError(`${name} is ${shown(field)}; groups are by texts, numbers, booleans, dates and null`);
    fields = { ...fields, [name]: DATE_FIELD + field.toISOString() };
  }
  return fields;
};

/** Calls the user's functions of an aggregate step, and checks their results. */
export class Grouping {
  readonly names: readonly string[];
  readonly calls: readonly AggregateCall[];
  readonly aggregators: readonly Aggregator[];
  readonly window: (WindowOptions & WindowShape) | null;

  constructor(private readonly step: Pick<AggregateStep, 'fields' | 'window' | 'aggregates'>) {
    this.names = Object.keys(step.aggregates);
    this.calls = Object.values(step.aggregates);
    this.aggregators = this.calls.map(({ kind }) => AGGREGATORS[kind]);
    this.window = step.window === undefined ? null : { ...step.window, ...shapeOf(step.window) };
  }

  /** `context` is the row's key, or its event. @throws the error of a user's function, TypeError or RangeError */
  contributionOf(row: unknown, context: string | ViewEvent): RowContribution {
    const { step, window, calls } = this;
    const fields =
      step.fields === undefined ? NO_FIELDS : checkedScalars(settled(step.fields(row, context), 'groupBy'));
    const fieldsKey = fieldsKeyOf(fields);
    const key = fieldsKey ?? 'all';
    if (key.length > FIELDS_BYTES_MAX / 3 && bytesOfKey(key).length > FIELDS_BYTES_MAX)
      throw new RangeError(`the key of the group has more than ${FIELDS_BYTES_MAX} bytes`);
    this.checkKey(key, fields);
    const pane = window && paneOf(window.at ? window.at(row, context) : (context as ViewEvent).timestamp, window);
    const inputs = calls.map(({ of }, i) => this.inputOf(i, of(row, context), row, context));
    return { fields, fieldsKey, pane, rows: 1, inputs };
  }

  protected checkKey(key: string, _fields: StoredFields): void {
    if (this.window === null && key.includes(FURTHER_MARK) && FURTHER_KEY.test(key))
      throw new RangeError(`the key of the group ends in ${FURTHER_MARK} and a number, which is reserved`);
  }

  protected inputOf(column: number, value: unknown, row: unknown, context: unknown): Input | readonly never[] {
    const aggregator = this.aggregators[column];
    const isSkipped = value === undefined || (value === null && aggregator.takesNull !== true);
    return isSkipped ? (aggregator.skipped ?? NO_INPUTS) : aggregator.inputOf(value, row, context, this.calls[column]);
  }
}
