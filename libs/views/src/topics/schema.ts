/** The part of Standard Schema 1 (standardschema.dev) that is used here. Validators such as zod, valibot and ArkType implement it. */
export interface Schema<Input = unknown, Output = Input> {
  readonly '~standard': {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
    /** Standard JSON Schema, which some validators implement beside it. */
    readonly jsonSchema?: { readonly input: JsonSchemaOf; readonly output?: JsonSchemaOf };
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

type JsonSchemaOf = (options: {
  readonly target: 'draft-07';
  readonly libraryOptions?: Record<string, unknown>;
}) => object;

type SchemaResult<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly SchemaIssue[] };

interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

export type InputOf<Checked extends Schema> = NonNullable<Checked['~standard']['types']>['input'];
export type OutputOf<Checked extends Schema> = NonNullable<Checked['~standard']['types']>['output'];

/** The reason why a value does not fit its schema. */
export interface Misfit {
  /** The path of the first wrong member, as `items.0.cents`; null if the value is wrong as a whole. */
  readonly field: string | null;
  readonly problem: string;
  /** The error that a check or an upgrade has thrown; absent if the value merely does not fit. */
  readonly cause?: unknown;
}

/** Validators quote the value in their messages, which may be of any length. */
const PROBLEM_CHARS_MAX = 300;
const ASYNCHRONOUS = 'the schema is asynchronous, or one of its checks has thrown';

export const isSchema = (value: unknown): value is Schema =>
  typeof (value as Partial<Schema> | null | undefined)?.['~standard']?.validate === 'function';

/** zod says "expected date, received Date" of a value that it could not turn into a date, so that message gets the value instead. */
const problemOf = (message: string, keys: readonly PropertyKey[], whole: unknown): string => {
  if (!message.endsWith('expected date, received Date')) return message;
  const given = keys.reduce((value, key) => (value as Record<PropertyKey, unknown> | undefined)?.[key], whole);
  return `${typeof given === 'string' ? JSON.stringify(given) : 'the value'} cannot be read as a date`;
};

const misfitOf = ({ message, path = [] }: SchemaIssue, value: unknown): Misfit => {
  const keys = Array.from(path, (part) => (typeof part === 'object' ? part.key : part));
  const field = keys.map(String).join('.');
  return {
    field: field === '' ? null : field.slice(0, PROBLEM_CHARS_MAX),
    problem: problemOf(message, keys, value).slice(0, PROBLEM_CHARS_MAX),
  };
};

interface YupSchema extends Schema {
  validateSync(value: unknown, options: { readonly abortEarly: boolean }): unknown;
}

/** Yup's standard call always answers with a promise, so its own synchronous call is used. */
const resultOf = (schema: Schema, value: unknown): ReturnType<Schema['~standard']['validate']> => {
  const standard = schema['~standard'];
  if (standard.vendor !== 'yup' || !('validateSync' in schema)) return standard.validate(value);
  try {
    return { value: (schema as YupSchema).validateSync(value, { abortEarly: false }) };
  } catch (thrown) {
    const { inner } = thrown as { inner?: readonly { message: string; path?: string }[] };
    if (!inner?.length) throw thrown;
    return { issues: inner.map(({ message, path }) => ({ message, path: path?.match(/[^.[\]"]+/g) ?? [] })) };
  }
};

/** Tells whether a schema answers every kind of value with a promise. zod also does that if a check throws, as it may for all these values. */
export const isAsynchronous = (schema: Schema): boolean =>
  schema['~standard'].vendor !== 'zod' &&
  [null, false, 0, '', [], {}].every((value) => {
    const result = validate(schema, value);
    return 'problem' in result && result.problem === ASYNCHRONOUS;
  });

/** zod's standard call answers with a promise if a check throws. Its synchronous call throws that error, or its own for an async check. */
const rethrowOfZod = (schema: Schema, value: unknown): void => {
  if (schema['~standard'].vendor !== 'zod') return;
  try {
    (schema as Schema & { safeParse?(value: unknown): unknown }).safeParse?.(value);
  } catch (thrown) {
    if (!/synchronous parse/.test(String(thrown))) throw thrown;
  }
};

/** Returns the schema's output for the value, or why there is none. Throws nothing. */
export const validate = (schema: Schema, value: unknown): { readonly value: unknown } | Misfit => {
  try {
    const result = resultOf(schema, value);
    if ('then' in result) {
      result.catch(() => undefined);
      rethrowOfZod(schema, value);
      return { field: null, problem: ASYNCHRONOUS };
    }
    return result.issues ? misfitOf(result.issues[0], value) : result;
  } catch (thrown) {
    return {
      field: null,
      problem: `the schema has thrown: ${String(thrown).slice(0, PROBLEM_CHARS_MAX)}`,
      cause: thrown,
    };
  }
};

/** Returns the validator's first `max` complaints about a value. It has none if the schema is asynchronous or throws, which `validate` reports. */
export const misfitsOf = (schema: Schema, value: unknown, max: number): Misfit[] => {
  try {
    const result = resultOf(schema, value);
    if (!('then' in result)) return (result.issues || []).slice(0, max).map((issue) => misfitOf(issue, value));
    result.catch(() => undefined);
    return [];
  } catch {
    return [];
  }
};
