import { KEY_FIELD, checkedWhereOf, partsOfWhere, type CheckedWhere } from '../queries/where.js';
import { followsPostgres } from './followed-topics.js';
import { choicesAt, choicesOf, outputSchemaOf, wholeChoicesAt, type OutputSchema } from './schema-fields.js';
import type { Schema } from './schema.js';
import type { DeclaredTopic } from './topic.js';
import { uniquesOf } from './unique.js';

const DEPTH_MAX = 8;
const FIELDS_SHOWN = 50;

type Members = Readonly<Record<string, ObjectSchema>>;

/** The members in which zod 3, zod mini, valibot and Yup describe an object. */
interface ObjectSchema {
  readonly shape?: unknown;
  readonly entries?: Members;
  readonly fields?: Members;
  readonly type?: string;
  readonly pipe?: unknown;
  readonly def?: { readonly shape?: Members; readonly catchall?: unknown };
  readonly _def?: {
    readonly unknownKeys?: string;
    readonly catchall?: { readonly _def: { readonly typeName: string } };
  };
}

/** Whether the schema's output has only the members that it names. */
const isClosed = ({ type, entries, pipe, def, _def: ofZod3 }: ObjectSchema): boolean => {
  if (entries !== undefined) return (type === 'object' || type === 'strict_object') && pipe === undefined;
  if (def !== undefined) return def.catchall === undefined;
  return ofZod3?.catchall?._def.typeName === 'ZodNever' && ofZod3.unknownKeys !== 'passthrough';
};

const outlineOf = (schema: ObjectSchema, depth: number): OutputSchema => {
  const ofZod = schema.def?.shape ?? (typeof schema.shape === 'object' ? (schema.shape as Members) : undefined);
  const members = ofZod ?? schema.entries ?? schema.fields;
  if (!members || depth === DEPTH_MAX) return {};
  const properties = Object.entries(members).map(([name, member]) => [name, outlineOf(member, depth + 1)] as const);
  return { type: 'object', properties: Object.fromEntries(properties), additionalProperties: !isClosed(schema) };
};

/** Describes the fields that readers get. Of a validator without JSON Schema, it has only the names of the members of plain objects. */
export const describedFieldsOf = (schema: Schema): OutputSchema =>
  outputSchemaOf(schema) ?? outlineOf(schema as ObjectSchema, 0);

const fieldsOfWhere = (where: CheckedWhere): string[] => {
  const { conditions, alternatives } = partsOfWhere(where);
  return [...conditions.map(([field]) => field), ...(alternatives ?? []).flatMap(fieldsOfWhere)];
};

export interface ListFieldProblem {
  readonly note: string;
  /** Whether the schema demands the list, so that no value can be written. */
  readonly refusesAll: boolean;
}

const demandsList = ({ required = [], properties = {} }: OutputSchema, field: string): boolean => {
  if (required.includes(field)) return properties[field]?.type === 'array';
  const [name] = field.split('.', 1);
  return required.includes(name) && demandsList(properties[name] ?? {}, field.slice(name.length + 1));
};

/**
 * Describes each field of `unique` or `belongsTo` that can hold nothing but a list, which no constraint compares. `topic` does not refuse
 * those, because nodes of 0.5.0 and 0.6.0 start with them and serve all reads and all other topics. PostgreSQL judges a followed topic.
 */
export const listFieldProblems = (declared: DeclaredTopic): ListFieldProblem[] => {
  if (declared.kind !== 'values' || followsPostgres(declared)) return [];
  const named = { unique: declared.unique?.flat() ?? [], belongsTo: Object.keys(declared.belongsTo ?? {}) };
  const schema = describedFieldsOf(declared.value);
  const isList = (field: string): boolean => {
    const choices = wholeChoicesAt(schema, field).filter(({ type }) => type !== 'null');
    return choices.length > 0 && choices.every(({ type }) => type === 'array');
  };
  return Object.entries(named).flatMap(([option, fields]) =>
    [...new Set(fields)].filter(isList).map((field) => {
      const refusesAll = demandsList(schema, field);
      const refused = refusesAll ? 'every write of a value' : 'a value that has this list';
      const note = `${option} names the list ${field}, but a constraint compares single values, so ${refused} is refused. Make each element a row of another topic, and declare the constraint there`;
      return { note, refusesAll };
    }),
  );
};

const found = new WeakMap<DeclaredTopic, readonly string[]>();

/**
 * Describes each field of `unique`, `belongsTo` or `by` that no value of the schema has, as in `unique: ['emial']`. The compiler finds those,
 * but nodes load declarations without checking their types. Release 0.5.0 has accepted them, so they do not stop a node. The notes of
 * `listFieldProblems` follow, so that nodes warn of those too.
 */
export const unknownFieldProblems = (declared: DeclaredTopic): readonly string[] => {
  if (declared.kind !== 'values') return [];
  if (found.has(declared)) return found.get(declared)!;
  const schema = describedFieldsOf(declared.value);
  const named = {
    unique: uniquesOf(declared).flatMap(({ fields, where = {} }) => [
      ...fields,
      ...fieldsOfWhere(checkedWhereOf(where)),
    ]),
    belongsTo: Object.keys(declared.belongsTo ?? {}),
    by: declared.by?.flat() ?? [],
  };
  const known = [...new Set(choicesOf(schema).flatMap(({ properties = {} }) => Object.keys(properties)))];
  const problems = Object.entries(named).flatMap(([option, fields]) =>
    [...new Set(fields)]
      .filter((field) => field !== KEY_FIELD && choicesAt(schema, field).length === 0)
      .map(
        (field) =>
          `${option} names the field ${field}, which the schema lacks, so it does not work as declared. The schema has ${known.slice(0, FIELDS_SHOWN).join(', ') || 'no fields'}`,
      ),
  );
  problems.push(...listFieldProblems(declared).map(({ note }) => note));
  found.set(declared, problems);
  return problems;
};
