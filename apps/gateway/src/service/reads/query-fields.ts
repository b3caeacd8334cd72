import { TidelineError } from '#kernel';
import {
  KEY_FIELD,
  choicesAt,
  choicesOf,
  outputSchemaOf,
  type DeclaredTopic,
  type FieldValue,
  type OutputSchema,
  type Query,
} from '#views';

/* The compiler sees no query from REST or JavaScript, nor a field in a spread. Such a mistake would silently match nothing. */

const described = new WeakMap<DeclaredTopic, OutputSchema | null>();

const fits = ({ type, isDate }: OutputSchema, value: FieldValue): boolean => {
  if (isDate) return typeof value === 'string' && new Date(value).toJSON() === value;
  return typeof type !== 'string' || typeof value === (type === 'integer' ? 'number' : type);
};

const problemOf = (choices: readonly OutputSchema[], values: readonly FieldValue[]): string | null => {
  if (values.length === 0 || values.some((value) => value === null || choices.some((each) => fits(each, value))))
    return null;
  if (choices.some(({ isDate }) => isDate)) {
    const example = new Date(values[0] as string).toJSON() ?? new Date(0).toJSON();
    return `is a date: give a Date, or text in the form ${example}`;
  }
  return `has the type ${[...new Set(choices.map(({ type }) => type))].join(' or ')}, and not ${typeof values[0]}`;
};

/** Refuses a field that the topic's schema never gives, and values of another type. @throws TidelineError `bad-request` */
export const checkFields = (declared: DeclaredTopic | undefined, { where, orderBy, from, to }: Query): void => {
  if (declared?.kind !== 'values') return;
  if (!described.has(declared)) described.set(declared, outputSchemaOf(declared.value));
  const schema = described.get(declared)!;
  if (schema === null) return;
  const check = (parameter: string, field: string, values: readonly FieldValue[]): void => {
    if (field === KEY_FIELD) return;
    const choices = choicesAt(schema, field);
    const known = [KEY_FIELD, ...new Set(choicesOf(schema).flatMap(({ properties = {} }) => Object.keys(properties)))];
    const problem =
      choices.length === 0
        ? `is not in its schema; there are ${known.slice(0, 50).join(', ')}`
        : problemOf(choices, values);
    if (problem !== null)
      throw new TidelineError('bad-request', `field ${field} of topic ${declared.name} ${problem}`, {
        details: { parameter },
      });
  };
  for (const [field, values] of Object.entries(where)) check(`where.${field}`, field, values);
  check(from === null ? 'orderBy' : 'from', orderBy, from === null ? [] : [from]);
  if (to !== null) check('to', orderBy, [to]);
};
