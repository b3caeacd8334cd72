import type { DeclaredField } from '#kernel';
import { membersOf, undescribedTypesOf } from './followed-topics.js';
import { withinSchemas } from './schema-boundary.js';
import { isSchema, misfitsOf, validate, type Schema } from './schema.js';
import type { DeclaredTopic } from './topic.js';

/** The members of an object in zod, valibot and yup. A transformed object of zod has its first step in `in`. */
type ObjectSchema = Schema & { in?: ObjectSchema } & {
  [Members in 'shape' | 'entries' | 'fields']?: Record<string, unknown>;
};

const memberOf = (schema: ObjectSchema, name: string): Schema | undefined =>
  [schema.shape, schema.in?.shape, schema.entries, schema.fields].map((members) => members?.[name]).find(isSchema);

/** Returns null for a topic of events, and for one whose `upgrade` may change a value before the schema sees it. */
export const declaredFieldOf = (declared: DeclaredTopic | undefined, name: string): DeclaredField | null => {
  if (declared?.kind !== 'values' || declared.upgrade !== undefined) return null;
  const schema = declared.value;
  const member = memberOf(schema, name);
  const types = membersOf(schema).get(name) ?? undescribedTypesOf(schema, name);
  const read: DeclaredField['read'] = (value) => {
    const misfits = misfitsOf(schema, { [name]: value }, Infinity);
    const place = Array.isArray(value) && types.includes('array') ? `${name}.0.` : `${name}.`;
    if (misfits.some(({ field }) => field !== null && `${field}.`.startsWith(place))) return null;
    const result = member && validate(member, value);
    return { value: result && 'value' in result ? result.value : undefined };
  };
  return {
    types,
    read: (value) => withinSchemas(declared, { key: null }, () => read(value)),
  };
};
