import type { TopicSchemas } from '#api';
import type { DeclaredTopic, Schema } from '#views';

/** Returns null if the validator cannot describe the schema. Without its option, zod refuses a schema that has any custom part. */
const jsonSchemaOf = (schema: Schema): object | null => {
  try {
    return (
      schema['~standard'].jsonSchema?.input({ target: 'draft-07', libraryOptions: { unrepresentable: 'any' } }) ?? null
    );
  } catch {
    return null;
  }
};

/** Describes the schemas of a topic's values or events. `otherwise` describes one for which its validator gives no JSON Schema. */
export const jsonSchemasOf = (
  declared: DeclaredTopic | undefined,
  otherwise: (schema: Schema) => object | null = () => null,
): TopicSchemas['schemas'] => {
  const named =
    declared?.kind === 'values' ? [[null, declared.value] as const] : Object.entries(declared?.events ?? {});
  return named.map(([type, schema]) => ({ type, jsonSchema: jsonSchemaOf(schema) ?? otherwise(schema) }));
};
