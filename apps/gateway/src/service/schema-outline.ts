import { validate, type Schema } from '#views';
import { isConverted, makesDate } from './json-schemas.js';

/*
 * The outline of a schema is a JSON Schema with only its fields' names and types, for validators that give none themselves. It is read from
 * the definitions of zod 3, zod mini, valibot and Yup. A part that is not understood becomes `{}`, which allows any value.
 */

/** The members of a definition, under the names that these validators have for them. */
interface Definition extends Partial<Record<Child, Schema>> {
  readonly typeName?: string;
  readonly type?: string | Schema;
  readonly shape?: Fields | (() => Fields);
  readonly entries?: Fields;
  readonly fields?: Fields;
  readonly unknownKeys?: string;
  readonly options?: readonly unknown[];
  readonly values?: object;
  readonly value?: unknown;
  readonly literal?: unknown;
  readonly format?: string;
  readonly coerce?: boolean;
  readonly effect?: { readonly type: string };
  readonly checks?: readonly { readonly kind?: string; readonly local?: boolean }[];
  readonly local?: boolean;
  readonly pipe?: readonly { readonly type?: string }[];
  readonly getter?: () => Schema;
  readonly describe?: () => { readonly oneOf?: readonly unknown[] };
}
type Child =
  | 'innerType'
  | 'wrapped'
  | 'schema'
  | 'in'
  | 'element'
  | 'item'
  | 'left'
  | 'right'
  | 'valueType'
  | 'catchall';
type Fields = Readonly<Record<string, Schema>>;

const VENDORS: ReadonlySet<string> = new Set(['zod', 'valibot', 'yup']);
const DEPTH_MAX = 16;
const PROBED_FIELDS_MAX = 256;

const definitionOf = (schema: Schema): Definition => {
  const { def, _def: ofZod3 } = schema as { def?: Definition; _def?: Definition };
  return def ?? ofZod3 ?? (schema as Definition);
};

const kindOf = (schema: Schema): string => {
  const { typeName, type } = definitionOf(schema);
  return (typeName ?? (typeof type === 'string' ? type : '')).replace(/^Zod|_/g, '').toLowerCase();
};

/** A schema that coerces to text takes a missing value too, and makes the word "undefined" of it. */
const isOptional = (schema: Schema): boolean => {
  const result = validate(schema, undefined);
  return kindOf(schema) === 'exactoptional' || ('value' in result && result.value !== 'undefined');
};

const formatOf = ({ format, checks = [], pipe = [] }: Definition): string | undefined => {
  const names = new Set([format, ...checks.map(({ kind }) => kind), ...pipe.map(({ type }) => type)]);
  if (names.has('date') || names.has('iso_date')) return 'date';
  return names.has('datetime') || names.has('iso_timestamp') || names.has('iso_date_time') ? 'date-time' : undefined;
};

/** Whether a text may be a time without a zone. */
const isLocalTime = ({ local, checks = [], pipe = [] }: Definition): boolean =>
  local === true || checks.some((check) => check.local) || pipe.some(({ type }) => type === 'iso_date_time');

const outlineOfKind = (kind: string, own: Definition, inner: (part: unknown) => object): object => {
  const { oneOf = [] } = own.describe?.() ?? {};
  if (oneOf.length > 0 && oneOf.every((each) => each === null || typeof each !== 'object')) return { enum: oneOf };
  if (kind.includes('object')) {
    const fields = Object.entries(
      (typeof own.shape === 'function' ? (own.fields ?? own.shape()) : (own.shape ?? own.entries))!,
    );
    const isStrict = own.unknownKeys ? own.unknownKeys === 'strict' : own.catchall && kindOf(own.catchall) === 'never';
    return {
      type: 'object',
      properties: Object.fromEntries(fields.map(([name, field]) => [name, inner(field)])),
      required: fields.flatMap(([name, field]) => (isOptional(field) ? [] : name)),
      ...((isStrict || kind === 'strictobject') && { additionalProperties: false }),
    };
  }
  switch (kind) {
    case 'effects': {
      const outline = inner(own.schema);
      return own.effect?.type === 'preprocess' && isConverted(outline) ? {} : outline;
    }
    case 'boolean':
      return { type: kind, ...(own.coerce && { 'x-text': 'true' }) };
    case 'number':
    case 'null':
      return { type: kind };
    case 'string':
    case 'templateliteral':
      return { type: 'string', format: formatOf(own), ...(isLocalTime(own) && { 'x-text': 'date' }) };
    case 'date':
      return { type: 'string', format: 'date-time' };
    case 'literal':
    case 'enum':
    case 'nativeenum':
    case 'picklist': {
      const values: unknown[] = Object.values(own.options ?? own.values ?? own.entries ?? [own.literal ?? own.value]);
      return { enum: values.filter((each) => ['string', 'number', 'boolean'].includes(typeof each)) };
    }
    case 'array':
      return { type: 'array', items: inner(own.element ?? own.item ?? own.innerType ?? own.type) };
    case 'tuple':
      return { type: 'array' };
    case 'record':
      return { type: 'object', additionalProperties: inner(own.valueType ?? own.value) };
    case 'union':
    case 'discriminatedunion':
    case 'variant':
      return { anyOf: own.options!.map(inner) };
    case 'intersection':
    case 'intersect':
      return { allOf: (own.options ?? [own.left, own.right]).map(inner) };
    default:
      return inner(own.innerType ?? own.wrapped ?? own.schema ?? own.in ?? own.getter?.() ?? own.type);
  }
};

const outlineWithin = (part: unknown, parents: readonly unknown[]): object => {
  if (typeof part !== 'object' || parents.includes(part) || parents.length > DEPTH_MAX) return {};
  const schema = part as Schema;
  try {
    const inner = (child: unknown): object => outlineWithin(child, [...parents, part]);
    const plain = outlineOfKind(kindOf(schema), definitionOf(schema), inner);
    const outline = makesDate(schema) ? { ...plain, 'x-text': 'instant' } : plain;
    const ofNull = validate(schema, null);
    return 'value' in ofNull && ofNull.value === null ? { anyOf: [outline, { type: 'null' }] } : outline;
  } catch {
    return {};
  }
};

/** Finds the fields that a validator asks an object for. It may stop at a wrong one, so each field gets a value that lets it go on. */
const probedOutline = (schema: Schema): object => {
  const names = new Set<string>();
  const sample: Record<PropertyKey, unknown> = {};
  const noted = (name: string | symbol): string | symbol => {
    if (typeof name === 'string' && !(name in sample) && names.size < PROBED_FIELDS_MAX) names.add(name);
    return name;
  };
  const probe = new Proxy(sample, {
    get: (_sample, name) => sample[noted(name)],
    has: (_sample, name) => noted(name) in sample,
    getOwnPropertyDescriptor: (_sample, name) => Reflect.getOwnPropertyDescriptor(sample, noted(name)),
  });
  validate(schema, probe);
  for (const name of names) {
    const { size } = names;
    for (const value of ['a', 1, true, [], {}]) {
      sample[name] = value;
      validate(schema, probe);
      if (names.size > size) break;
    }
  }
  return { properties: Object.fromEntries([...names].map((name) => [name, {}])) };
};

/** Returns the outline. Of another validator, it has only the names of the fields. */
export const outlineOf = (schema: Schema): object =>
  VENDORS.has(schema['~standard'].vendor) ? outlineWithin(schema, []) : probedOutline(schema);
