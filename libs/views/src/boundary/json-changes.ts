import { JSON_DEPTH_MAX } from '#kernel';
import { refuseLoss } from './boundary.js';
import { running } from './running-call.js';

/** A member of a value that comes back from JSON as something else. */
export interface JsonChange {
  /** The names on the way to the member, the innermost first. */
  readonly path: string[];
  /** A phrase that names the member's type and its form in JSON, such as "a Date, which JSON stores as a text". */
  readonly change: string;
  /** Whether its data is gone, as that of a filled Set. A Date only changes its type. */
  readonly isLoss: boolean;
}

const FIELD_NAME = /^(\d{1,9}|[a-zA-Z_$][\w$]{0,39})$/;

export const isPromise = (value: unknown): boolean =>
  typeof value === 'object' && value !== null && typeof (value as { then?: unknown }).then === 'function';

const changeTo = (what: string, stored: string, isLoss: boolean): JsonChange => ({
  path: [],
  change: `${what}, which JSON stores as ${stored}`,
  isLoss,
});

/** Classes are told by their tags, because a test's objects may come from another realm. */
const changeOfInstance = (value: object, keepsDates: boolean): JsonChange | null => {
  const tag = Object.prototype.toString.call(value).slice('[object '.length, -1);
  if (isPromise(value)) return changeTo('a promise', '{}', true);
  if (tag === 'Date' && Number.isNaN((value as Date).getTime())) return changeTo('an invalid Date', 'null', true);
  if (tag === 'Date') return keepsDates ? null : changeTo('a Date', 'a text', false);
  if (tag === 'Set' || tag === 'Map') return changeTo(`a ${tag}`, '{}', (value as Set<unknown>).size > 0);
  if (tag === 'RegExp' || tag.endsWith(' Iterator') || tag === 'Generator') return changeTo(`a ${tag}`, '{}', true);
  const name = `a ${value.constructor?.name || tag}`;
  if (tag === 'Error') return changeTo('an Error', 'an object without its message', false);
  if (ArrayBuffer.isView(value)) return changeTo(name, 'an object', false);
  return 'toJSON' in value ? changeTo(name, 'the result of its toJSON', false) : null;
};

/** Returns the first loss in a value, or else its first change, or null. A value that is too deep is left to the limit on depth. */
export const jsonChangeOf = (value: unknown, keepsDates = false, depth = JSON_DEPTH_MAX): JsonChange | null => {
  if (typeof value === 'number') return Number.isFinite(value) ? null : changeTo(String(value), 'null', true);
  if (typeof value === 'function') return changeTo('a function', 'nothing', false);
  if (typeof value !== 'object' || value === null || depth === 0) return null;
  let found: JsonChange | null = null;
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length && found?.isLoss !== true; i++)
      found = worse(found, value[i], i, keepsDates, depth);
    return found;
  }
  const prototype = Object.getPrototypeOf(value) as object | null;
  if (prototype !== Object.prototype && prototype !== null) found = changeOfInstance(value, keepsDates);
  if (found !== null) return found;
  for (const name in value) {
    found = worse(found, (value as Record<string, unknown>)[name], name, keepsDates, depth);
    if (found?.isLoss === true) break;
  }
  return found;
};

const worse = (
  known: JsonChange | null,
  member: unknown,
  name: string | number,
  keepsDates: boolean,
  depth: number,
): JsonChange | null => {
  const found = typeof member === 'string' ? null : jsonChangeOf(member, keepsDates, depth - 1);
  if (found === null || (known !== null && !found.isLoss)) return known;
  found.path.push(String(name));
  return found;
};

/** A name that is no identifier is rather a user's data than a field, and a mistake is kept in snapshots. */
export const textOfChange = (what: string, { path, change }: JsonChange): string => {
  const field = path.map((name) => (FIELD_NAME.test(name) ? name : '*')).toReversed();
  return `${field.length === 0 ? `the ${what}` : `field ${field.join('.')} of the ${what}`} is ${change}`;
};

/** Whether the readers of a stored value have a schema that gives changed types back: all of them, or only dates. */
export type KeptTypes = boolean | 'dates';

/** Checks a value that the running call has made, and that JSON.stringify has taken. @throws TypeError if it loses data */
export const checkStored = (value: unknown, what: string, keepsTypes: KeptTypes = false): void => {
  const found = jsonChangeOf(value, keepsTypes === 'dates');
  if (found?.isLoss === true) refuseLoss(textOfChange(what, found));
  else if (found !== null && keepsTypes !== true) running.call?.boundary.report('changed', textOfChange(what, found));
};

/** Returns the result of a function, which must not be a promise: that is truthy, and has none of a row's fields. @throws TypeError */
export const settled = <Result>(result: Result, call: string): Result => {
  if (isPromise(result)) refuseLoss(`${call} returned a promise`);
  return result;
};

/** Returns the function that a fold calls when a key gets its `initial`. The fold has only the JSON of that, so a change is reported. */
export const reporterOfInitial = (initial: unknown): (() => void) => {
  const found = jsonChangeOf(initial);
  return () => void (found && running.call?.boundary.report('changed', textOfChange('initial state', found)));
};
