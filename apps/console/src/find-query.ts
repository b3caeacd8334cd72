import { pathOf, termsOf, type Condition, type Term } from './filter';
import { isDateAt, type JsonSchema } from './json-schema';

type Operators = Readonly<Record<string, unknown>>;
export type Where = Readonly<Record<string, readonly unknown[] | Operators>>;
export type SortKey = readonly [field: string, direction: 'asc' | 'desc'];

/** The order of a list. It has no keys while the list is in the order of the entries' keys. */
export interface Ordering {
  readonly keys: readonly SortKey[];
  readonly hasNullsLast: boolean;
}

/** The body of the route `find`. */
export interface FindQuery {
  readonly where: Where;
  readonly prefix?: string;
  readonly orderBy?: readonly SortKey[];
  readonly nulls?: 'last';
}

/** The levels of `or` that `find` takes. */
const DEPTH_MAX = 4;
const BOUNDS: Readonly<Record<string, string>> = { '>': 'gt', '>=': 'gte', '<': 'lt', '<=': 'lte' };
/** A number of which a double holds every digit. */
const NUMBER = /^-?(0|[1-9]\d{0,14})(\.\d+)?$/;
const KEYWORD = /^(true|false|null)$/;
/** A day, or a time with its zone. */
const MOMENT = /^(\d{4}-\d\d-\d\d)(T.+(Z|[+-]\d\d:\d\d))?$/;

const fieldOf = ({ field }: Condition): string => pathOf(field).join('.');
const isNumber = ({ wanted, isQuoted }: Condition): boolean => !isQuoted && NUMBER.test(wanted);
const isKeyword = ({ wanted, isQuoted }: Condition): boolean => !isQuoted && KEYWORD.test(wanted);
const isBound = ({ operator }: Condition): boolean => operator in BOUNDS;
const isEquality = ({ operator }: Condition): boolean => operator === '=' || operator === '!=';

/** A value without quotes that reads as a number, a boolean or null may also be that text. */
const valuesOf = (condition: Condition): unknown[] =>
  isNumber(condition) || isKeyword(condition) ? [JSON.parse(condition.wanted), condition.wanted] : [condition.wanted];

const operatorsOf = (condition: Condition): Where[string] => {
  const { operator, wanted, ignoresCase } = condition;
  const mode = ignoresCase && !(isEquality(condition) && isNumber(condition)) ? { mode: 'insensitive' } : null;
  if (operator === '=') return mode ? { equals: wanted, ...mode } : valuesOf(condition);
  if (operator === '!=') return { not: valuesOf(condition), ...mode };
  if (isBound(condition)) return { [BOUNDS[operator]]: isNumber(condition) ? Number(wanted) : wanted };
  return { [operator === '^=' ? 'startsWith' : 'contains']: wanted, ...mode };
};

/** Returns the values that a field must all have, or null if the condition asks for anything else. */
const neededOf = (given: Where[string]): readonly unknown[] | null => {
  if (Array.isArray(given)) return given.length === 1 ? given : null;
  return ((given as Operators)['all'] as unknown[] | undefined) ?? null;
};

/** Joins two conditions on one field. Returns null if `find` has no single condition that means both. */
const joined = (a: Where[string], b: Where[string]): Operators | null => {
  const [neededOfA, neededOfB] = [neededOf(a), neededOf(b)];
  if (neededOfA && neededOfB) return { all: [...neededOfA, ...neededOfB] };
  const members = [...Object.entries(a), ...Object.entries(b)];
  if (members.every(([name]) => name === 'not')) return { not: members.flatMap(([, values]) => values) };
  const [[, first]] = members;
  const areBounds = members.every(([name, bound]) => /^[gl]te?$/.test(name) && typeof bound === typeof first);
  const both = Object.fromEntries(members);
  return areBounds && Object.keys(both).length === members.length ? both : null;
};

/**
 * A `where` has one condition for each field, and one `or`. The terms that find no room go into each alternative of that `or`, which may
 * have a single alternative for this purpose. Returns null if that takes too many levels, or if a field is named `or` too.
 */
const whereOf = (terms: readonly Term[], depth = 0): Where | null => {
  const where = new Map<string, Where[string]>();
  const rest: Term[] = [];
  for (const term of terms) {
    const [field, operators] = [fieldOf(term[0]), operatorsOf(term[0])];
    const both = where.has(field) ? joined(where.get(field)!, operators) : operators;
    if (term.length === 1 && both !== null) where.set(field, both);
    else rest.push(term);
  }
  if (rest.length === 0) return Object.fromEntries(where);
  if (depth === DEPTH_MAX || where.has('or')) return null;
  const alternatives = rest[0].map((condition) => whereOf([[condition], ...rest.slice(1)], depth + 1));
  return alternatives.includes(null) ? null : Object.fromEntries(where.set('or', alternatives));
};

