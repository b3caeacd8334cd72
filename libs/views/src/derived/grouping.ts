import { KEY_BYTES_MAX } from '#kernel';
import type { ViewEvent } from '../projection/view-event.js';
import { AGGREGATORS, type Aggregator, type Input } from './aggregates.js';
import { isScalar, shown } from './rows.js';
import type { AggregateCall, AggregateStep, WindowOptions } from './steps.js';
import type { GroupFields } from './table.js';
import { paneOf, shapeOf, startText, type WindowShape } from './windows.js';

/** The values that one row, or one partial aggregate, adds to its groups. */
export interface Contribution {
  readonly fields: GroupFields;
  /** The start of the pane; null without windows. */
  readonly pane: number | null;
  /** The number of rows or events that this stands for. */
  readonly rows: number;
  /** For each aggregate, the input of a row, or the inputs of a partial aggregate. */
  readonly inputs: readonly (Input | readonly Input[])[];
}

const NO_FIELDS: GroupFields = {};
/** The rest of a key is left for the start of a window. */
const FIELDS_BYTES_MAX = KEY_BYTES_MAX - 32;
const LONE_SURROGATE = /\p{Surrogate}/u;

const escaped = (text: string): string =>
  text.includes('/') || text.includes('%') ? text.replaceAll('%', '%25').replaceAll('/', '%2F') : text;

/**
 * Returns the fields' texts joined with `/`, or null if there are no fields. Of several fields, `/` and `%` are written as in a URL, so
 * that different groups have different keys.
 */
export const fieldsKeyOf = (fields: GroupFields): string | null => {
  const values = Object.values(fields);
  if (values.length <= 1) return values.length === 0 ? null : String(values[0]);
  return values.map((value) => escaped(String(value))).join('/');
};

/** Returns the key of a group, from the result of `fieldsKeyOf` and the start of its window. */
export const groupKeyOf = (fieldsKey: string | null, start: number | null): string => {
  if (start === null) return fieldsKey ?? 'all';
  return fieldsKey === null ? startText(start) : `${fieldsKey}/${startText(start)}`;
};

export const areSameFields = (one: GroupFields, other: GroupFields): boolean => {
  for (const name in one) if (one[name] !== other[name]) return false;
  return true;
};

/** Different fields can make one key, as 1 and '1' do. The group shows those with the lowest JSON text, whatever their order of arrival. */
export const lowerFields = (one: GroupFields, other: GroupFields): GroupFields =>
  areSameFields(one, other) || JSON.stringify(one) < JSON.stringify(other) ? one : other;

/** Calls the user's functions of an aggregate step, and checks their results. */
export class Grouping {
  readonly names: readonly string[];
  readonly calls: readonly AggregateCall[];
  readonly aggregators: readonly Aggregator[];
  readonly window: (WindowOptions & WindowShape) | null;

  constructor(private readonly step: AggregateStep) {
    this.names = Object.keys(step.aggregates);
    this.calls = Object.values(step.aggregates);
    this.aggregators = this.calls.map(({ kind }) => AGGREGATORS[kind]);
    this.window = step.window === undefined ? null : { ...step.window, ...shapeOf(step.window) };
  }

  /** `context` is the row's key, or its event. @throws the error of a user's function, TypeError or RangeError */
  contributionOf(row: unknown, context: string | ViewEvent): Contribution & { readonly inputs: readonly Input[] } {
    const { step, window, calls, aggregators } = this;
    const fields = step.fields === undefined ? NO_FIELDS : this.checkedFields(step.fields(row, context));
    const pane = window && paneOf(window.at ? window.at(row, context) : (context as ViewEvent).timestamp, window);
    const inputs = calls.map(({ of }, i) => aggregators[i].inputOf(of(row, context), row));
    return { fields, pane, rows: 1, inputs };
  }

  private checkedFields(given: unknown): GroupFields {
    if (typeof given !== 'object' || given === null || Array.isArray(given))
      throw new TypeError(`groupBy returns an object of fields, not ${shown(given)}`);
    const fields = given as GroupFields;
    for (const name in fields) {
      if (!isScalar(fields[name]))
        throw new TypeError(`${name} is ${shown(fields[name])}; groups are by texts, numbers, booleans and null`);
    }
    const key = fieldsKeyOf(fields);
    if (key === null) return fields;
    if (key === '' && this.window === null) throw new RangeError('the key of the group is empty');
    if (key.length > FIELDS_BYTES_MAX / 3 && Buffer.byteLength(key) > FIELDS_BYTES_MAX)
      throw new RangeError(`the key of the group has more than ${FIELDS_BYTES_MAX} bytes`);
    if (LONE_SURROGATE.test(key)) throw new RangeError('the key of the group is not valid Unicode');
    return fields;
  }
}
