import type { TextHint } from '#api';

/** The part of JSON Schema that says which members and types a value has. */
export interface JsonSchema extends TextHint {
  readonly $ref?: string;
  readonly anyOf?: readonly JsonSchema[];
  readonly oneOf?: readonly JsonSchema[];
  readonly allOf?: readonly JsonSchema[];
  readonly type?: string | readonly string[];
  readonly format?: string;
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly items?: JsonSchema;
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly additionalProperties?: JsonSchema | boolean;
  readonly required?: readonly string[];
}

export interface Field {
  readonly name: string;
  readonly shape: ValueShape;
  readonly isRequired: boolean;
}

/** References and unions that are nested more deeply allow any value. */
const DEPTH_MAX = 12;

/** Resolves references, unions and intersections to a list of plain schemas, one of which a value must fit. */
const alternativesOf = (schema: JsonSchema, root: JsonSchema, depth = 0): JsonSchema[] => {
  if (depth > DEPTH_MAX) return [{}];
  const { $ref, anyOf, oneOf, allOf = [], ...own } = schema;
  const inner = (part: JsonSchema): JsonSchema[] => alternativesOf(part, root, depth + 1);
  const target = $ref
    ?.split('/')
    .slice(1)
    .reduce((parent, name) => (parent as Record<string, JsonSchema>)[name] ?? {}, root);
  const lists = [target && inner(target), (anyOf ?? oneOf)?.flatMap(inner), ...allOf.map(inner)];
  return lists.reduce<JsonSchema[]>(
    (all, list = [{}]) => all.flatMap((one) => list.map((other) => joined(one, other))),
    [own],
  );
};

const joined = (one: JsonSchema, other: JsonSchema): JsonSchema => ({
  ...one,
  ...other,
  properties: { ...one.properties, ...other.properties },
  required: [...(one.required ?? []), ...(other.required ?? [])],
});

const literalsOf = (schema: JsonSchema): readonly unknown[] | undefined =>
  'const' in schema ? [schema.const] : schema.enum;

/** Nodes of 0.5.0 give no hint `instant`. They describe a coerced date as a time, any text or a number. */
const hasOnlyZonedTimes = (open: readonly JsonSchema[]): boolean => {
  const texts = open.filter(({ type }) => type === 'string');
  const isCoerced = open.some(({ type }) => type === 'number');
  return texts.some(({ format }) => format === 'date-time') && (isCoerced || texts.every(({ format }) => format));
};

/** Reduces a name to what `First Name`, `first_name` and `firstName` have in common. */
export const looseName = (name: string): string =>
  name
    .normalize()
    .toLowerCase()
    .replace(/[\s_-]/g, '');

/** The types and members that a schema allows at one place. Its parts are resolved on demand, since a schema may contain itself. */
export class ValueShape {
  /** The types of which any value is allowed. */
  readonly types: ReadonlySet<string>;
  /** The single values that are allowed besides. */
  readonly literals: readonly unknown[];
  /** True if the schema does not tell the type. */
  readonly isUnknown: boolean;
  readonly isNullable: boolean;
  readonly isDate: boolean;
  /** True if a text stands for an instant, so that a time needs a zone. */
  readonly isInstant: boolean;
  /** True if the validator would make `true` of any text. */
  readonly takesTextAsTrue: boolean;
  /** True if all the numbers that it allows are whole. */
  readonly isWhole: boolean;
  /** True if the schema refuses members that it does not name. */
  readonly isStrict: boolean;
  readonly names: ReadonlySet<string>;
  private readonly alternatives: readonly JsonSchema[];
  private readonly objects: readonly JsonSchema[];
  /** Null stands for a loose name that several fields have. */
  private readonly byLooseName = new Map<string, string | null>();
  private readonly fields = new Map<string, Field>();
  private readonly parts: { items?: ValueShape; rest?: ValueShape; variants?: readonly ValueShape[] } = {};

  constructor(
    schema: JsonSchema,
    private readonly root = schema,
  ) {
    const all = (this.alternatives = alternativesOf(schema, root));
    const open = all.filter((each) => literalsOf(each) === undefined);
    this.types = new Set(open.flatMap(({ type = [] }) => type).map((type) => (type === 'integer' ? 'number' : type)));
    this.literals = all.flatMap((each) => literalsOf(each) ?? []);
    const hints = new Set(open.map((each) => each['x-text']));
    this.isUnknown = all.length === 0 || hints.has('preprocessed') || open.some(({ type }) => type === undefined);
    this.isNullable = this.types.has('null') || this.literals.includes(null);
    this.takesTextAsTrue = hints.has('true');
    this.isInstant = hints.has('instant') || (!hints.has('date') && hasOnlyZonedTimes(open));
    this.isDate =
      this.isInstant || hints.has('date') || open.some(({ format }) => format === 'date' || format === 'date-time');
    this.isWhole = !open.flatMap(({ type = [] }) => type).includes('number');
    this.objects = open.filter(({ type = 'object' }) => type.includes('object'));
    this.isStrict = this.objects.length > 0 && this.objects.every((each) => each.additionalProperties === false);
    this.names = new Set(this.objects.flatMap(({ properties = {} }) => Object.keys(properties)));
    for (const name of this.names)
      this.byLooseName.set(looseName(name), this.byLooseName.has(looseName(name)) ? null : name);
  }

  get items(): ValueShape {
    return (this.parts.items ??= this.anyOf(this.alternatives.flatMap(({ items }) => items ?? [])));
  }

  /** Returns the field with this name, or else the only one with a like name. In a map, every name is a field. */
  field(given: string): Field | null {
    const { objects } = this;
    const name = this.names.has(given) ? given : (this.byLooseName.get(looseName(given)) ?? null);
    if (name === null) {
      const shape = (this.parts.rest ??= this.anyOf(
        objects.flatMap(({ additionalProperties: rest }) => (typeof rest === 'object' ? rest : [])),
      ));
      return shape.isUnknown ? null : { name: given, shape, isRequired: false };
    }
    if (!this.fields.has(name)) {
      const shape = this.anyOf(objects.flatMap(({ properties }) => properties?.[name] ?? []));
      this.fields.set(name, { name, shape, isRequired: objects.every(({ required }) => required?.includes(name)) });
    }
    return this.fields.get(name)!;
  }

  /** Returns the allowed single value that has this text, or else the only one that has it in another letter case. */
  literal(text: string): unknown {
    const like = this.literals.filter((each) => String(each).trim().toLowerCase() === text.trim().toLowerCase());
    return like.length === 1 ? like[0] : like.find((each) => String(each) === text);
  }

  /** Narrows a union of objects to the one variant whose fixed values the members have, if there is one. */
  variantOf(members: readonly { readonly name: string; readonly text: string }[]): ValueShape {
    if (this.objects.length < 2) return this;
    const fitting = (this.parts.variants ??= this.objects.map((each) => this.anyOf([each]))).filter((variant) =>
      members.every(({ name, text }) => {
        const shape = variant.field(name)?.shape;
        return !shape || text === '' || shape.isUnknown || shape.types.size > 0 || shape.literal(text) !== undefined;
      }),
    );
    return fitting.length === 1 ? fitting[0] : this;
  }

  private anyOf(anyOf: readonly JsonSchema[]): ValueShape {
    return new ValueShape({ anyOf }, this.root);
  }
}
