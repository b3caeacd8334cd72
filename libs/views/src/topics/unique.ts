import { hash } from 'node:crypto';
import { isTidelineError } from '#kernel';
import { INDEXES_MAX, INDEX_FIELDS_MAX, byProblem, type FieldLists, type FieldValue } from '../queries/fields.js';
import { QueryMatcher } from '../queries/query-matcher.js';
import { queryOf } from '../queries/query.js';
import { KEY_FIELD } from '../queries/where.js';
import { checkFields } from './query-fields.js';

/** Nodes send each other the names of their constraints every second, and a name has the whole condition. */
const CONDITION_CHARS_MAX = 1024;

/** A `where` of `find` as JSON, with its members in alphabetical order. */
export type UniqueCondition = Readonly<Record<string, unknown>>;

/** One constraint of the option `unique`. */
export interface Unique {
  readonly fields: readonly string[];
  /** Only the rows that match this condition hold their values. It is absent if all rows do. */
  readonly where?: UniqueCondition;
}

/** The members in which a declared topic has the option `unique`. */
export interface DeclaredUnique {
  /** The lists of fields whose values no two entries share. It is absent if there is none. */
  readonly unique?: FieldLists;
  /** The condition of each list of `unique`, or null for a list without one. It is absent if no list has a condition. */
  readonly uniqueWhere?: readonly (UniqueCondition | null)[];
}

interface GivenUnique {
  readonly fields: unknown;
  readonly where?: unknown;
}

const isObject = (given: unknown): given is object =>
  typeof given === 'object' && given !== null && !Array.isArray(given);

const longFormOf = (given: unknown): GivenUnique => (isObject(given) ? (given as GivenUnique) : { fields: given });

/** The order in which a declaration lists the members must not change the name of its constraint. */
const sortedJsonOf = (where: unknown): string =>
  JSON.stringify(where, (_name, value: unknown) =>
    isObject(value) ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))) : value,
  );

const conditionProblem = (given: GivenUnique, topic: Parameters<typeof checkFields>[0]): string | null => {
  const { fields, where = {}, ...others } = given;
  const name = `unique ${[fields].flat().join(', ')}`;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) return `${name} has fields and where, and no option ${unknown}`;
  try {
    if ('where' in given) checkFields(topic, queryOf({ where }));
  } catch (error) {
    if (!isTidelineError(error, 'bad-request')) throw error;
    return `${name}: ${error.message}`;
  }
  return sortedJsonOf(where).length > CONDITION_CHARS_MAX
    ? `${name}: where has at most ${CONDITION_CHARS_MAX} characters as JSON`
    : null;
};

/** Returns what is wrong with the option `unique`, or null. */
export const uniqueProblem = (topic: Parameters<typeof checkFields>[0], unique: unknown = []): string | null => {
  const all = Array.isArray(unique) ? unique.map(longFormOf) : null;
  if (all === null || byProblem(all.map(({ fields }) => [fields].flat())) !== null)
    return `unique has up to ${INDEXES_MAX} fields or lists of up to ${INDEX_FIELDS_MAX} fields, as ['name', ['team', 'nick'], { fields: 'email', where: { deletedAt: null } }]`;
  return all.map((each) => conditionProblem(each, topic)).find((problem) => problem !== null) ?? null;
};

/** Turns a valid option `unique` into the members of its topic. */
export const declaredUniqueOf = (unique: unknown): DeclaredUnique => {
  if (unique === undefined) return {};
  const all = (unique as readonly unknown[]).map(longFormOf);
  const conditions = all.map(({ where = {} }) =>
    Object.keys(where as object).length === 0 ? null : (JSON.parse(sortedJsonOf(where)) as UniqueCondition),
  );
  return {
    unique: all.map(({ fields }) => [fields].flat() as string[]),
    ...(conditions.some((where) => where !== null) && { uniqueWhere: conditions }),
  };
};

/** Returns a topic's own `unique`. */
export const uniquesOf = ({ unique = [], uniqueWhere = [] }: DeclaredUnique): Unique[] =>
  unique.map((fields, i) => ({ fields, ...(uniqueWhere[i] && { where: uniqueWhere[i] }) }));

/** Names the constraint, as `unique email` or `unique email where {"deletedAt":null}`. */
export const nameOfUnique = ({ fields, where }: Unique): string =>
  `unique ${fields.join(', ')}${where === undefined ? '' : ` where ${JSON.stringify(where)}`}`;

const matchers = new WeakMap<UniqueCondition, QueryMatcher>();

/** Returns whether the constraint concerns a row, which it does unless the row fails its condition. */
export const concernsRow = ({ where }: Unique, key: Buffer, row: unknown): boolean => {
  if (where === undefined) return true;
  if (!matchers.has(where)) matchers.set(where, new QueryMatcher(queryOf({ where })));
  return matchers.get(where)!.placeOf(key.toString('latin1'), row) !== null;
};

/**
 * The index of a `unique` must lead to the holder of a value at once, even if a million exempt rows have that value too. A condition that
 * gives each of its fields one value, as `{ deletedAt: null }`, adds those fields to the index. No fields can stand for any other condition,
 * so its index has a *computed field*, which is true in the exempt rows and null in the others. This returns the name of that field, or null.
 *
 * A host that still has another declaration lacks the field, and so sees null in every row. It then finds too many rows, and never too few.
 */
export const computedFieldOf = ({ fields, where = {} }: Unique): string | null => {
  const conditions = Object.entries(where);
  const isPlain = conditions.every(
    ([field, wanted]) => field !== KEY_FIELD && (wanted === null || typeof wanted !== 'object'),
  );
  if (isPlain && fields.length + conditions.length <= INDEX_FIELDS_MAX) return null;
  const number = Number.parseInt(hash('sha1', JSON.stringify(where)).slice(0, 12), 16) + 1;
  return `$exempt-${number.toString(36)}`;
};

/** Returns the further fields of the constraint's index, each with the value that it has in the rows that the constraint concerns. */
export const concernedValuesOf = (unique: Unique): Readonly<Record<string, FieldValue>> => {
  const computed = computedFieldOf(unique);
  return computed === null ? ((unique.where ?? {}) as Record<string, FieldValue>) : { [computed]: null };
};

/** Returns the fields of the index that finds the holder of a value. */
export const indexOfUnique = (unique: Unique): string[] => [
  ...new Set([...unique.fields, ...Object.keys(concernedValuesOf(unique))]),
];

/** Returns a function that gives a row the computed fields of its topic. They are not enumerable, so no copy or JSON of the row has them. */
export const withComputedFieldsOf = (declared: DeclaredUnique): ((key: Buffer, row: unknown) => unknown) => {
  const computed = uniquesOf(declared).flatMap((unique) => {
    const name = computedFieldOf(unique);
    return name === null ? [] : { name, unique };
  });
  return (key, row) => {
    if (computed.length === 0 || !isObject(row)) return row;
    const open = Object.isExtensible(row) ? row : { ...row };
    for (const { name, unique } of computed) {
      const value = concernsRow(unique, key, row) ? null : true;
      Object.defineProperty(open, name, { value, enumerable: false, configurable: true });
    }
    return open;
  };
};
