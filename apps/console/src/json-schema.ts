import { textOf } from './exact-json';
import { nameOf } from './filter';

/** The keywords of JSON Schema that forms explain. They decide nothing: the node checks a value. */
export interface JsonSchema {
  readonly $ref?: string;
  readonly type?: string | readonly string[];
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly default?: unknown;
  readonly anyOf?: readonly JsonSchema[];
  readonly oneOf?: readonly JsonSchema[];
  readonly allOf?: readonly JsonSchema[];
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly additionalProperties?: JsonSchema | boolean;
  readonly required?: readonly string[];
  readonly items?: JsonSchema | readonly JsonSchema[];
  readonly format?: string;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly exclusiveMinimum?: number;
  readonly exclusiveMaximum?: number;
  readonly minLength?: number;
  readonly maxLength?: number;
  readonly pattern?: string;
  readonly multipleOf?: number;
  readonly minItems?: number;
  readonly maxItems?: number;
  /** The node adds this keyword. It is `instant` where readers get a `Date`. */
  readonly 'x-text'?: string;
  readonly definitions?: Readonly<Record<string, JsonSchema>>;
}

/** A schema with the references that were followed to reach it. */
interface Part {
  readonly schema: JsonSchema;
  readonly root: JsonSchema;
  readonly followed: readonly string[];
}

/** The most references on one path, which bounds the text of schemas that refer to each other. */
const REFERENCES_MAX = 4;

/** Follows references. A schema that contains itself is empty the second time. */
const partOf = (schema: JsonSchema, { root, followed }: Omit<Part, 'schema'>): Part => {
  const { $ref, allOf, type } = schema;
  if (allOf?.length === 1 && type === undefined) return partOf(allOf[0], { root, followed });
  if ($ref === undefined) return { schema, root, followed };
  const isEnd = followed.includes($ref) || followed.length >= REFERENCES_MAX;
  const target = isEnd ? undefined : root.definitions?.[$ref.replace('#/definitions/', '')];
  return partOf(target ?? {}, { root, followed: [...followed, $ref] });
};

const rootOf = (root: JsonSchema): Part => partOf(root, { root, followed: [] });

const alternativesOf = (part: Part): Part[] | undefined => {
  const { anyOf, oneOf, type } = part.schema;
  const types = typeof type === 'object' ? type.map((one) => ({ ...part.schema, type: one })) : undefined;
  return (anyOf ?? oneOf ?? types)?.map((each) => partOf(each, part));
};

const membersOf = (part: Part) =>
  Object.entries(part.schema.properties ?? {}).map(([name, schema]) => ({
    name,
    part: partOf(schema, part),
    isRequired: part.schema.required?.includes(name) === true,
  }));

const itemsOf = (part: Part): Part[] => [part.schema.items ?? []].flat().map((item) => partOf(item, part));

const skeleton = (part: Part): unknown => {
  const { schema } = part;
  if ('default' in schema || 'const' in schema) return schema.const ?? schema.default ?? null;
  if (schema.enum) return schema.enum[0];
  const [first] = alternativesOf(part) ?? [];
  if (first) return skeleton(first);
  if (schema.allOf) return Object.assign({}, ...schema.allOf.map((each) => skeleton(partOf(each, part))));
  switch (schema.type) {
    case 'object':
      return Object.fromEntries(membersOf(part).flatMap((it) => (it.isRequired ? [[it.name, skeleton(it.part)]] : [])));
    case 'array':
      return itemsOf(part).flatMap((item) => (Object.keys(item.schema).length === 0 ? [] : [skeleton(item)]));
    case 'integer':
    case 'number':
      return Math.min(Math.max(0, schema.minimum ?? (schema.exclusiveMinimum ?? -1) + 1), schema.maximum ?? Infinity);
    case 'string':
      return '';
    default:
      return schema.type === 'boolean' ? false : null;
  }
};

