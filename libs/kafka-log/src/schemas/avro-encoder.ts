import { fullName, type ComplexSchema, type Schema } from './avro.js';
import { unscaledOf } from './decimal.js';

/*
 * Writes the values of a JSON document in Avro's binary encoding, so that avro.ts reads them back. It refuses a value that it would have
 * to cut: a field that the schema lacks, a fraction in a long, or a decimal with too many digits.
 */

/** A schema writes its defaults in Avro's own JSON, which has bytes in Latin-1 and no names around the values of a union. */
type Notation = 'document' | 'default';

type Encode = (value: unknown, notation: Notation) => Buffer;

interface AvroType {
  encode: Encode;
  /** Present for records and maps, which JSON cannot tell apart in a union. */
  readonly objectName?: string;
}

const NAME_SHOWN_MAX = 60;
const NO_BYTES = Buffer.alloc(0);
const LONE_SURROGATE = /\p{Surrogate}/u;

/** The message names fields but no value, because the outlet keeps it where an erasure does not reach. */
class Misfit extends Error {
  readonly path: string[] = [];
}

const refuse = (message: string): never => {
  throw new Misfit(message);
};

/** Adds the name of a field to the refusals of its value. */
const inField = (name: string, encode: () => Buffer): Buffer => {
  try {
    return encode();
  } catch (error) {
    if (error instanceof Misfit) error.path.unshift(name);
    throw error;
  }
};

const varint = (value: number | bigint): Buffer => {
  const bytes: number[] = [];
  let zigzag = (BigInt(value) << 1n) ^ (BigInt(value) >> 63n);
  for (; zigzag >= 0x80n; zigzag >>= 7n) bytes.push(Number(zigzag & 0x7fn) | 0x80);
  return Buffer.from([...bytes, Number(zigzag)]);
};

const withLength = (bytes: Buffer): Buffer => Buffer.concat([varint(bytes.length), bytes]);

const blockOf = (items: readonly Buffer[]): Buffer =>
  items.length === 0 ? varint(0) : Buffer.concat([varint(items.length), ...items, varint(0)]);

const objectOf = (value: unknown): Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value)
    ? (value as Record<string, unknown>)
    : refuse('is no object');

const bytesOf: Encode = (value, notation) => {
  const encoding = notation === 'default' ? 'latin1' : 'base64';
  const bytes = Buffer.from(typeof value === 'string' ? value : '', encoding);
  return bytes.toString(encoding) === value ? bytes : refuse('is no Base64 text');
};

const text = (value: unknown): Buffer =>
  typeof value === 'string' && !LONE_SURROGATE.test(value) ? withLength(Buffer.from(value)) : refuse('is no text');

const long = (value: unknown): Buffer => {
  const isDigits = typeof value === 'string' && /^-?\d{1,19}$/.test(value);
  const whole = isDigits || Number.isSafeInteger(value) ? BigInt(value as string | number) : null;
  return whole !== null && BigInt.asIntN(64, whole) === whole
    ? varint(whole)
    : refuse('is no long: a whole number, or beyond 2^53 its digits as text');
};

const floating =
  (size: 4 | 8): Encode =>
  (value) => {
    const number = value === 'NaN' || value === 'Infinity' || value === '-Infinity' ? Number(value) : value;
    if (typeof number !== 'number') return refuse('is no number');
    if (size === 4 && Number.isFinite(number) && !Number.isFinite(Math.fround(number))) refuse('is beyond a float');
    const bytes = Buffer.allocUnsafe(size);
    if (size === 4) bytes.writeFloatLE(number);
    else bytes.writeDoubleLE(number);
    return bytes;
  };

const PRIMITIVES: Readonly<Record<string, AvroType>> = {
  null: { encode: (value) => (value === null ? NO_BYTES : refuse('is not null')) },
  boolean: { encode: (value) => (typeof value === 'boolean' ? Buffer.of(Number(value)) : refuse('is no boolean')) },
  int: {
    encode: (value) =>
      typeof value === 'number' && value === (value | 0)
        ? varint(value)
        : refuse('is no int: a whole number of 32 bits'),
  },
  long: { encode: long },
  float: { encode: floating(4) },
  double: { encode: floating(8) },
  bytes: { encode: (value, notation) => withLength(bytesOf(value, notation)) },
  string: { encode: text },
};

/** In a union, a text stays a text although it may look like a long or Base64, and a number is rounded only if nothing else takes it. */
const rankOf = (type: AvroType): number => (type === PRIMITIVES['string'] ? -1 : Number(type === PRIMITIVES['float']));

/** Compiles schemas. Each may use the named types of those before it. */
class AvroEncoders {
  private readonly named = new Map(Object.entries(PRIMITIVES));

  of(schema: Schema, namespace: string): AvroType {
    if (typeof schema !== 'string')
      return 'type' in schema ? this.complex(schema, namespace) : this.union(schema, namespace);
    const known = this.named.get(`${namespace}.${schema}`) ?? this.named.get(schema);
    if (known === undefined) throw new Error(`the type ${schema} is not defined`);
    return known;
  }

