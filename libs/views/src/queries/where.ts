import { TidelineError } from '#kernel';
import { isFieldName, type FieldValue } from './fields.js';

export const KEY_FIELD = '$key';
const OR = 'or';

/** The limits of one `where`, with all its alternatives. A search for text reads a whole value, so there are fewer of those. Folding the case of a text is slow in some scripts. */
export const WHERE_LIMITS = {
  values: 10_000,
  fields: 32,
  conditions: 100,
  searches: 16,
  foldedChars: 2_000_000,
  depth: 4,
} as const;

/** The checked operators on one field. `query-types.ts` explains each. */
export interface CheckedOperators {
  readonly equals?: Exclude<FieldValue, null>;
  readonly not?: readonly FieldValue[] | CheckedOperators;
  readonly gt?: string | number;
  readonly gte?: string | number;
  readonly lt?: string | number;
  readonly lte?: string | number;
  readonly startsWith?: string;
  readonly contains?: string;
  readonly endsWith?: string;
  readonly all?: readonly FieldValue[];
  readonly isEmpty?: boolean;
  readonly mode?: 'insensitive';
}

/** The values of which a field must have one, or its operators. */
export type CheckedCondition = readonly FieldValue[] | CheckedOperators;

/**
 * A checked `where`. Under the name `or`, a list of objects holds alternatives, and anything else is the condition on a field of that name.
 * A node of 0.5.0 refuses operators and alternatives, so it never answers a query that it has understood only in part.
 */
export interface CheckedWhere {
  readonly [field: string]: CheckedCondition | readonly CheckedWhere[];
}

export const COMPARISONS = ['gt', 'gte', 'lt', 'lte'] as const;
export const TEXT_OPERATORS = ['startsWith', 'contains', 'endsWith'] as const;
const OPERATORS = ['equals', 'not', ...COMPARISONS, ...TEXT_OPERATORS, 'all', 'isEmpty'];

/** The error for one of Prisma's operators ends with this advice, which names our form of it. */
const OWN_FORMS: ReadonlyMap<string, string> = new Map([
  ['in', "Give the list itself, as { state: ['open', 'new'] }"],
  ['notIn', "Use the operator not, as { state: { not: ['open', 'new'] } }"],
  ['has', "Give the element itself, as { tags: 'bug' }"],
  ['hasSome', "Give the list itself, as { tags: ['bug', 'ui'] }"],
  ['hasEvery', "Use the operator all, as { tags: { all: ['bug', 'ui'] } }"],
]);

export const wrong = (parameter: string, problem: string): never => {
  throw new TidelineError('bad-request', `${parameter} ${problem}`, { details: { parameter } });
};

export const isPlainObject = (given: unknown): given is Record<string, unknown> =>
  Object.prototype.toString.call(given) === '[object Object]';

export const isValueList = (condition: CheckedCondition): condition is readonly FieldValue[] =>
  Array.isArray(condition);

const isAlternatives = (name: string, given: unknown): given is readonly unknown[] =>
  name === OR && Array.isArray(given) && given.some(isPlainObject);

/** Returns the conditions of a `where` on its fields, and its alternatives, which are null if it has no `or`. */
export const partsOfWhere = (
  where: CheckedWhere,
): { conditions: [field: string, condition: CheckedCondition][]; alternatives: readonly CheckedWhere[] | null } => {
  const alternatives = isAlternatives(OR, where[OR]) ? (where[OR] as readonly CheckedWhere[]) : null;
  const conditions = Object.entries(where).filter(([field]) => field !== OR || alternatives === null);
  return { conditions: conditions as [string, CheckedCondition][], alternatives };
};

/** Whether a condition has this operator, also within `not`. */
export const hasOperator = (condition: CheckedCondition, name: keyof CheckedOperators): boolean =>
  !isValueList(condition) && (name in condition || hasOperator(condition.not ?? [], name));

/** Returns the keys that a `where` lists under `$key`, or null if it has no such list. */
export const keysOfWhere = (where: CheckedWhere): readonly string[] | null => {
  const condition = where[KEY_FIELD] as CheckedCondition | undefined;
  if (condition === undefined) return null;
  if (isValueList(condition)) return condition as readonly string[];
  return condition.equals !== undefined && Object.keys(condition).length === 1 ? [condition.equals as string] : null;
};

/** Checks one value. A `Date` becomes its ISO text. @throws TidelineError `bad-request` */
export const fieldValueOf = (given: unknown, parameter: string): FieldValue => {
  // The text of any other year begins with a sign, and does not sort by time.
  if (given instanceof Date && !/^\d/.test(given.toJSON() ?? '')) wrong(parameter, 'is no date of the years 0 to 9999');
  const value = given instanceof Date ? given.toJSON() : given;
  if (value === null || typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value))
    return value as FieldValue;
  if (value === undefined)
    wrong(
      parameter,
      'is undefined: give it a value, or null for a missing field. A condition that is left out matches every entry',
    );
  if (typeof value === 'number') wrong(parameter, 'is no finite number');
  return wrong(parameter, 'is no text, number, boolean, date or null');
};

/** Explains a wrong condition under a name that is more likely a habit from another library than a field, or returns null. */
export const misplacedText = (name: string): string | null => {
  if (name === OR) return "is a list of alternatives, as [{ author: 'ann' }, { assignee: 'ann' }]";
  if (name === 'where') return "is no field: first takes the conditions themselves, as first({ author: 'ann' })";
  return /^\$?(and|or|not)$/i.test(name)
    ? "is no operator: all conditions of one object must hold, alternatives go into a list named or, and a field is negated as { state: { not: 'open' } }"
    : null;
};

