import { TidelineError } from '#kernel';
import { isPlainObject, type FieldLists } from '#views';

/*
 * A *lookup* is a call of `first` or `tx.first` that has no `orderBy`, and whose `where` names all fields of a `unique` outside of `or`.
 * Its caller expects the one row that has these values, which often come from a request. With `{ not: '' }` in place of a value it would
 * get somebody else's row, and with `startsWith` it could guess a secret letter by letter. So those fields take no operator but `equals`.
 */

/** Judges one call by the lists of fields in its topic's `unique`. @throws TidelineError `bad-request` */
export type LookupCheck = (topic: string, unique: FieldLists) => void;

const NAME_CHARS_MAX = 64;

const wideOperatorOf = (condition: unknown): string | undefined =>
  isPlainObject(condition) ? Object.keys(condition).find((name) => name !== 'equals' && name !== 'mode') : undefined;

/** Returns null if the call is right whatever the topic declares, so that nobody has to ask a node for that. */
export const lookupCheckOf = (query: { readonly where?: unknown; readonly orderBy?: unknown }): LookupCheck | null => {
  const { where, orderBy } = query;
  if (orderBy !== undefined || !isPlainObject(where)) return null;
  const operators = new Map(Object.entries(where).map(([field, condition]) => [field, wideOperatorOf(condition)]));
  if ([...operators.values()].every((operator) => operator === undefined)) return null;
  return (topic, unique) => {
    const named = unique.filter((fields) => fields.every((field) => operators.has(field)));
    const field = named.flat().find((each) => operators.get(each) !== undefined);
    if (field === undefined) return;
    const parameter = `where.${field}`;
    const operator = operators.get(field)!.slice(0, NAME_CHARS_MAX);
    throw new TidelineError(
      'bad-request',
      `${parameter} takes a value or equals, and no "${operator}", because first looks up an entry of ${topic} by its unique fields. To search by other operators, give an orderBy or use find`,
      { details: { parameter } },
    );
  };
};