  private union(schemas: readonly Schema[], namespace: string): AvroType {
    const branches = schemas.map((schema) => this.of(schema, namespace));
    const ofValues = branches.filter((type) => type !== PRIMITIVES['null']).sort((a, b) => rankOf(a) - rankOf(b));
    const ofObjects = branches.filter(({ objectName }) => objectName !== undefined);
    const as = (type: AvroType, value: unknown, notation: Notation): Buffer =>
      Buffer.concat([varint(branches.indexOf(type)), type.encode(value, notation)]);
    const encode: Encode = (value, notation) => {
      if (value === null && ofValues.length < branches.length) return as(PRIMITIVES['null'], null, notation);
      if (ofValues.length === 1) return as(ofValues[0], value, notation);
      const isObject = typeof value === 'object' && value !== null && !Array.isArray(value);
      if (isObject && ofObjects.length === 1) return as(ofObjects[0], value, notation);
      if (isObject && ofObjects.length > 1 && notation === 'document') {
        const [[name, inner] = [], ...others] = Object.entries(value);
        const named = ofObjects.find(({ objectName }) => objectName === name);
        if (named !== undefined && others.length === 0) return as(named, inner, notation);
        refuse(`must be {"NAME": value}, where NAME is ${ofObjects.map(({ objectName }) => objectName).join(' or ')}`);
      }
      for (const type of ofValues) {
        try {
          return as(type, value, notation);
        } catch (error) {
          if (!(error instanceof Misfit)) throw error;
        }
      }
      return refuse('fits no type of its union');
    };
    return { encode };
  }

  private complex(schema: ComplexSchema, namespace: string): AvroType {
    const { type, size, symbols = [], precision = Infinity, scale = 0 } = schema;
    const bytes: Encode = (value, notation) =>
      schema.logicalType !== 'decimal' || notation === 'default'
        ? bytesOf(value, notation)
        : (unscaledOf(value, { precision, scale, size }) ??
          refuse(`is no decimal of precision ${precision} and scale ${scale}. Give one of over 15 digits as text`));
    if (type === 'bytes') return { encode: (value, notation) => withLength(bytes(value, notation)) };
    if (type === 'array') {
      const item = this.of(schema.items!, namespace);
      const encode: Encode = (value, notation) =>
        Array.isArray(value)
          ? blockOf(value.map((each, i) => inField(String(i), () => item.encode(each, notation))))
          : refuse('is no array');
      return { encode };
    }
    if (type === 'map') {
      const item = this.of(schema.values!, namespace);
      const encode: Encode = (value, notation) =>
        blockOf(
          Object.entries(objectOf(value)).map(([key, each]) =>
            inField('*', () => Buffer.concat([text(key), item.encode(each, notation)])),
          ),
        );
      return { encode, objectName: 'map' };
    }
    const name = fullName(schema.name ?? '', schema.namespace ?? namespace);
    if (type === 'record' || type === 'error') return this.record(name, schema);
    const symbol: Encode = (value) =>
      symbols.includes(value as string) ? varint(symbols.indexOf(value as string)) : refuse(`is no symbol of ${name}`);
    const fixed: Encode = (value, notation) => {
      const own = bytes(value, notation);
      return own.length === size ? own : refuse(`does not have ${size} bytes`);
    };
    if (type !== 'enum' && type !== 'fixed') return this.of(type, namespace);
    return this.define(name, { encode: type === 'enum' ? symbol : fixed });
  }

  private record(name: string, schema: ComplexSchema): AvroType {
    // The record is defined before its fields are compiled, because they may refer to it.
    const record = this.define(name, { encode: () => NO_BYTES, objectName: name });
    const namespace = name.slice(0, Math.max(0, name.lastIndexOf('.')));
    const fields = schema.fields!.map((field) => ({ field, type: this.of(field.type, namespace) }));
    const names = new Set(schema.fields!.map((field) => field.name));
    record.encode = (value, notation) => {
      const object = objectOf(value);
      const unknown = Object.keys(object).find((key) => !names.has(key));
      if (unknown !== undefined)
        refuse(`has the field ${JSON.stringify(unknown.slice(0, NAME_SHOWN_MAX))}, which the schema lacks`);
      const encodeField = ({ field, type }: (typeof fields)[number]): Buffer => {
        if (Object.hasOwn(object, field.name)) return type.encode(object[field.name], notation);
        if ('default' in field) return type.encode(field.default, 'default');
        // JSON leaves out a field that is undefined.
        const isNullable = Array.isArray(field.type) && field.type.includes('null');
        return isNullable ? type.encode(null, notation) : refuse('is missing, and has no default');
      };
      return Buffer.concat(fields.map((each) => inField(each.field.name, () => encodeField(each))));
    };
    return record;
  }

  private define(name: string, type: AvroType): AvroType {
    this.named.set(name, type);
    return type;
  }
}

/**
 * Returns a function that gives a document's bytes, or a phrase that says why the document does not fit.
 * @throws for a schema that cannot be read
 */
export const avroEncoder = (schema: string, imports: readonly string[]): ((document: unknown) => Buffer | string) => {
  const types = new AvroEncoders();
  const { encode } = [...imports, schema].map((each) => types.of(JSON.parse(each) as Schema, '')).at(-1)!;
  return (document) => {
    try {
      return encode(document, 'document');
    } catch (error) {
      if (error instanceof RangeError) return 'the value is nested too deeply';
      if (!(error instanceof Misfit)) throw error;
      const path = error.path.join('.').slice(0, 2 * NAME_SHOWN_MAX);
      return `${path === '' ? 'the value' : `the field ${path}`} ${error.message}`;
    }
  };
};
