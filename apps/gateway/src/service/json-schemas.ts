import type { TopicSchemas } from '#api';
import type { DeclaredTopic, Schema } from '#views';

interface ZodPart {
  readonly zodSchema: { readonly _zod: { readonly def: { readonly type: string; readonly coerce?: boolean } } };
  readonly jsonSchema: object;
}

/** zod would describe `z.coerce.date()` as any value, and an import would pass 01.03.2026 on, to be read as a day in January. */
const describeDate = ({ zodSchema, jsonSchema }: ZodPart): void => {
  const { type, coerce } = zodSchema._zod.def;
  if (type === 'date' && coerce)
    Object.assign(jsonSchema, {
      anyOf: [{ type: 'string', format: 'date-time' }, { type: 'string' }, { type: 'number' }],
    });
};

/** Returns null if the validator cannot describe the schema. Without its option, zod refuses a schema that has any custom part. */
const jsonSchemaOf = (schema: Schema): object | null => {
  try {
    return (
      schema['~standard'].jsonSchema?.input({
        target: 'draft-07',
        libraryOptions: { unrepresentable: 'any', override: describeDate },
      }) ?? null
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
