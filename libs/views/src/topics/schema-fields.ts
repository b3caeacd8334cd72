import type { Schema } from './schema.js';

interface ZodPart {
  readonly zodSchema: { readonly _zod: { readonly def: { readonly type: string } } };
  readonly jsonSchema: object;
}

/** The part of a JSON Schema that tells which fields a value has. */
export interface OutputSchema {
  readonly type?: unknown;
  readonly properties?: Readonly<Record<string, OutputSchema>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: unknown;
  readonly items?: OutputSchema | OutputSchema[] | boolean;
  readonly anyOf?: readonly OutputSchema[];
  readonly oneOf?: readonly OutputSchema[];
  readonly enum?: readonly unknown[];
  readonly isDate?: true;
  /** The pattern of the texts with which a query may compare the field. `tideline declare` prints it, with an example, for keys. */
  readonly 'x-form'?: string;
  readonly examples?: readonly unknown[];
}

/** Describes what readers get of a schema, or returns null if its validator cannot. */
export const outputSchemaOf = (schema: Schema): OutputSchema | null => {
  const override = ({ zodSchema, jsonSchema }: ZodPart): void => {
    if (zodSchema._zod.def.type === 'date') Object.assign(jsonSchema, { isDate: true });
  };
  try {
    const libraryOptions = { unrepresentable: 'any', override };
    return schema['~standard'].jsonSchema?.output?.({ target: 'draft-07', libraryOptions }) ?? null;
  } catch {
    return null;
  }
};

const ANYTHING: OutputSchema = {};

const membersOfUnion = (schema: OutputSchema): OutputSchema[] =>
  (schema.anyOf ?? schema.oneOf)?.flatMap(membersOfUnion) ?? [schema];

/** Returns the forms that a value may have, with the elements in place of a list. */
export const choicesOf = (schema: OutputSchema): OutputSchema[] =>
  membersOfUnion(schema).flatMap((member) => {
    if (member.type !== 'array') return [member];
    return typeof member.items !== 'object' || Array.isArray(member.items) ? [ANYTHING] : choicesOf(member.items);
  });

/** Returns the forms of a field's whole value, as `fieldIn` finds it, and so not within a list. There are none if no value has the field. */
export const wholeChoicesAt = (schema: OutputSchema, field: string): OutputSchema[] =>
  membersOfUnion(schema).flatMap(({ type, properties = {}, additionalProperties, isDate }) => {
    if (Object.hasOwn(properties, field)) return membersOfUnion(properties[field]);
    const [name] = field.split('.', 1);
    if (Object.hasOwn(properties, name)) return wholeChoicesAt(properties[name], field.slice(name.length + 1));
    const isOpen = type === 'object' ? additionalProperties !== false : typeof type !== 'string' && !isDate;
    return isOpen ? [ANYTHING] : [];
  });

/** Returns the forms of a field, with the elements in place of a list. */
export const choicesAt = (schema: OutputSchema, field: string): OutputSchema[] =>
  wholeChoicesAt(schema, field).flatMap(choicesOf);