/** Checks one `where`, and counts its parts against the limits. */
class WhereCheck {
  private readonly used = { values: 0, conditions: 0, searches: 0, foldedChars: 0 };
  private readonly fields = new Set<string>();

  where(given: unknown, path: string, depth: number): CheckedWhere {
    if (!isPlainObject(given)) return wrong(path, "is an object of fields and values, as { author: 'ann' }");
    const members = Object.entries(given).map(([field, wanted]): [string, CheckedWhere[string]] => {
      if (isAlternatives(field, wanted)) return [field, this.alternatives(wanted, `${path}.or`, depth + 1)];
      if (field !== KEY_FIELD && !isFieldName(field)) wrong(path, 'has a field with an empty or too long name');
      if (this.fields.add(field).size > WHERE_LIMITS.fields)
        wrong('where', `has at most ${WHERE_LIMITS.fields} fields`);
      this.use('conditions', 1, 'conditions');
      return [field, this.condition(wanted, field, `${path}.${field}`)];
    });
    return Object.fromEntries(members);
  }

  private alternatives(given: readonly unknown[], path: string, depth: number): CheckedWhere[] {
    if (depth > WHERE_LIMITS.depth) wrong('where', `has at most ${WHERE_LIMITS.depth} levels of or`);
    return Array.from(given, (each, i) => {
      const alternative = this.where(each, `${path}[${i}]`, depth);
      if (Object.keys(alternative).length === 0) wrong(`${path}[${i}]`, 'is empty, and would match every entry');
      return alternative;
    });
  }

  private condition(given: unknown, field: string, path: string, isNegated = false): CheckedCondition {
    return isPlainObject(given) ? this.operators(given, field, path, isNegated) : this.values(given, field, path);
  }

  private values(given: unknown, field: string, path: string): FieldValue[] {
    const all: unknown[] = Array.isArray(given) ? given : [given];
    if (Array.isArray(given) && all.some(isPlainObject))
      wrong(path, misplacedText(field) ?? 'lists an object, and not only values');
    this.use('values', all.length, 'values');
    const values = Array.from(all, (each) => fieldValueOf(each, path));
    if (field === KEY_FIELD && values.some((key) => typeof key !== 'string')) wrong(path, 'has only texts');
    return values;
  }

  private operators(given: Record<string, unknown>, field: string, path: string, isNegated: boolean): CheckedOperators {
    const { mode = 'default', ...operands } = given;
    if (mode !== 'default' && mode !== 'insensitive') wrong(`${path}.mode`, 'is default or insensitive');
    const members = Object.entries(operands).map(([name, operand]): [string, unknown] => {
      if (name === 'not' && isNegated) return wrong(path, 'cannot hold another not');
      if (OPERATORS.includes(name)) return [name, this.operand(name, operand, field, `${path}.${name}`)];
      const hints = `A list means any of its values, and a nested field is written as '${field}.${name.slice(0, 64)}'`;
      const unknown = `has no operator ${name.slice(0, 64)}; there are ${OPERATORS.join(', ')}. ${OWN_FORMS.get(name) ?? hints}`;
      return wrong(path, misplacedText(field) ?? unknown);
    });
    if (members.length === 0) wrong(path, `needs a value, or one of the operators ${OPERATORS.join(', ')}`);
    const checked: CheckedOperators = Object.fromEntries(members);
    const bounds = COMPARISONS.flatMap((name) => checked[name] ?? []);
    if (new Set(bounds.map((bound) => typeof bound)).size > 1) wrong(path, 'has bounds of different types');
    if (mode === 'default') return checked;
    const negated = checked.not === undefined || isValueList(checked.not) ? {} : checked.not;
    if ([checked, negated].some((each) => COMPARISONS.some((name) => name in each)))
      wrong(`${path}.mode`, 'does not go with gt, gte, lt or lte, which compare texts by their bytes');
    // A negation with a mode of its own has been counted already.
    const operandsToFold = [checked, negated.mode === undefined ? negated : {}].flatMap(Object.values).flat();
    for (const operand of operandsToFold)
      if (typeof operand === 'string') this.use('foldedChars', operand.length, "characters with mode 'insensitive'");
    return { ...checked, mode: 'insensitive' };
  }

  private operand(name: string, given: unknown, field: string, path: string): unknown {
    if (name === 'not') return this.condition(given, field, path, true);
    if (name === 'all')
      return Array.isArray(given) ? this.values(given, field, path) : wrong(path, "is a list, as ['bug', 'ui']");
    if (name === 'isEmpty' && field === KEY_FIELD) return wrong(path, 'is for lists, and a key is a text');
    if (name === 'isEmpty') return typeof given === 'boolean' ? given : wrong(path, 'is true or false');
    const value = Array.isArray(given) ? null : this.values(given, field, path)[0];
    if (name === 'equals') return value ?? wrong(path, 'is one value, and neither null nor a list');
    if (name === 'contains' || name === 'endsWith') this.use('searches', 1, 'conditions with contains or endsWith');
    if (TEXT_OPERATORS.some((each) => each === name))
      return typeof given === 'string' ? given : wrong(path, 'is a text');
    return value === null || typeof value === 'boolean' ? wrong(path, 'is a text, a number or a date') : value;
  }

  private use(limit: keyof WhereCheck['used'], count: number, name: string): void {
    if ((this.used[limit] += count) > WHERE_LIMITS[limit]) wrong('where', `has at most ${WHERE_LIMITS[limit]} ${name}`);
  }
}

/** Checks a `where`. It returns a checked one unchanged. @throws TidelineError `bad-request` */
export const checkedWhereOf = (given: unknown): CheckedWhere => new WhereCheck().where(given, 'where', 0);
