import { TidelineError, VIEW_LIMIT_NAMES, type FollowedField, type FollowedTopic } from '#kernel';
import type { Schema } from './schema.js';
import type { DeclaredTopic } from './topic.js';

const OUTBOX_FIELDS = ['key', 'type', 'value'];

interface JsonSchema {
  readonly $ref?: string;
  readonly definitions?: Readonly<Record<string, JsonSchema>>;
  readonly $defs?: Readonly<Record<string, JsonSchema>>;
  readonly type?: string | readonly string[];
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly additionalProperties?: unknown;
  readonly items?: JsonSchema;
  readonly anyOf?: readonly JsonSchema[];
  readonly oneOf?: readonly JsonSchema[];
  readonly allOf?: readonly JsonSchema[];
}

/** The public members of a schema of valibot. The options of a union are schemas, and those of a list of choices are values. */
interface ValibotSchema {
  readonly type?: string;
  readonly literal?: unknown;
  readonly entries?: Readonly<Record<string, ValibotSchema>>;
  readonly wrapped?: ValibotSchema;
  readonly item?: ValibotSchema;
  readonly options?: readonly unknown[];
}

const wrong = ({ name }: DeclaredTopic, problem: string): TidelineError =>
  new TidelineError('bad-option', `topic ${name}: ${problem}`);

/** Returns the schema with all its alternatives, parts and references, and with `hasItems` also the elements of its lists. */
const branchesOf = (schema: JsonSchema, root: JsonSchema, hasItems = false): JsonSchema[] => {
  const found = new Set([schema]);
  for (const { $ref, anyOf = [], oneOf = [], allOf = [], items } of found) {
    const named = $ref === '#' ? root : $ref && (root.definitions ?? root.$defs)?.[$ref.replace(/^#\/[^/]+\//, '')];
    for (const next of [named, ...anyOf, ...oneOf, ...allOf, hasItems && items].flat()) if (next) found.add(next);
  }
  return [...found];
};

const typesOf = (schema: JsonSchema, root: JsonSchema): string[] =>
  branchesOf(schema, root, true).flatMap(({ type = [], const: only, enum: choices = [only] }) =>
    [type, choices.map((choice) => typeof choice)].flat(),
  );

/** Returns the JSON Schema of a schema's input. It is empty if the validator gives none. */
export const inputJsonSchemaOf = (schema: Schema): JsonSchema => {
  try {
    // The options keep zod and ArkType from refusing a schema with a date or a check that JSON Schema cannot state.
    const libraryOptions = { unrepresentable: 'any', fallback: ({ base }: { base: unknown }) => base };
    return schema['~standard'].jsonSchema?.input({ target: 'draft-07', libraryOptions }) ?? {};
  } catch {
    return {};
  }
};

/** Returns the types that each member takes. It has none if the validator gives no JSON Schema. */
export const membersOf = (schema: Schema): Map<string, string[]> => membersIn(inputJsonSchemaOf(schema));

/** Returns the types that each member of a JSON Schema takes. */
export const membersIn = (root: JsonSchema): Map<string, string[]> => {
  const members = new Map<string, string[]>();
  for (const [name, member] of branchesOf(root, root).flatMap(({ properties = {} }) => Object.entries(properties)))
    members.set(name, [...(members.get(name) ?? []), ...typesOf(member, root)]);
  return members;
};

const valibotTypesOf = (schema: unknown): string[] => {
  if (typeof schema !== 'object' || schema === null) return [typeof schema];
  const { type = '', literal, wrapped, item, options = [] } = schema as ValibotSchema;
  return [type, ...[literal, wrapped, item, ...options].flatMap(valibotTypesOf)];
};

/** Valibot gives no JSON Schema by itself. Without its types, a `bigint` or `numeric` would arrive as text, which `v.number()` refuses. */
export const undescribedTypesOf = (schema: Schema, name: string): string[] =>
  schema['~standard'].vendor === 'valibot' ? valibotTypesOf((schema as ValibotSchema).entries?.[name]) : [];

/** Whether a schema that tells no members has none, as `z.object({})`. A record has members whose names it cannot tell. */
const isEmptyObject = (schema: Schema): boolean => {
  if (schema['~standard'].vendor === 'valibot') {
    const { type, entries = {} } = schema as ValibotSchema;
    return (type === 'object' || type === 'strict_object') && Object.keys(entries).length === 0;
  }
  const root = inputJsonSchemaOf(schema);
  return branchesOf(root, root).some(({ properties, additionalProperties }) => properties && !additionalProperties);
};

/** Whether a field with these types gets a `bigint` or a `numeric` as a number, and not as a text. */
export const areNumbers = (types: readonly string[]): boolean =>
  !types.includes('string') && (types.includes('number') || types.includes('integer'));

/** Returns the fields that a topic with `postgres` has in its table. @throws TidelineError `bad-option` */
export const postgresFieldsOf = (declared: DeclaredTopic): FollowedField[] => {
  const { columns = {}, messages } = declared.postgres!;
  const members =
    declared.kind === 'values'
      ? membersOf(declared.value)
      : new Map(messages === undefined ? OUTBOX_FIELDS.map((name) => [name, [] as string[]]) : []);
  const isDescribed = members.size > 0 || declared.kind === 'events';
  const unknown = Object.keys(columns).find((name) => isDescribed && !members.has(name));
  if (unknown !== undefined) throw wrong(declared, `postgres.columns names ${unknown}, which is no field of it`);
  const names = isDescribed ? [...members.keys()] : Object.keys(columns);
  if (!isDescribed && names.length === 0 && !isEmptyObject(declared.value))
    throw wrong(declared, 'its schema tells no fields by JSON Schema, so postgres.columns must name each one');
  return names.map((name) => {
    const types = members.get(name) ?? (declared.kind === 'values' ? undescribedTypesOf(declared.value, name) : []);
    return { name, column: Object.hasOwn(columns, name) ? columns[name] : null, isNumber: areNumbers(types) };
  });
};

/** Whether the declaration has `table`, `outbox` or `messages`. */
export const followsPostgres = (declared: DeclaredTopic | undefined): boolean =>
  declared?.postgres !== undefined && declared.postgres.into === undefined;

/** Every status asks what the topics follow, and a JSON Schema is costly to make. */
const followedTopics = new WeakMap<DeclaredTopic, FollowedTopic>();

/** Returns what the topic follows, or null. @throws TidelineError `bad-option` */
export const followedTopicOf = (declared: DeclaredTopic): FollowedTopic | null => {
  if (!followsPostgres(declared)) return null;
  const known = followedTopics.get(declared);
  if (known !== undefined) return known;
  const kind = (['table', 'outbox', 'messages'] as const).find((each) => declared.postgres![each] !== undefined)!;
  const { view } = declared.settings;
  if (kind === 'table' && (view?.kind === 'none' || VIEW_LIMIT_NAMES.some((limit) => view?.[limit])))
    throw wrong(declared, 'postgres.table needs a view without expiry or eviction, which copies are compared with');
  const { keys, where, timeZone } = declared.postgres!;
  const followed: FollowedTopic = {
    name: declared.name,
    kind,
    origin: declared.postgres![kind]!,
    fields: postgresFieldsOf(declared),
    ...(keys === 'fields' && { keys }),
    ...(where !== undefined && { isFiltered: true }),
    ...(timeZone !== undefined && { timeZone }),
  };
  followedTopics.set(declared, followed);
  return followed;
};
