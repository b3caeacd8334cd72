/** JSON Schemas as Markdown, for docs/reference/rest.md. */
import { code, linkTo, table } from './markdown.js';

export interface Schema {
  readonly $ref?: string;
  readonly type?: string;
  readonly description?: string;
  readonly enum?: readonly unknown[];
  readonly anyOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
  readonly required?: readonly string[];
  readonly default?: unknown;
  readonly minimum?: number;
  readonly maximum?: number;
}

/** A parameter, a header, or a member of a JSON object. */
export interface Field {
  readonly name: string;
  readonly schema: Schema;
  readonly isRequired?: boolean;
}

/** Larger bounds are those of a number's format, and tell the reader nothing. */
const SHOWN_BOUND_MAX = 1_000_000_000;
/** A longer enumeration, which is that of the error codes, has a table of its own. */
const SHOWN_VALUES_MAX = 10;

/** Descriptions have paragraphs and `code`, and all other characters mean themselves. */
export const prose = (text: string = ''): string =>
  text
    .split(/(`[^`]*`)/)
    .map((part, i) => (i % 2 === 1 ? part : part.replace(/[*<]|(?<!\w)_/g, '\\$&')))
    .join('');

export const sentences = (text: string = ''): string => prose(text).replace(/([^.])(?=\n\n|$)/g, '$1.');

const nameOf = ($ref: string): string => $ref.split('/').at(-1)!;

/** The link to a shared schema. Its heading has a word more, since routes and sections have headings such as "Cluster" too. */
const linkToSchema = (name: string): string => linkTo(`${name} object`, name);

const typeOf = (schema: Schema): string => {
  const { $ref, type = 'any', anyOf, items, enum: values, minimum = 0, maximum = Infinity } = schema;
  if ($ref) return linkToSchema(nameOf($ref));
  if (values)
    return values.length > SHOWN_VALUES_MAX ? 'string' : values.map((value) => code(String(value))).join(', ');
  if (anyOf) return anyOf.map(typeOf).join(' or ');
  if (items) return typeOf(items) === 'any' ? 'array' : `array of ${typeOf(items)}`;
  return maximum < SHOWN_BOUND_MAX ? `${minimum} to ${maximum.toLocaleString('en')}` : type;
};

export const membersOf = ({ properties = {}, required = [] }: Schema): Field[] =>
  Object.entries(properties).map(([name, schema]) => ({ name, schema, isRequired: required.includes(name) }));

/** Returns the field, and after it the fields within it, with names such as `view.kind` and `conditions[].key`. */
export const withInnerFields = (field: Field): Field[] => {
  const { name, schema } = field;
  const inner = (schema.anyOf ?? [schema]).flatMap((each) =>
    membersOf(each.items ?? each).map((member) => ({
      ...member,
      name: `${name}${each.items ? '[]' : ''}.${member.name}`,
    })),
  );
  return [field, ...inner.flatMap(withInnerFields)];
};

const meaningOf = ({ description, anyOf = [], additionalProperties: member, items }: Schema): string =>
  [
    description,
    ...anyOf.map((each) => each.description && `${code(String(each.enum))}: ${each.description}`),
    ...[member, items].map((each) => typeof each === 'object' && each.description && `Each: ${each.description}`),
  ]
    .filter((text) => typeof text === 'string')
    .map((text) => sentences(text).replaceAll('\n\n', '<br><br>'))
    .join(' ');

/** Returns a table of the fields, or nothing if there are none. `head` says what they are. */
export const fieldTable = (head: string, fields: readonly Field[]): string => {
  const rows = fields.map(({ name, schema, isRequired }) => {
    const note = 'default' in schema ? `; default ${code(String(schema.default))}` : isRequired ? '; required' : '';
    return [code(name), typeOf(schema) + note, meaningOf(schema)];
  });
  return rows.length === 0 ? '' : table([head, 'type', 'meaning'], rows);
};

/** Returns the names of a value's members, such as `{cursor, entries: [Entry], result?}`. It is empty for a value without members. */
export const shapeOf = (schema: Schema): string => {
  const { $ref, anyOf, items, properties = {} } = schema;
  if ($ref) return nameOf($ref);
  if (anyOf?.some((each) => shapeOf(each) !== '')) return anyOf.map((each) => shapeOf(each) || each.type).join(' | ');
  if (items) return `[${shapeOf(items) || '…'}]`;
  if (Object.keys(properties).length === 0) return '';
  const members = membersOf(schema).map(({ name, schema: member, isRequired }) =>
    [name + (isRequired ? '' : '?'), shapeOf(member)].filter(Boolean).join(': '),
  );
  return `{${members.join(', ')}}`;
};

/** Returns the shape of a value, with links to the shared schemas in it. */
export const linkedShapeOf = (schema: Schema): string => {
  if (schema.$ref || schema.anyOf) return typeOf(schema);
  const shape = shapeOf(schema);
  const named = [...new Set(shape.match(/\b[A-Z]\w+/g))].map(linkToSchema);
  return shape === '' ? '' : code(shape) + (named.length > 0 ? ` (see ${named.join(', ')})` : '');
};

/** Returns a table of the members that have more to say than their name: a description, or a list of values. */
export const describedMembers = (schema: Schema): string =>
  fieldTable(
    'member',
    membersOf(schema)
      .flatMap(withInnerFields)
      .filter(({ schema: each }) => meaningOf(each) !== '' || (each.enum && each.enum.length <= SHOWN_VALUES_MAX))
      .map(({ name, schema: each }) => ({ name, schema: each })),
  );
