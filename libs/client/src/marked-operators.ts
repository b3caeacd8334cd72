import { TidelineError } from '#kernel';
import { isPlainObject, partsOfWhere, queryOf, type CheckedWhere, type FieldValue, type Operators } from '#views';
import { wrongKind } from './argument-checks.js';
import type { TidelineClientOptions } from './client-options.js';

/*
 * In `{ token: body.token }`, nothing tells operators that the program has written from an object that a request has brought. So `op` gives
 * the program's own a symbol, which no parser of JSON, forms or query strings can make. The symbol is a registered one, so that a client
 * also knows the marks of another copy of this package.
 */
const MARK = Symbol.for('tideline.operators');

/**
 * Marks the operators of one field as the program's own, as in `{ price: op({ gte: 2, lt: 5 }) }`. A client with `operators: 'marked'` takes
 * operators only in this form, and every other client takes it too. Operators within `not` need a mark of their own:
 * `op({ not: op({ contains: 'test' }) })`.
 *
 * Values from a request belong inside the operators, as in `op({ equals: body.token })`. Never write `op(body.token)`, which marks whatever
 * the request has sent. The result is a copy. A spread keeps its mark, whereas JSON and `structuredClone` lose it.
 * @throws TidelineError `bad-request` if the argument is no object
 */
export function op<const Given extends Operators<FieldValue | Date, boolean>>(
  operators: Given & { readonly [Name in Exclude<keyof Given, keyof Operators<unknown>>]: never },
): Given {
  if (!isPlainObject(operators)) throw wrongKind('the argument of op', operators, 'pass operators, as op({ gt: 2 })');
  return { ...operators, [MARK]: true };
}

/** @throws TidelineError `bad-option` */
export const checkOperatorsOption = ({ operators = 'plain' }: Pick<TidelineClientOptions, 'operators'>): void => {
  if (operators === 'plain' || operators === 'marked') return;
  const message = "operators is 'marked', which takes a query's operators only from op(…), or 'plain', the default";
  throw new TidelineError('bad-option', message);
};

const checkCondition = (condition: unknown, parameter: string): void => {
  if (!isPlainObject(condition)) return;
  if (MARK in condition) return checkCondition(condition['not'], `${parameter}.not`);
  const message = `${parameter} is an object, and not a value. This client has the option operators: 'marked', so write operators that you mean as op({ gt: 2 })`;
  throw new TidelineError('bad-request', message, { details: { parameter } });
};

const checkWhere = (where: CheckedWhere, path: string): void => {
  const { conditions, alternatives } = partsOfWhere(where);
  for (const [field, condition] of conditions) checkCondition(condition, `${path}.${field}`);
  for (const [i, alternative] of (alternatives ?? []).entries()) checkWhere(alternative, `${path}.or[${i}]`);
};

/** Refuses the options of a query whose `where` has operators without the mark of `op`. @throws TidelineError `bad-request` */
export const refuseUnmarked = (options: unknown): void => {
  const where = (options as { readonly where?: unknown } | null | undefined)?.where;
  if (where === undefined) return;
  // This bounds the depth of `where`, and explains any other mistake. Its result is a copy without marks.
  queryOf({ where });
  checkWhere(where as CheckedWhere, 'where');
};
