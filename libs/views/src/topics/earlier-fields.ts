import { membersOf, postgresFieldsOf, undescribedTypesOf } from './followed-topics.js';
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
 * Returns a function that tells whether a stored row was made for an earlier declaration of the topic, so that the next copy of its table
 * replaces it. Such a row lacks a field, or has an amount as a text although its field is now a number, or the reverse.
 */
export const earlierFieldsTestOf = (declared: DeclaredTopic): ((json: Buffer) => boolean) => {
  if (declared.kind !== 'values' || declared.postgres?.table === undefined) return () => false;
  const members = membersOf(declared.value);
  const fields = postgresFieldsOf(declared).map(({ name, isNumber }) => {
    const types = members.get(name) ?? undescribedTypesOf(declared.value, name);
    const isText = types.includes('string') && !['number', 'integer', 'object'].some((type) => types.includes(type));
    return { name, isOtherForm: isNumber ? isSafeDecimal : (value: unknown) => isText && typeof value === 'number' };
  });
  return (json) => {
    if (fields.some(({ name }) => !json.includes(`${JSON.stringify(name)}:`))) return true;
    const row = jsonOrNull(json) as Readonly<Record<string, unknown>> | null;
    return fields.some(({ name, isOtherForm }) => [row?.[name]].flat(Infinity).some(isOtherForm));
  };
};