/** `find` does not look at a list's positions, takes `$key` for the entry's key, and would round a long number. */
const isBeyondFind = (condition: Condition): boolean => {
  const { field, wanted, isQuoted, ignoresCase } = condition;
  const isLongNumber = !isQuoted && !NUMBER.test(wanted) && /^-?(0|[1-9]\d*)(\.\d+)?(e[+-]?\d+)?$/i.test(wanted);
  if (field === '$key' || pathOf(field).some((name, i) => i > 0 && /^(\d+|length)$/.test(name))) return true;
  return isEquality(condition)
    ? isLongNumber || (ignoresCase && isKeyword(condition))
    : isBound(condition) && isLongNumber;
};

/** For a field of dates, `find` takes only the text of `toJSON`. A day stands for its midnight in UTC, as it does in a stored value. */
const withFullDate = (condition: Condition, schema: JsonSchema): Condition => {
  const day = MOMENT.exec(condition.wanted)?.[1];
  // `Date` would take the 31st of February for a day in March.
  const isDay = day !== undefined && new Date(day).toJSON()?.startsWith(day);
  if (!isDay || !(isBound(condition) || isEquality(condition)) || !isDateAt(schema, pathOf(condition.field)))
    return condition;
  return { ...condition, wanted: new Date(condition.wanted).toJSON() ?? condition.wanted };
};

/** Returns the query for a filter line's conditions in an order, or null if `find` cannot express the conditions. */
export const findQueryOf = (
  conditions: string | null,
  prefix: string,
  ordering: Ordering,
  schema: JsonSchema = {},
): FindQuery | null => {
  const terms = termsOf(conditions).map((term) => term.map((condition) => withFullDate(condition, schema)));
  const where = terms.flat().some(isBeyondFind) ? null : whereOf(terms);
  const order = { orderBy: ordering.keys, ...(ordering.hasNullsLast && { nulls: 'last' as const }) };
  return where && { where, ...(prefix && { prefix }), ...(ordering.keys.length > 0 && order) };
};

const codeOfMembers = (members: readonly (readonly [name: string, code: string])[]): string =>
  `{${members.map(([name, code]) => `${JSON.stringify(name)}:${code}`).join()}}`;

const codeOfCondition = (condition: Where[string]): string => {
  if (!Array.isArray(condition)) return `op(${JSON.stringify(condition)})`;
  const isAlternatives = condition.some((each) => typeof each === 'object' && each !== null);
  return isAlternatives ? `[${condition.map(codeOfWhere).join()}]` : JSON.stringify(condition);
};

const codeOfWhere = (where: Where): string =>
  codeOfMembers(Object.entries(where).map(([field, condition]) => [field, codeOfCondition(condition)]));

/** Returns the query as TypeScript. Its operators stand in `op(…)`, which a client takes whatever its option `operators` says. */
export const codeOfQuery = (query: FindQuery): string =>
  codeOfMembers(
    Object.entries(query).map(([name, value]) => [
      name,
      name === 'where' ? codeOfWhere(query.where) : JSON.stringify(value),
    ]),
  );

/** A search tells null from a missing field, and compares whatever reads as a number as one, with or without quotes. */
const differsInSearch = (condition: Condition): boolean => {
  const { wanted, isQuoted } = condition;
  if (isBound(condition)) return !isNumber(condition) && !Number.isNaN(Number(wanted));
  return isEquality(condition) && (wanted === 'null' || (isQuoted && (NUMBER.test(wanted) || KEYWORD.test(wanted))));
};

export const isSameInSearch = (conditions: string | null): boolean => !termsOf(conditions).flat().some(differsInSearch);

/**
 * Whether a filter without an order goes to `find`. It does if a search would find the same entries, and also if it has only `=` and an
 * index begins with one of its fields.
 */
export const prefersFind = (conditions: string | null, by: readonly (readonly string[])[] = []): boolean => {
  const all = termsOf(conditions).flat();
  const isIndexed = by.some(([first]) => all.some((condition) => fieldOf(condition) === first));
  return all.length > 0 && (isSameInSearch(conditions) || (isIndexed && all.every(({ operator }) => operator === '=')));
};

/**
 * `qty>9` also means the text "10", which `find` does not compare with a number. This returns the `where` that finds an entry with a text
 * in such a field, among those that the other terms leave, or null if the conditions compare no numbers.
 */
export const whereOfTexts = (conditions: string | null): Where | null => {
  const comparesNumber = (condition: Condition): boolean => isBound(condition) && isNumber(condition);
  const terms = termsOf(conditions);
  const compared = new Map(terms.flatMap((term) => term.filter(comparesNumber)).map((each) => [fieldOf(each), each]));
  const anyText = [...compared.values()].map((each) => ({ ...each, operator: '>=', wanted: '', isQuoted: true }));
  return compared.size === 0 ? null : whereOf([anyText, ...terms.filter((term) => !term.some(comparesNumber))]);
};
