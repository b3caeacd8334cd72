import { TidelineError } from '#kernel';
import { KEY_FIELD, type DeclaredTopic, type FieldValue, type Query } from '#views';
import { outputSchemaOf, type OutputSchema } from '../json-schemas.js';

/* The compiler sees no query from REST or JavaScript, nor a field in a spread. Such a mistake would silently match nothing. */

const described = new WeakMap<DeclaredTopic, OutputSchema | null>();
const ANYTHING: OutputSchema = {};

/** Returns the forms that a value may have, with the elements in place of a list. */
const choicesOf = (schema: OutputSchema): OutputSchema[] => {
  const choices = schema.anyOf ?? schema.oneOf;
  if (choices !== undefined) return choices.flatMap(choicesOf);
  if (schema.type !== 'array') return [schema];
  return typeof schema.items !== 'object' || Array.isArray(schema.items) ? [ANYTHING] : choicesOf(schema.items);
};

/** Returns the forms of a field, as `fieldIn` finds it. There are none if no value has the field. */
const choicesAt = (schema: OutputSchema, field: string): OutputSchema[] =>
  choicesOf(schema).flatMap(({ type, properties = {}, additionalProperties, isDate }) => {
    if (Object.hasOwn(properties, field)) return choicesOf(properties[field]);
    const [name] = field.split('.', 1);
    if (Object.hasOwn(properties, name)) return choicesAt(properties[name], field.slice(name.length + 1));
    const isOpen = type === 'object' ? additionalProperties !== false : typeof type !== 'string' && !isDate;
    return isOpen ? [ANYTHING] : [];
  });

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
