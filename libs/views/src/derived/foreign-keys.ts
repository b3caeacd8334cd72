/*
 * A join by key finds its partner by the text of a value. For two texts, that is not the key of their group: the empty text has the key
 * `""`, and the key `null` belongs to the group of null while there is one. Readers know those keys, so they stay. A grouping that a join
 * reads by key therefore passes on the groups of both texts a second time, each under an *alias*, and the join asks for that.
 */
import { ownCopy } from '../boundary/copies.js';
import { running } from '../boundary/running-call.js';
import { shown } from '../boundary/shown-value.js';
import { groupKeyOf } from './grouping.js';
import { isScalar, isValidDate } from './rows.js';
import type { ChainStep, RowFunction } from './steps.js';

/** No group has such a key, since `keysOfNamesakes` counts from 2. */
const ALIAS_END = '%~1';
const NULL_KEY = 'null';

/** Returns the alias of the group whose only field has this value, or null if it needs none. */
export const aliasOf = (value: unknown): string | null =>
  value === '' || value === NULL_KEY ? groupKeyOf(value, null) + ALIAS_END : null;

/** Returns a group's key as the user's functions get it. */
export const withoutAlias = (key: string): string => (key.endsWith(ALIAS_END) ? key.slice(0, -ALIAS_END.length) : key);

/** Returns the key that a join's function asks for, or null for none. @throws TypeError */
export const foreignKeyOf = (given: unknown): string | null => {
  if (given === null || given === undefined) return null;
  if (isScalar(given)) return String(given as string | number | boolean);
  if (isValidDate(given)) return given.toISOString();
  throw new TypeError(`a join is on a text, a number, a boolean, a date or null, not ${shown(given)}`);
};

const KEEPING_KEYS = ['filter', 'map', 'during', 'view', 'join', 'leftJoin', 'whereExists', 'whereNotExists'];

/** Returns the step that has given the rows of `last` their keys. */
export const keyMakerOf = (last: ChainStep, resolved = (step: ChainStep): ChainStep => step): ChainStep => {
  let step = resolved(last);
  while ('input' in step && KEEPING_KEYS.includes(step.kind)) step = resolved(step.input);
  return step;
};

export const isGrouping = (step: ChainStep): boolean =>
  step.kind === 'aggregate' && step.fields !== undefined && step.window === undefined;

/**
 * Returns a join's function that asks a grouping for the alias of a text. The function still finds the group of null if it returns that
 * group's key as a key: from `groupKey`, or as the key of its own row where that is a group too.
 */
export const askingForAliases =
  (on: RowFunction, { isOfGroups }: { readonly isOfGroups: boolean }): RowFunction =>
  (row, key) => {
    const returnsOwnKey = isOfGroups && key === NULL_KEY && on(ownCopy(row), NULL_KEY + ALIAS_END) !== NULL_KEY;
    running.hasNamedNullGroup = false;
    const given = on(row, key);
    return returnsOwnKey || running.hasNamedNullGroup ? given : (aliasOf(given) ?? given);
  };

/** Returns a join's function that refuses a date, which would silently miss every key of a table in PostgreSQL. */
export const refusingDates =
  (on: RowFunction): RowFunction =>
  (row, key) => {
    const given = on(row, key);
    if (!isValidDate(given)) return given;
    throw new TypeError(
      "the keys of a followed table are PostgreSQL's texts, which no Date equals. Return such a text, with pgDayOf(date) or pgTimeOf(date) from the file that tideline declare prints",
    );
  };
