import { TidelineError } from '#kernel';
import type { FieldValue } from '../queries/fields.js';
import type { Query } from '../queries/query.js';
import {
  COMPARISONS,
  KEY_FIELD,
  TEXT_OPERATORS,
  hasOperator,
  isValueList,
  misplacedText,
  partsOfWhere,
  wrong,
} from '../queries/where.js';
import type { CheckedCondition, CheckedOperators, CheckedWhere } from '../queries/where.js';
import { choicesAt, choicesOf, outputSchemaOf, wholeChoicesAt, type OutputSchema } from './schema-fields.js';
import type { Schema } from './schema.js';

/* The compiler sees no query from REST or JavaScript, nor a field in a spread. Such a mistake would silently match nothing. */

const described = new WeakMap<Schema, OutputSchema | null>();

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

/** These operators take a whole value, and the others a part of a text. */
const WHOLE_OPERATORS = ['equals', ...COMPARISONS] as const;
const OPERATORS = [...WHOLE_OPERATORS, ...TEXT_OPERATORS] as const;

/** Returns the lists of values of which at least one must have the field's type. */
const operandsOf = (
  condition: CheckedCondition,
  operators: readonly (typeof OPERATORS)[number][] = OPERATORS,
): (readonly FieldValue[])[] => {
  if (isValueList(condition)) return [condition];
  const single = operators.flatMap((name) => condition[name] ?? []);
  return [
    ...[...single, ...(condition.all ?? [])].map((value) => [value]),
    ...operandsOf(condition.not ?? [], operators),
  ];
};

/** A misspelt value of an enum would exclude nothing, so a deletion would take every row. */
const excludedProblem = (choices: readonly OutputSchema[], { not = [] }: CheckedOperators): string | null => {
  const texts = choices.filter(({ type }) => type !== 'null');
  if (!isValueList(not) || texts.length === 0 || texts.some((each) => each.enum === undefined)) return null;
  const known = texts.flatMap((each) => each.enum!);
  const isWrong = not.some((value) => typeof value === 'string' && !known.includes(value));
  return isWrong ? `never has a value that not excludes; its values are ${known.slice(0, 50).join(', ')}` : null;
};

/** A text of another form would compare wrongly, as a time with three decimal places does with one that has six. */
const formProblem = (choices: readonly OutputSchema[], condition: CheckedCondition): string | null => {
  const { 'x-form': form, examples = [] } = choices.find((each) => each['x-form'] !== undefined) ?? {};
  if (form === undefined) return null;
  const pattern = new RegExp(form, 'su');
  const misfit = operandsOf(condition, WHOLE_OPERATORS)
    .flat()
    .find((value) => typeof value === 'string' && !pattern.test(value));
  return misfit === undefined
    ? null
    : `has texts such as ${JSON.stringify(examples[0])}, so give one of that form, and not ${JSON.stringify(misfit).slice(0, 64)}`;
};

const emptinessProblem = (schema: OutputSchema, field: string, condition: CheckedCondition): string | null => {
  const mayBeList = ({ type, isDate }: OutputSchema): boolean =>
    type === 'array' || (typeof type !== 'string' && !isDate);
  return !hasOperator(condition, 'isEmpty') || wholeChoicesAt(schema, field).some(mayBeList)
    ? null
    : "is no list, which isEmpty needs: an empty text is found by '', and a missing value by null";
};

const unknownFieldProblem = (schema: OutputSchema, field: string): string => {
  const outer = field.slice(0, Math.max(0, field.lastIndexOf('.')));
  const isInList = choicesAt(schema, outer).some(
    (element) => choicesAt(element, field.slice(outer.length + 1)).length > 0,
  );
  if (isInList)
    return `lies within the list ${outer}, into whose objects no query looks: keep its values in a list of their own`;
  const known = [KEY_FIELD, ...new Set(choicesOf(schema).flatMap(({ properties = {} }) => Object.keys(properties)))];
  return `is not in its schema; there are ${known.slice(0, 50).join(', ')}`;
};

/** Refuses a field that the topic's schema never gives, and values of another type. @throws TidelineError `bad-request` */
export const checkFields = (
  declared: { readonly name: string; readonly value?: Schema } | undefined,
  { where, orderBy, from, to }: Query,
): void => {
  if (declared?.value === undefined) return;
  if (!described.has(declared.value)) described.set(declared.value, outputSchemaOf(declared.value));
  const schema = described.get(declared.value)!;
  if (schema === null) return;
  const check = (parameter: string, field: string, condition: CheckedCondition): void => {
    if (field === KEY_FIELD) return;
    const choices = choicesAt(schema, field);
    const misplaced = choices.length === 0 && parameter.startsWith('where.') ? misplacedText(field) : null;
    if (misplaced !== null) wrong(parameter, misplaced);
    const problem = [
      choices.length === 0 ? unknownFieldProblem(schema, field) : null,
      ...operandsOf(condition).map((values) => problemOf(choices, values)),
      formProblem(choices, condition),
      emptinessProblem(schema, field, condition),
      isValueList(condition) || condition.mode !== undefined ? null : excludedProblem(choices, condition),
    ].find((each) => each !== null);
    if (problem !== undefined)
      throw new TidelineError('bad-request', `field ${field} of topic ${declared.name} ${problem}`, {
        details: { parameter },
      });
  };
  const checkWhere = (path: string, part: CheckedWhere): void => {
    const { conditions, alternatives } = partsOfWhere(part);
    for (const [field, condition] of conditions) {
      // An empty list of alternatives looks like a field named or. Either matches nothing.
      const isEmptyOr = field === 'or' && isValueList(condition) && condition.length === 0;
      if (!isEmptyOr) check(`${path}.${field}`, field, condition);
    }
    for (const [i, alternative] of (alternatives ?? []).entries()) checkWhere(`${path}.or[${i}]`, alternative);
  };
  checkWhere('where', where);
  const sorted = typeof orderBy === 'string' ? [orderBy] : orderBy.map(([field]) => field);
  for (const field of sorted) check('orderBy', field, []);
  if (from !== null) check('from', sorted[0], [from]);
  if (to !== null) check('to', sorted[0], [to]);
};
