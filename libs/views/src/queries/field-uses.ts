/** Compares the fields of a query with some rows of a view that has no schema. There a misspelt field or a wrong type is no error. */
import { asLogTime } from '#kernel';
import type { MapView } from '#maps';
import { fieldIn, readJsonRow } from './fields.js';
import type { Query } from './query.js';
import { KEY_FIELD, isValueList, partsOfWhere, type CheckedCondition, type CheckedWhere } from './where.js';

/** The number of rows that are looked at, in all partitions together. */
const SAMPLED_ROWS = 500;
const ALWAYS = asLogTime(0);
const ISO_TIME = /^\d{4}-\d\d-\d\dT/;

/** A field that a query compares or sorts by. */
export interface FieldUse {
  readonly field: string;
  /** The types of the values that the query gives for the field, such as `a number` and `null`. It is empty for a sort key. */
  readonly types: readonly string[];
}

interface SampledRows {
  readonly map: MapView;
  hides(key: Uint8Array): boolean;
}

const typeOf = (value: unknown): string => {
  if (value === null) return 'null';
  if (typeof value === 'object') return 'an object';
  return typeof value === 'string' ? 'a text' : `a ${typeof value}`;
};

const valuesOf = (condition: CheckedCondition): unknown[] => {
  if (isValueList(condition)) return [...condition];
  const { not = [], mode: _mode, isEmpty: _isEmpty, ...operands } = condition;
  return [...Object.values(operands).flat(), ...valuesOf(not)];
};

const conditionsOf = (where: CheckedWhere): [field: string, values: unknown[]][] => {
  const { conditions, alternatives } = partsOfWhere(where);
  return [
    ...conditions.map(([field, condition]): [string, unknown[]] => [field, valuesOf(condition)]),
    ...(alternatives ?? []).flatMap(conditionsOf),
  ];
};

export const fieldUsesOf = ({ where, orderBy, from, to }: Query): FieldUse[] => {
  const sortKeys = typeof orderBy === 'string' ? [orderBy] : orderBy.map(([field]) => field);
  const bounds = [from, to].filter((bound) => bound !== null);
  return [...conditionsOf(where), ...sortKeys.map((field, i): [string, unknown[]] => [field, i === 0 ? bounds : []])]
    .filter(([field]) => field !== KEY_FIELD)
    .map(([field, values]) => ({ field, types: [...new Set(values.map(typeOf))].sort() }));
};

const sampleOf = (rows: SampledRows, limit: number): unknown[] =>
  rows.map
    .scanStored({ from: 0, limit, time: ALWAYS }, (stored) =>
      stored.isInBlocks || rows.hides(stored.key) ? undefined : readJsonRow(stored.key, stored.valueText),
    )
    .items.filter((row) => row !== undefined);

/**
 * Returns what speaks against a use of a field, as the end of a sentence. It returns null if a row has the field with a fitting type, and
 * undefined if the rows do not tell, because there are none or they have only null there.
 */
export const misuseOf = ({ field, types }: FieldUse, partitions: readonly SampledRows[]): string | null | undefined => {
  const rows = partitions.flatMap((each) => sampleOf(each, Math.ceil(SAMPLED_ROWS / partitions.length)));
  const members = rows.map((row) => fieldIn(row, field)).filter((member) => member !== undefined);
  const sample = rows.length === 1 ? 'the one row' : `the ${rows.length} rows`;
  // A query for null expects rows that lack the field.
  if (members.length === 0 && (rows.length === 0 || types.includes('null'))) return undefined;
  if (members.length === 0) return `it is missing in ${sample} that the node has looked at. Check its spelling`;
  const values = members.flat().filter((value) => value !== null);
  if (values.length === 0) return undefined;
  const [found, given] = [new Set(values.map(typeOf)), types.filter((type) => type !== 'null')];
  if (given.length === 0 || given.some((type) => found.has(type))) return null;
  const isTime = values.every((value) => typeof value === 'string' && ISO_TIME.test(value));
  const stored = isTime ? 'a date, so give a Date' : [...found].join(' or ');
  return `it gives ${given.join(' or ')}. In ${sample} that the node has looked at, the field is ${stored}`;
};