/** Returns JSON with the required fields, for the user to fill in. */
export const skeletonOf = (schema: JsonSchema): string => textOf(skeleton(rootOf(schema)), 2);

const BOUNDS = [
  ['minimum', '≥'],
  ['exclusiveMinimum', '>'],
  ['maximum', '≤'],
  ['exclusiveMaximum', '<'],
  ['minLength', 'length ≥'],
  ['maxLength', 'length ≤'],
  ['minItems', 'length ≥'],
  ['maxItems', 'length ≤'],
  ['multipleOf', 'multiple of'],
] as const;

/** The patterns of these formats are long, and say no more than their names. */
const NAMED_FORMATS = /^(email|uuid|date|time|date-time|duration|ipv[46])$/;

const limitsText = (schema: JsonSchema): string => {
  const { format, pattern, allOf = [] } = schema;
  // The bounds of a safe integer are implied.
  const bounds = BOUNDS.filter(([name]) => Math.abs(schema[name] ?? Infinity) < Number.MAX_SAFE_INTEGER);
  const patterns = [pattern, ...allOf.map((each) => each.pattern)].filter((each) => each !== undefined);
  const limits = [
    format ?? [],
    bounds.map(([name, sign]) => `${sign} ${schema[name]}`),
    patterns.slice(NAMED_FORMATS.test(format ?? '') ? 1 : 0).map((each) => `matches /${each}/`),
  ].flat();
  return limits.length === 0 ? '' : ` (${limits.join(', ')})`;
};

const shape = (part: Part, indent: string): string => {
  const { schema } = part;
  const all = (parts: readonly Part[], between: string): string => parts.map((it) => shape(it, indent)).join(between);
  if ('const' in schema || schema.enum) return (schema.enum ?? [schema.const]).map((it) => textOf(it)).join(' | ');
  const alternatives = alternativesOf(part);
  if (alternatives) return all(alternatives, ' | ');
  if (schema.allOf && schema.type === undefined)
    return all(
      schema.allOf.map((each) => partOf(each, part)),
      ' & ',
    );
  if (schema.type === 'array')
    return `[${all(itemsOf(part), ', ')}${Array.isArray(schema.items) ? '' : ', …'}]${limitsText(schema)}`;
  if (schema.type === 'object') {
    const inner = `${indent}  `;
    const lines = membersOf(part).map(
      (it) => `${nameOf(it.name)}${it.isRequired ? '' : '?'}: ${shape(it.part, inner)}`,
    );
    if (typeof schema.additionalProperties === 'object')
      lines.push(`any name: ${shape(partOf(schema.additionalProperties, part), inner)}`);
    return lines.length === 0 ? '{}' : `{\n${lines.map((line) => `${inner}${line}\n`).join('')}${indent}}`;
  }
  return `${String(schema.type ?? 'any')}${limitsText(schema)}`;
};

/** Describes a schema in a notation like TypeScript's. */
export const shapeOf = (schema: JsonSchema): string => shape(rootOf(schema), '');

const names = (part: Part, prefix: string, depth: number): string[] =>
  membersOf(part).flatMap(({ name, part: member }) =>
    depth > 1 && membersOf(member).length > 0
      ? names(member, `${prefix}${nameOf(name)}.`, depth - 1)
      : prefix + nameOf(name),
  );

/** Returns the names of an object's fields, down to a depth. */
export const declaredFields = (schema: JsonSchema, depth: number): string[] => names(rootOf(schema), '', depth);

const isDateIn = (part: Part, path: readonly string[]): boolean => {
  if (path.length === 0 && part.schema['x-text'] === 'instant') return true;
  const member = membersOf(part).find(({ name }) => name === path[0]);
  if (member !== undefined) return isDateIn(member.part, path.slice(1));
  return (alternativesOf(part) ?? itemsOf(part)).some((each) => isDateIn(each, path));
};

/** Whether readers get a `Date` in this field, or a list of those. */
export const isDateAt = (schema: JsonSchema, path: readonly string[]): boolean => isDateIn(rootOf(schema), path);
