import type { DeclaredTopic, Schema } from '#views';

/** The part of Standard JSON Schema (standardschema.dev) that is used here. */
interface Converting {
  readonly jsonSchema?: { input(options: { readonly target: string }): object };
}

/** The schema of a topic's values, or of one type of its events. */
export interface ShownSchema {
  /** The event's type; null in a topic of values. */
  readonly type: string | null;
  /** JSON Schema, or a sentence that says why there is none. */
  readonly schema: object | string;
}

const jsonSchemaOf = ({ '~standard': standard }: Schema): object | string => {
  const { jsonSchema } = standard as Converting;
  if (jsonSchema === undefined) return `The validator, ${standard.vendor}, gives no JSON Schema.`;
  try {
    return JSON.parse(JSON.stringify(jsonSchema.input({ target: 'draft-2020-12' }))) as object;
  } catch (thrown) {
    return `The validator, ${standard.vendor}, gives no JSON Schema for this schema: ${(thrown as Error | null)?.message}`;
  }
};

const shown = new WeakMap<DeclaredTopic, readonly ShownSchema[]>();

/** Returns the schemas of what a writer may send. */
export const schemasOf = (declared: DeclaredTopic): readonly ShownSchema[] => {
  if (!shown.has(declared)) {
    const schemas = declared.kind === 'events' ? Object.entries(declared.events) : [[null, declared.value] as const];
    shown.set(
      declared,
      schemas.map(([type, schema]) => ({ type, schema: jsonSchemaOf(schema) })),
    );
  }
  return shown.get(declared)!;
};

export const checkText = ({ check }: DeclaredTopic): string =>
  check === 'node' ? 'The node refuses other writes with invalid-value.' : 'Only typed clients check their writes.';

/** The topic as a schema of OpenAPI. Each part has an `$id`, so that its references stay within it. */
export const componentOf = (declared: DeclaredTopic): object => {
  const parts = schemasOf(declared).map(({ type, schema }) => {
    const $id = `urn:tideline:topic:${declared.name}${type === null ? '' : `:${Buffer.from(type).toString('hex')}`}`;
    return { type, value: typeof schema === 'string' ? { description: schema } : { ...schema, $id } };
  });
  const description = `The ${declared.kind} of topic ${declared.name}. ${checkText(declared)}`;
  if (declared.kind === 'values') return { description, allOf: [parts[0].value] };
  return {
    description,
    oneOf: parts.map(({ type, value }) => ({
      type: 'object',
      required: ['type', 'value'],
      properties: { type: { const: type }, value },
    })),
  };
};
