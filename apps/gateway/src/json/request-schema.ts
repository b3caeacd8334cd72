import { Type, type Static, type TObject, type TObjectOptions, type TProperties } from 'typebox';
import { Compile } from 'typebox/schema';
import { TidelineError } from '#kernel';

/** The parameters of a request, once they are checked. */
export type Given<P extends TProperties> = Static<TObject<P>>;

/** The schema of the parameters that a request may give, by name; a parameter with a default may be left out. */
export const parameters = <P extends TProperties>(properties: P, options: TObjectOptions = {}): TObject<P> => {
  const schema = Type.Object(properties, options);
  const required = (schema.required as string[] | undefined)?.filter((name) => !('default' in properties[name]));
  return { ...schema, required } as TObject<P>;
};

export const text = (description: string) => Type.Optional(Type.String({ description }));
export const flag = (description: string) => Type.Boolean({ default: false, description });
export const wholeNumber = (description: string, minimum = 0, maximum = Number.MAX_SAFE_INTEGER) =>
  Type.Optional(Type.Integer({ minimum, maximum, description }));

export const wholeNumberOr = (otherwise: number, description: string, minimum: number, maximum: number) =>
  Type.Integer({ minimum, maximum, default: otherwise, description });

const FLAGS: Readonly<Record<string, boolean>> = { true: true, '1': true, '': true, false: false, '0': false };

/** Coerces query text to the schema's type. Text that is not exactly a number or a flag is left for the schema to reject. */
const readAs = (type: unknown, given: unknown): unknown => {
  if (type === 'string') return typeof given === 'number' ? String(given) : given;
  if (typeof given !== 'string') return given;
  if (type === 'integer' && /^\d{1,16}$/.test(given)) return Number(given);
  return type === 'boolean' ? (FLAGS[given] ?? given) : given;
};

/** @throws TidelineError `bad-request` that names the parameter */
export const reject = (parameter: string, why: string): never => {
  throw new TidelineError('bad-request', `${parameter.slice(0, 80)} ${why}`, { details: { parameter } });
};

const reasonOf = ({ keyword, params, message }: { keyword: string; params: object; message: string }): string => {
  const { allowedValues, allowedValue } = params as { allowedValues?: string[]; allowedValue?: string };
  if (keyword === 'boolean') return 'is unknown here';
  if (keyword === 'const') return `must be ${allowedValue}`;
  return allowedValues ? `is one of ${allowedValues.join(', ')}` : message;
};

interface Field {
  readonly type?: unknown;
  readonly default?: unknown;
  readonly anyOf?: readonly Field[];
}

/** Whether null is a value of the field. In any other field, null counts as absent. */
const takesNull = ({ anyOf = [] }: Field): boolean => anyOf.some(({ type }) => type === 'null');

/**
 * Returns a validator for a query, a JSON body or a message's payload. It rejects unknown members, fills in defaults, and treats null as
 * absent. Every rejection names the member in `details.parameter`.
 */
export const requestCheck = <S extends TObject>(schema: S): ((given: unknown) => Static<S>) => {
  // The schema is compiled on first use. Compiling all routes would delay the start by a tenth of a second.
  let validator: ReturnType<typeof Compile<S>> | null = null;
  const fields = new Map(Object.entries<Field>(schema.properties));
  const defaults = Object.fromEntries(
    [...fields].flatMap(([name, field]) => ('default' in field ? [[name, field.default]] : [])),
  );
  return (given) => {
    if (typeof given !== 'object' || given === null || Array.isArray(given))
      throw new TidelineError('bad-request', 'a JSON object is expected');
    const read: Record<string, unknown> = { ...defaults };
    for (const [name, value] of Object.entries(given)) {
      const field = fields.get(name);
      if (field === undefined)
        return reject(name, `is unknown here; there are ${[...fields.keys()].join(', ') || 'no parameters'}`);
      if (value === null ? takesNull(field) : value !== undefined) read[name] = readAs(field.type, value);
    }
    validator ??= Compile(schema);
    if (validator.Check(read)) return read as Static<S>;
    const errors = validator
      .Errors(read)[1]
      .map((error) => ({ ...error, path: error.instancePath.slice(1).split('/') }));
    const { requiredProperties } = errors[0].params as { requiredProperties?: string[] };
    const within = errors[0].instancePath === '' ? '' : ` in ${errors[0].path.join('.')}`;
    if (requiredProperties) return reject(requiredProperties[0], `is needed${within}`);
    // In a union, the deepest error belongs to the alternative that fits best.
    const depth = Math.max(...errors.map(({ path }) => path.length));
    const { instancePath, path } = errors.find((error) => error.path.length === depth)!;
    const reasons = errors.filter((error) => error.instancePath === instancePath && error.keyword !== 'anyOf');
    return reject(path.join('.'), reasons.map(reasonOf).join(' or '));
  };
};
