import type { TextHint, TopicSchemas } from '#api';
import { validate, type DeclaredTopic, type Schema } from '#views';

interface ZodSchema {
  readonly _zod: {
    readonly def: {
      readonly type: string;
      readonly coerce?: boolean;
      readonly local?: boolean;
      readonly in?: ZodSchema;
    };
  };
}

interface ZodPart {
  readonly zodSchema: ZodSchema;
  readonly jsonSchema: { readonly type?: unknown };
}

const SOME_TIME = '2020-02-03T04:05:06.000Z';

/** Whether the schema makes a `Date` of a time's text. A transformation does not say what it returns, so it is tried. */
export const makesDate = (schema: Schema): boolean => {
  const result = validate(schema, SOME_TIME);
  return 'value' in result && result.value instanceof Date && result.value.toJSON() === SOME_TIME;
};

/** Adds what an import has to know of a part, and zod does not say. */
const describeText = ({ zodSchema, jsonSchema }: ZodPart): void => {
  const { type, coerce, local, in: input } = zodSchema._zod.def;
  const hint = (text: NonNullable<TextHint['x-text']>): void => void Object.assign(jsonSchema, { 'x-text': text });
  // zod describes a coerced date as any value, so an import would pass 01.03.2026 on, to be read as a day in January.
  if (type === 'date' && coerce)
    Object.assign(jsonSchema, {
      anyOf: [{ type: 'string', format: 'date-time' }, { type: 'string' }, { type: 'number' }],
      'x-text': 'instant',
    });
  else if (type === 'pipe' && makesDate(zodSchema as ZodSchema & Schema)) hint('instant');
  else if (type === 'boolean' && coerce) hint('true');
  else if (type === 'string' && local) hint('date');
  else if (input?._zod.def.type === 'transform' && isConverted(jsonSchema)) hint('preprocessed');
};

/** Whether an import converts the cells for this schema. A preprocessor may expect their text. */
export const isConverted = ({ type }: { readonly type?: unknown }): boolean =>
  type === 'boolean' || type === 'number' || type === 'integer';

/** Returns null if the validator cannot describe the schema. Without its option, zod refuses a schema that has any custom part. */
const jsonSchemaOf = (schema: Schema): object | null => {
  try {
    return (
      schema['~standard'].jsonSchema?.input({
        target: 'draft-07',
        libraryOptions: { unrepresentable: 'any', override: describeText },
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
