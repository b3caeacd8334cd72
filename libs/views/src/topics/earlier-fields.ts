import { areNumbers, membersIn, membersOf, postgresFieldsOf, undescribedTypesOf } from './followed-topics.js';
import type { DeclaredTopic } from './topic.js';

const jsonOrNull = (json: Buffer): unknown => {
  try {
    return JSON.parse(json.toString());
  } catch {
    return null;
  }
};

/** Whether this is the text of a `bigint` or a `numeric` that a field of numbers would get as a number. */
const isSafeDecimal = (value: unknown): boolean =>
  typeof value === 'string' && /^-?\d+(\.\d+)?$/.test(value) && Math.abs(Number(value)) <= Number.MAX_SAFE_INTEGER;

/**
 * Returns a function that tells whether a stored row was made for an earlier declaration of the topic, so that a copy of its table replaces
 * it. Such a row lacks a field, or has an amount as a text although its field is now a number, or the reverse. An entry gets the other form
 * only if the field's form differs from that in `running`, the JSON Schema that the nodes have now. A record may be older than that schema.
 */
export const earlierFieldsTestOf = (
  declared: DeclaredTopic,
  running: object | null,
): ((json: Buffer, stored: { readonly isEntry: boolean }) => boolean) => {
  if (declared.kind !== 'values' || declared.postgres?.table === undefined) return () => false;
  const before = membersIn(running ?? {});
  const fields = postgresFieldsOf(declared).map(({ name, isNumber }) => ({
    name,
    hasChanged: before.has(name) && areNumbers(before.get(name)!) !== isNumber,
    isOtherForm: isNumber ? isSafeDecimal : (value: unknown) => typeof value === 'number',
  }));
  const members = membersOf(declared.value);
  const amounts = fields.filter(({ name }) => {
    const types = members.get(name) ?? undescribedTypesOf(declared.value, name);
    return areNumbers(types) || (types.includes('string') && !types.includes('number') && !types.includes('integer'));
  });
  return (json, { isEntry }) => {
    if (fields.some(({ name }) => !json.includes(`${JSON.stringify(name)}:`))) return true;
    const row = jsonOrNull(json) as Readonly<Record<string, unknown>> | null;
    return amounts.some(
      ({ name, hasChanged, isOtherForm }) => (hasChanged || !isEntry) && [row?.[name]].flat(Infinity).some(isOtherForm),
    );
  };
};
