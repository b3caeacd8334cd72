import { queryOf, type Query } from '../queries/query.js';
import { TEXT_OPERATORS, isPlainObject, isValueList, partsOfWhere, wrong } from '../queries/where.js';
import type { CheckedCondition, CheckedWhere } from '../queries/where.js';

/** Returns the condition that a row names one of these parents. A field may hold a key as a number. */
export const namingWhere = (field: string, parents: Iterable<string>): CheckedWhere => ({
  [field]: [...parents].flatMap((key) =>
    Number.isFinite(Number(key)) && String(Number(key)) === key ? [key, Number(key)] : [key],
  ),
});

/** An empty list or text in an operator often comes from an empty input, and then excludes nothing. */
const isEmptyCondition = (condition: CheckedCondition): boolean =>
  !isValueList(condition) &&
  Object.entries(condition).every(
    ([name, operand]) =>
      name === 'mode' ||
      (Array.isArray(operand) && operand.length === 0) ||
      (operand === '' && [...TEXT_OPERATORS, 'gte'].includes(name)),
  );

const isEmptyWhere = (where: CheckedWhere): boolean => {
  const { conditions, alternatives } = partsOfWhere(where);
  return conditions.every(([, condition]) => isEmptyCondition(condition)) && (alternatives?.some(isEmptyWhere) ?? true);
};

/**
 * Checks the options of `deleteMany`. They are stricter than those of `find`, because a condition that is lost on the way would delete
 * every entry. `others` names the options that the caller reads itself. @throws TidelineError `bad-request`
 */
export const deletionQueryOf = (options: unknown, others: readonly string[] = []): Query => {
  const advice = 'To delete every entry, give all: true in place of where';
  if (!isPlainObject(options)) return wrong('where', `is missing: call deleteMany({ where }). ${advice}`);
  const unknown = Object.keys(options).find((name) => !['where', 'prefix', 'all', ...others].includes(name));
  if (unknown !== undefined)
    wrong(unknown.slice(0, 64), 'is no option of deleteMany, which takes where, prefix and all');
  const { where, prefix = '', all = false } = options;
  if ('prefix' in options && (options['prefix'] ?? '') === '')
    wrong('prefix', 'is empty or undefined: leave it out to delete among all keys');
  if (typeof all !== 'boolean') wrong('all', 'is true or false');
  if (all) return 'where' in options ? wrong('all', 'does not go with where') : queryOf({ prefix });
  if (where === undefined) wrong('where', `is missing. ${advice}`);
  const query = queryOf({ where, prefix });
  // A condition on the beginning of the keys has become the query's prefix.
  if (query.prefix === prefix && isEmptyWhere(query.where))
    wrong('where', `has no condition that excludes an entry. ${advice}`);
  return query;
};
